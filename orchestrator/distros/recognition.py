"""Which distribution a master has. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import name_of
from orchestrator.core.hosts.static_pods import Part, files_of
from orchestrator.errors import RefusedError


def distribution_of(views: Mapping[str, HostFacts]) -> str:
    """Return the distribution of a master; ``views`` has one view of it as each distribution reads it.

    Raises RefusedError if the host has no member, with where it may be.
    """
    kublr, kubeadm = views["kublr"], views["kubeadm"]
    if kublr.member.config and _has_unit(kublr, "kublr.service"):
        return "kublr"
    if kubeadm.member.config is None:
        raise RefusedError(_why_none(kubeadm))
    return "systemd" if _has_unit(views["systemd"], "kube-apiserver.service") else "kubeadm"


def etcd_is(distribution: str, view: HostFacts) -> str:
    """What starts etcd on this master, in words; empty if the distribution's name says it."""
    if distribution != "kubeadm":
        return ""
    return "a static pod" if files_of(view.pods, Part.ETCD) else "a unit of systemd"


def _has_unit(view: HostFacts, unit: str) -> bool:
    return view.machine.units.get(unit, "not-found") != "not-found"


def _why_none(view: HostFacts) -> str:
    elsewhere = ", ".join(sorted({name_of(url) for url in view.api.etcd_servers}))
    if elsewhere:
        return f"{view.host} has no etcd member: its API server uses the etcd on {elsewhere}; name one of these hosts"
    why = "; ".join(fault.what for fault in view.faults) or "no etcd was found"
    return f"{view.host} is not a master: {why}; name a host with an etcd member"
