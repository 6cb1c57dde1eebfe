"""The queries with which `check` finds out why a control plane is down or empty, and the parsers for their output."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.completion import runtime_unit
from orchestrator.core.hosts.distro import service_name
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import DOCKER, ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.logs import LogEnd, parse_log
from orchestrator.core.hosts.network import api_addresses
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script
from orchestrator.core.text import printable, to_int

_NO_LOG = LogEnd()
_FIRST_WAL_FILE = "0000000000000000-0000000000000000.wal"
_OTHER_DATABASE = re.compile(r"^([0-9]{1,12}) (/.{1,1000})$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Symptoms:
    """What a host shows about its member that has no quorum, or else about its API server.

    Attributes:
        api_unready: What the API server responds instead of `ok`; None if it is ready or was not examined.
        oom_kills: The kernel's recent messages about killing etcd or the API server.
        read_only: The mount point of etcd's data or WAL, if it is read-only.
        is_headless: Whether the database lacks the header of one.
        has_whole_wal: Whether the WAL starts at its first entry, so that it can be replayed without a database.
        has_kept_data: Whether an earlier run has set data aside.
    """

    etcd_log: LogEnd = _NO_LOG
    api_log: LogEnd = _NO_LOG
    kubelet_log: LogEnd = _NO_LOG
    runtime_log: LogEnd = _NO_LOG
    api_unready: str | None = None
    oom_kills: tuple[str, ...] = ()
    read_only: str = ""
    is_headless: bool = False
    has_wal: bool = False
    has_whole_wal: bool = False
    has_kept_data: bool = False


@dataclass(frozen=True, slots=True)
class EarlierData:
    """The traces of the data that an empty or new member had before.

    Attributes:
        unmounted: A configured mount point above etcd's data on which nothing is mounted.
        created_s: When the member first started, in seconds since 1970; 0 if that is unknown.
        directory: The most recently written `member` directory that etcd does not use, and ``written_s`` that time.
        deleted_at: The revision that deleted nearly all keys, of which there were ``keys_before``; 0 if none is known.
    """

    unmounted: str = ""
    created_s: int = 0
    directory: str = ""
    written_s: int = 0
    deleted_at: int = 0
    keys_before: int = 0


def pod_of(facts: HostFacts, component: ControlPlaneComponent) -> StaticPod | None:
    return next((pod for pod in facts.pods if pod.component is component), None)


def unit_of(host: Host, component: ControlPlaneComponent) -> str:
    return service_name(host.units.etcd if component is ControlPlaneComponent.ETCD else host.units.api_server)


def stopped_runtime(host: Host, facts: HostFacts) -> str:
    """Return the unit of kubelet's container runtime if it is down or hung, or else an empty string."""
    runtime = runtime_unit(host, facts)
    is_down = facts.machine.runtimes.get(service_name(runtime), "active") not in ("active", "not-found")
    return service_name(runtime) if is_down or runtime in facts.machine.hung_runtimes else ""


def symptoms_query(host: Host, facts: HostFacts) -> Script | None:
    """Return the query for a member without a quorum, or else for the API server; None if the host has neither."""
    has_docker = facts.machine.runtimes.get(service_name(DOCKER)) == "active"
    values: dict[str, str | tuple[str, ...]] = {
        "node": host.node,
        "kubelet": service_name(host.units.kubelet),
        "docker": "yes" if has_docker and DOCKER not in facts.machine.hung_runtimes else "",
        "runtime": stopped_runtime(host, facts),
    }
    etcd, api = facts.member.config, ControlPlaneComponent.API_SERVER
    if etcd and not facts.member.has_quorum:
        values |= {"data": etcd.data, "member": etcd.member_path, "wal": etcd.wal_dir or f"{etcd.member_path}/wal"}
        values |= _log_source("etcd", host, facts, ControlPlaneComponent.ETCD)
    elif facts.api.is_installed and (pod_of(facts, api) or unit_of(host, api) in facts.machine.units):
        values |= {"port": str(facts.api.port), "addresses": api_addresses(host, facts)}
        values |= _log_source("api", host, facts, api)
    else:
        return None
    return Script(file="observe/symptoms.sh", values=values, timeout_s=timeouts.QUERY_S)


def _log_source(name: str, host: Host, facts: HostFacts, component: ControlPlaneComponent) -> dict[str, str]:
    if pod := pod_of(facts, component):
        return {f"{name}_namespace": pod.namespace, f"{name}_pod": pod.name, f"{name}_container": pod.container}
    return {f"{name}_unit": unit_of(host, component)}


def read_symptoms(facts: Mapping[str, str]) -> Symptoms:
    """Parse the output of ``symptoms_query``."""
    return Symptoms(
        etcd_log=parse_log(facts.get("etcd_log", "")),
        api_log=parse_log(facts.get("api_log", "")),
        kubelet_log=parse_log(facts.get("kubelet_log", "")),
        runtime_log=parse_log(facts.get("runtime_log", "")),
        api_unready=printable(facts["api_unready"][:300]) if "api_unready" in facts else None,
        oom_kills=tuple(printable(line[:200]) for line in facts.get("oom_kills", "")[-10_000:].splitlines()),
        read_only=_first_line(facts.get("read_only", "")),
        is_headless="database_headless" in facts,
        has_wal="first_wal_file" in facts,
        has_whole_wal=facts.get("first_wal_file", "").strip() == _FIRST_WAL_FILE,
        has_kept_data=bool(facts.get("kept_data", "").strip()),
    )


def earlier_data_query(facts: HostFacts) -> Script:
    etcd, live = facts.member.config, facts.member.live
    assert etcd is not None
    values = {**client_values(etcd), "data": etcd.data, "member": etcd.member_path, "prefix": facts.api.etcd_prefix}
    if live and facts.member.has_quorum:
        # The API server recreates kube-system soon after a deletion, when there are still few other keys.
        values |= {"uid": live.kube_system_uid or "", "revision": str(live.kube_system_revision or live.revision or "")}
    return Script(file="observe/earlier_data.sh", values={**values}, timeout_s=timeouts.QUERY_S)


def read_earlier_data(facts: Mapping[str, str]) -> EarlierData:
    """Parse the output of ``earlier_data_query``."""
    others = _OTHER_DATABASE.findall(facts.get("other_databases", "")[:20_000])
    written_s, directory = max(((int(time), path) for time, path in others if path.isprintable()), default=(0, ""))
    revision, before, after = (*map(to_int, facts.get("key_drop", "")[:100].split()), 0, 0, 0)[:3]
    return EarlierData(
        unmounted=_first_line(facts.get("unmounted", "")),
        created_s=to_int(facts.get("member_created", "")),
        directory=directory,
        written_s=written_s,
        deleted_at=revision if before > 10 * after else 0,
        keys_before=before,
    )


def _first_line(text: str) -> str:
    return printable(text[:1000].strip().partition("\n")[0])
