"""A mistake that is not one plain action is still listed, and the printed commands lead all the way back."""

import json
import shlex

import pytest

from harness.real.loopback import NAME
from tests.e2e.loopback.recover.cluster import create, get, orchestrator
from tests.support.watching import wait_until

pytestmark = pytest.mark.full


def actions(plane, *words):
    source = ("--wal", plane.folder / "etcd", f"--encryption-config={plane.folder}/encryption.yml")
    return json.loads(orchestrator(plane, "changes", *source, *words, "--json").out)["actions"]


def run(plane, command):
    return orchestrator(plane, *shlex.split(command)[1:], "--kubeconfig", plane.kubeconfig, "--confirm", NAME)


def test_undo_of_an_apply_ends_with_the_command_for_what_it_pruned(plane):
    plane.kubectl("create", "namespace", "pruned")
    for names in ("ab", "a"):
        common = {"apiVersion": "v1", "kind": "ConfigMap", "data": {"names": names}}
        items = [common | {"metadata": {"name": name, "labels": {"set": "pruned"}}} for name in names]
        options = ("--prune", "--selector=set=pruned", "--prune-allowlist=core/v1/ConfigMap")
        plane.kubectl("apply", "-n", "pruned", *options, "--filename=-", stdin="".join(map(json.dumps, items)))

    first = run(plane, actions(plane, "-n", "pruned")[-2]["undo"])
    second = run(plane, first.out.splitlines()[-1])
    assert second.code == 0, second
    assert "not reverted" not in second.out
    assert [get(plane, f"configmap/{name}", "pruned")["data"]["names"] for name in "ab"] == ["ab", "ab"]


def test_scaling_an_operators_workload_to_zero_is_listed_and_undone(plane):
    plane.kubectl("create", "namespace", "operated")
    owner = create(plane, "ConfigMap", "database", namespace="operated", data={"size": "2"})
    pod = {"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "db", "image": "db"}]}}
    spec = {"replicas": 2, "selector": {"matchLabels": {"app": "db"}}, "template": pod}
    create(plane, "apps/v1/StatefulSet", "db", owner, "operated", spec=spec)
    plane.kubectl("scale", "statefulset/db", "--replicas=0", "-n", "operated")

    scaling = actions(plane, "-n", "operated")[-1]
    assert scaling["is_unclassified"]
    ended = run(plane, scaling["undo"])
    assert ended.code == 0, ended
    assert get(plane, "statefulset/db", "operated")["spec"]["replicas"] == 2


def test_field_that_a_crd_pruned_comes_back_by_following_the_next_commands(plane):
    resource = "gears.undo.example.org"
    fields = {"size": {"type": "integer"}, "colour": {"type": "string"}}
    schema = {"type": "object", "properties": {"spec": {"type": "object", "properties": fields}}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}]
    names = {"kind": "Gear", "plural": "gears"}
    spec = {"group": "undo.example.org", "scope": "Namespaced", "names": names, "versions": versions}
    create(plane, "apiextensions.k8s.io/v1/CustomResourceDefinition", resource, spec=spec)
    plane.kubectl("wait", "--for=condition=Established", f"crd/{resource}")
    gear = create(plane, "undo.example.org/v1/Gear", "big", namespace="default", spec={"size": 1, "colour": "red"})
    del fields["colour"]
    plane.kubectl("patch", f"crd/{resource}", "--type=merge", "--patch", json.dumps({"spec": spec}))
    wait_until(lambda: "colour" not in get(plane, f"{resource}/big", "default")["spec"])
    plane.kubectl("label", f"{resource}/big", "-n", "default", "seen=yes")

    too_early = run(plane, actions(plane, resource, "-n", "default")[-1]["undo"])
    assert too_early.code != 0, too_early
    of_crd = run(plane, too_early.next_step)
    assert "but the fields that it pruned" in of_crd.err, of_crd
    repeated = run(plane, of_crd.next_step)
    assert repeated.code == 0, repeated
    assert get(plane, f"{resource}/big", "default")["spec"] == gear["spec"]


@pytest.mark.parametrize("way", ["undo", "replace"])
def test_resize_is_reverted_in_place(plane, tmp_path, way):
    def sized(memory):
        return {"containers": [{"name": "app", "image": "app", "resources": {"requests": {"memory": memory}}}]}

    name = f"resized-{way}"
    before = create(plane, "Pod", name, namespace="default", spec=sized("200Mi"))
    plane.snapshot(tmp_path / "before.db")
    plane.kubectl("patch", f"pod/{name}", "--subresource=resize", "--patch", json.dumps({"spec": sized("20Mi")}))
    if way == "undo":
        command = actions(plane, "pods", "-n", "default")[-1]["undo"]
    else:
        plane.kubectl("label", f"pod/{name}", "later=yes")
        keys = f"--encryption-config={plane.folder}/encryption.yml"
        command = f"orchestrator recover pod/{name} -n default --snapshot {tmp_path}/before.db --replace {keys}"

    ended = run(plane, command)

    assert ended.code == 0, ended
    after = get(plane, f"pod/{name}", "default")
    assert after["spec"] == before["spec"]
    assert after["metadata"]["uid"] == before["metadata"]["uid"]
    assert "labels" not in after["metadata"]
