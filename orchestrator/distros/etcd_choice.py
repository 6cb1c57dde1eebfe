"""Decide which of a host's static pods runs the cluster's etcd. A second etcd often stores Kubernetes Events."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from orchestrator.core.hosts.network import url_ports
from orchestrator.core.hosts.static_pods import ControlPlaneComponent, StaticPod
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding, block, warn


def choose_etcd(host: Host, pods: Sequence[StaticPod]) -> tuple[list[StaticPod], list[Finding]]:
    """Return the pods, and the findings about which of them is the cluster's etcd.

    A second etcd is returned as a pod that is no control-plane component, so a restore leaves it alone.
    """
    etcds = [pod for pod in pods if pod.component is ControlPlaneComponent.ETCD]
    others = _other_etcds(
        host, etcds, [flag for pod in pods if pod.component is ControlPlaneComponent.API_SERVER for flag in pod.flags]
    )
    findings = [_second_etcd(host, pod) for pod in others]
    candidates = [pod for pod in etcds if pod not in others]
    if len({(pod.client_ports, pod.data) for pod in candidates}) > 1:
        files = " and ".join(f"{pod.path} (data in {pod.data or 'an unknown directory'})" for pod in candidates)
        remedy = "set `paths.data` for this host to the data directory of the right one, or move a stale file away"
        findings.append(block("etcd-ambiguous", host.name, f"cannot tell which is the cluster's etcd: {files}", remedy))
    return [replace(pod, component=None) if pod in others else pod for pod in pods], findings


def _other_etcds(host: Host, etcds: Sequence[StaticPod], api_flags: Sequence[tuple[str, str]]) -> list[StaticPod]:
    """Return the etcd pods that are certainly not the API server's main etcd."""
    main, overrides = (
        url_ports(",".join(value for name, value in api_flags if name == flag))
        for flag in ("etcd-servers", "etcd-servers-overrides")
    )
    chosen = [pod for pod in etcds if pod.client_ports & main]
    unused = [pod for pod in etcds if pod.client_ports and pod not in chosen]
    others = unused if chosen else [pod for pod in unused if pod.client_ports & overrides]
    declared = [pod for pod in etcds if pod.data == host.paths.data and pod not in others]
    if declared:  # `paths.data` identifies the main etcd, so any etcd on other ports is a second one
        others += [pod for pod in etcds if pod not in others and not pod.client_ports & declared[0].client_ports]
    return [pod for pod in others if pod not in declared]


def _second_etcd(host: Host, pod: StaticPod) -> Finding:
    what = f"{pod.path} runs a second etcd: it is not in the snapshot, and a restore leaves its data alone"
    return warn("second-etcd", host.name, what, "back it up separately, unless it holds only events")
