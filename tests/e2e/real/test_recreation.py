"""The advice for pods whose address a network plugin has forgotten. The labs have no such plugin, so it is given."""

import os
import subprocess

import pytest

from harness.real.scene import NAMESPACE, deployment, everywhere
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.applications import Applications, Effect, EffectKind, ReadyWorkload
from orchestrator.core.report.plan.recreation import recreation_advice


def manifest(kind, name, count):
    document = deployment(name, count) | {"kind": kind}
    spec = document["spec"]
    spec["template"]["spec"] = everywhere()["spec"]["template"]["spec"]
    if kind == "Pod":
        metadata = document["metadata"] | spec["template"]["metadata"]
        return {"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec["template"]["spec"]}
    if kind != "Deployment":
        spec["updateStrategy"] = {"type": "OnDelete"}
    if kind == "DaemonSet":
        del spec["replicas"]
    return document


@pytest.mark.parametrize(("kind", "count"), [("Deployment", 1), ("StatefulSet", 2), ("DaemonSet", 4), ("Pod", 1)])
def test_printed_command_recreates_the_pods(scene, tmp_path, kind, count):
    real = scene.real
    name = f"unallocated-{kind.lower()}"

    def pods():
        return {
            pod["metadata"]["uid"]: pod["metadata"]["name"] for key, pod in real.objects("pods").items() if name in key
        }

    scene.apply([manifest(kind, name, count)])
    scene.wait_pods(name, count)
    old = pods()
    subject = f"{kind} {NAMESPACE}/{name}"
    effect = Effect(kind=EffectKind.ADDRESS_UNALLOCATED, subject=subject, what="", pods=old.values())
    ready = ReadyWorkload(kind=kind, namespace=NAMESPACE, name=name, replicas=count)
    advice = recreation_advice(Applications(effects=[effect], ready=[ready]), IN_RUNBOOK)

    environment = {"PATH": f"{real.folder}/bin:{os.defpath}", "KUBECONFIG": str(real.folder / "admin.conf")}
    for _, command in advice:
        subprocess.run(["sh", "-c", command], env=environment, cwd=tmp_path, check=True, timeout=300)

    real.wait(lambda: old.keys().isdisjoint(pods()), "end of the old pods")
    scene.wait_pods(name, count)
    real.kubectl("delete", kind, name, "--namespace", NAMESPACE, "--cascade=foreground")
