"""Find the snapshot's webhooks that would block a rebuilt master, and plan how to bypass them. Changes nothing."""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import chain

from orchestrator.app.join.webhook_reach import confirm_pass
from orchestrator.app.rebuild.snapshot_objects import decode_objects, read_objects
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.snapshot_scan import SnapshotScan
from orchestrator.core.backups.host_files import HostFile
from orchestrator.core.hosts.join.kubeadm import api_server_flags
from orchestrator.core.hosts.network import https_url, peer_address
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, unchecked, warn
from orchestrator.core.model.plan import Step
from orchestrator.core.model.step_name import StepName
from orchestrator.core.objects.dependencies import WEBHOOK_RESOURCES
from orchestrator.core.plans.join.webhook_pass import (
    FIRST_MINOR_WITH_CONDITIONS,
    WebhookPass,
    find_obstacles,
    read_node_network,
)
from orchestrator.core.plans.master import Machine
from orchestrator.core.plans.rebuild.planner import ControlPlaneFiles
from orchestrator.core.text import join_names, printable
from orchestrator.distros.rebuild.kubeadm_archive import ArchivedFiles
from orchestrator.etcd.versions import minor_version
from orchestrator.kubernetes.store import StoredObject

_WRITING_STEPS = (StepName.API_FORGET, StepName.API_REGISTER, StepName.API_ADDRESSES)


async def pass_webhooks(
    cluster: Cluster, scan: SnapshotScan, outfit: ControlPlaneFiles, rebuilt: Collection[str]
) -> ControlPlaneFiles:
    """Return the control plane's files with the findings and steps for the webhooks."""
    # A host without kubelet gets no pods, so its route to the Services does not depend on the API.
    nodes = [name for name in rebuilt if _has_kubelet(outfit.files[name])]
    if not nodes:
        return outfit
    proposed, remarks = await propose_pass(cluster, scan, outfit.files)
    passing, announced = await confirm_pass(cluster, proposed, nodes)
    findings = (*outfit.findings, *remarks, *announced)
    if passing is None:
        return replace(outfit, findings=findings)
    return replace(outfit, findings=findings, steps=lambda machines: _steps(outfit, passing, nodes, machines))


async def propose_pass(cluster: Cluster, scan: SnapshotScan, files: ArchivedFiles) -> tuple[WebhookPass, list[Finding]]:
    """Return the bypass for machines that cannot reach webhooks, and findings for the webhooks it does not cover."""
    stored = await read_objects(cluster, scan, WEBHOOK_RESOURCES)
    objects = list(decode_objects(stored))
    findings = await _check_conversions(cluster, scan)
    if len(objects) < len(stored):
        what = "whether a webhook will block the new masters: some of the snapshot's webhooks are unreadable"
        findings.append(unchecked(Check.WEBHOOKS, "", what, "if the run halts, set its failurePolicy to Ignore"))
    if objects:
        further = await read_objects(cluster, scan, ("namespaces", "daemonsets", "deployments", "services"))
        objects += decode_objects([each for each in further if _may_matter(each, stored)])
    network = read_node_network(objects)
    return WebhookPass(tuple(find_obstacles(objects, network)), network, _has_conditions(files, scan)), findings


def _has_kubelet(files: Sequence[HostFile]) -> bool:
    return any("/kubelet" in file.path for file in files)


def _may_matter(stored: StoredObject, configurations: Sequence[StoredObject]) -> bool:
    """Avoid decoding the many Services that no webhook refers to."""
    if stored.key.resource != "services":
        return True
    return any(stored.key.name.encode() in each.value for each in configurations)


async def _check_conversions(cluster: Cluster, scan: SnapshotScan) -> list[Finding]:
    definitions = await read_objects(cluster, scan, ("customresourcedefinitions",))
    names = sorted(each.key.name for each in definitions if b'"strategy":"Webhook"' in each.value)
    if not names:
        return []
    what = printable(f"a webhook converts {join_names(names)}: a new master serves them once its network runs")
    return [warn(Check.WEBHOOKS, "", what, "that matters only if the network plugin needs them in another version")]


def _has_conditions(files: ArchivedFiles, scan: SnapshotScan) -> bool:
    """If the version is unknown, assume the more restrictive bypass."""
    manifests = b"\n".join(file.content for file in chain(*files.values()) if "apiserver" in file.path)
    if b"AdmissionWebhookMatchConditions=false" in manifests:
        return False
    tags = re.findall(r"apiserver[\w-]*:(v1\.\d\S*)", manifests.decode(errors="replace"))
    versions = map(minor_version, tags or scan.settings.kubernetes_versions)
    return all(version >= (1, FIRST_MINOR_WITH_CONDITIONS) for version in versions if version)


def _steps(
    outfit: ControlPlaneFiles, passing: WebhookPass, nodes: Collection[str], machines: Sequence[Machine]
) -> Iterator[Step]:
    for step in outfit.steps(machines):
        yield passing.around(step) if step.name in _WRITING_STEPS else step
    successors = {each.host: each for each in outfit.move.successors} if outfit.move else {}
    serving = [machine for machine in machines if machine.facts.api.is_installed]
    for machine in serving:
        if machine.name in nodes:
            successor = successors.get(machine.name)
            node = successor.node if successor else machine.facts.kubelet.certified_name or machine.host.node
            login = _login(machine, successor.address if successor else None)
            yield passing.wait_step(machine, login, node)
            yield passing.sweep_step(machine, login, [each.name for each in serving])


def _login(machine: Machine, address: str | None) -> dict[str, str]:
    facts = machine.facts
    advertised = api_server_flags(facts).get("advertise-address", "")
    if address is None:
        address = advertised if advertised in facts.machine.own_addresses else peer_address(machine.host, facts)
    return {"kubeconfig": machine.host.paths.kubeconfig, "server": https_url(address, facts.api.port)}
