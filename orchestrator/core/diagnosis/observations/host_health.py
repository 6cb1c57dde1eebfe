"""The query for the health of a control plane host, apart from its etcd member, and its parser."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from orchestrator.core import timeouts
from orchestrator.core.diagnosis.observations.api_trial import ApiTrial, read_api_trial, trial_values
from orchestrator.core.diagnosis.observations.symptoms import wal_directory
from orchestrator.core.hosts.completion import find_kubeconfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.network import api_addresses, is_address
from orchestrator.core.hosts.queries import client_values, parse_http
from orchestrator.core.hosts.start_requirements import KUBELET_KUBECONFIG
from orchestrator.core.hosts.trust import Certificate, parse_certificates
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script
from orchestrator.core.text import printable, to_int
from orchestrator.etcd.members import LeaseTime, ResponseError, parse_lease_time, parse_range
from orchestrator.etcd.versions import printed_version
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.leases import read_lease_expiry

_MAX_LINES = 100
_MIN_SLOW_SYNCS = 2
_STALL_S = 2
_SLOW_SYNC_S = 0.5
"""Half of etcd's default election timeout."""
_REPLACED_FILE = re.compile(r"^(\S{1,30}) ([1-9][0-9]{0,8}) (/.{0,300})$", re.MULTILINE)
_MAX_REPLACED_FILES = 50
_MAX_LEASES = 20
_LONG_LEASE_S = 3600
_OVERDUE_LEASE_S = 60


@dataclass(frozen=True, slots=True)
class Peer:
    """A member's peer port. One that ``is_expected`` to be open gets more time."""

    url: str
    address: str
    is_expected: bool


@dataclass(frozen=True, slots=True)
class ApiEndpoint:
    url: str
    kubeconfig: str
    answers: bool
    error: str = ""


@dataclass(frozen=True, slots=True)
class DeletedMount:
    """A directory that a process mounts, and that was deleted. ``root`` is its path within its filesystem."""

    process: str
    root: str


@dataclass(frozen=True, slots=True)
class ReplacedFile:
    """A CA or key that a process has read at its start, and that `put-back` has replaced since."""

    process: str
    pid: int
    path: str


@dataclass(frozen=True, slots=True)
class HostHealth:
    """The health of one host. None, or a missing entry, means unknown.

    Attributes:
        peers: Whether the host reaches each peer URL.
        api_response: What the API server responds instead of `ok`; empty if it does not respond.
        leases: Whether each controller holds its lease.
        login_certificates: The certificate in the administrator's kubeconfig.
        etcdctl: The path of an etcdctl, if one was requested.
        processes: The components of Kubernetes that run on the host, except controllers without a connection.
        unelected: The controllers that run on the host without leader election.
        has_wal: Whether the running member's WAL is still on its disk.
        sync_s: How long etcd waits for each sync of its WAL at present; 0 if nothing suggests that it is slow.
        configured_version: The version of Kubernetes in the ConfigMap kubeadm-config.
    """

    peers: Mapping[str, bool] = field(default_factory=dict)
    is_api_ready: bool | None = None
    api_response: str = ""
    endpoints: tuple[ApiEndpoint, ...] = ()
    leases: Mapping[ControlPlaneComponent, bool | None] = field(default_factory=dict)
    login_certificates: tuple[Certificate, ...] = ()
    etcdctl: str = ""
    api: ApiTrial = field(default_factory=ApiTrial)
    processes: frozenset[str] = frozenset()
    has_wal: bool | None = None
    sync_s: float = 0
    configured_version: str = ""
    unelected: frozenset[str] = frozenset()
    master_leases: MasterLeases | None = None
    deleted_mounts: tuple[DeletedMount, ...] = ()
    replaced_files: tuple[ReplacedFile, ...] = ()

    @property
    def slow_sync_s(self) -> float:
        """``sync_s`` if that is too slow for etcd, or else 0."""
        return self.sync_s if self.sync_s >= _SLOW_SYNC_S else 0


def host_health_query(
    host: Host,
    facts: HostFacts,
    peers: Sequence[Peer],
    *,
    finds_etcdctl: bool = False,
    tests_api: bool = True,
    lease_prefix: str = "",
) -> Script:
    """With ``lease_prefix``, the host also reads the API servers' keys under that prefix of etcd."""
    values: dict[str, str | tuple[str, ...]] = {
        "port": str(facts.api.port) if tests_api else "",
        "addresses": api_addresses(host, facts),
        "kubeconfig": find_kubeconfig(host, facts) or host.paths.kubeconfig,
        "kubelet_kubeconfig": KUBELET_KUBECONFIG,
        "peers": "\n".join(f"{peer.url} {peer.address} {'expected' if peer.is_expected else ''}" for peer in peers),
    }
    values |= trial_values(host, facts)
    if etcd := facts.member.config:
        values["wal"] = wal_directory(etcd) if facts.member.live else ""
        values |= {**client_values(etcd), "peer_ca": etcd.peer_tls.ca}
        values["prefix"] = facts.api.etcd_prefix if facts.member.has_quorum else ""
        values["lease_prefix"] = lease_prefix
        values["member"] = etcd.member_path if finds_etcdctl and facts.member.live else ""
    return Script(file="observe/vitals.sh", values=values, timeout_s=timeouts.QUERY_S)


def read_host_health(facts: Mapping[str, str]) -> HostHealth:
    now_s = to_int(facts.get("leases_read_at", ""))
    response = printable(facts.get("api_readiness", "")[:300]).strip()
    peers = {url: answer == "yes" for answer, url in _rows(facts.get("peer_ports", ""), 2)}
    return HostHealth(
        peers=peers,
        is_api_ready=response == "ok" if "api_readiness" in facts else None,
        api_response=response,
        configured_version=_configured_version(facts.get("kubeadm_config", "")),
        api=read_api_trial(facts),
        processes=frozenset(facts.get("processes", "")[:10_000].split()),
        unelected=frozenset(facts.get("unelected", "")[:10_000].split()),
        master_leases=read_master_leases(facts),
        has_wal={"yes": True, "no": False}.get(facts.get("has_wal", "").strip()),
        sync_s=_mean_sync_s(facts.get("sync_times", "")),
        endpoints=tuple(_endpoint(*row) for row in _rows(facts.get("endpoints", ""), 3)),
        leases={
            ControlPlaneComponent.CONTROLLER_MANAGER: _is_held(facts.get("controller_manager_lease", ""), now_s),
            ControlPlaneComponent.SCHEDULER: _is_held(facts.get("scheduler_lease", ""), now_s),
        },
        login_certificates=parse_certificates(facts.get("login_certificate", ""), 1),
        etcdctl=facts.get("etcdctl", "").strip(),
        deleted_mounts=tuple(DeletedMount(*map(printable, row)) for row in _rows(facts.get("deleted_mounts", ""), 2)),
        replaced_files=tuple(
            ReplacedFile(printable(process), int(pid), printable(path))
            for process, pid, path in _REPLACED_FILE.findall(facts.get("replaced_files", ""))[:_MAX_REPLACED_FILES]
        ),
    )


def _endpoint(answer: str, url: str, rest: str) -> ApiEndpoint:
    kubeconfig, _, error = rest.partition("\t")
    return ApiEndpoint(printable(url), printable(kubeconfig), answer == "yes", printable(error))


def _mean_sync_s(text: str) -> float:
    """Compare two samples of `SYNCS SLOW_SYNCS MILLISECONDS`. One short hiccup does not make a disk slow.

    So the mean counts only if several syncs were slow, or if it amounts to a stall. Otherwise the result is 0.
    """
    samples = _rows(text, 3)
    if len(samples) != 2:
        return 0
    syncs, slow, total_ms = (to_int(after[:20]) - to_int(before[:20]) for before, after in zip(*samples, strict=True))
    mean_s = total_ms / 1000 / max(syncs, 1)
    return mean_s if slow >= _MIN_SLOW_SYNCS or mean_s >= _STALL_S else 0


def _configured_version(response: str) -> str:
    with suppress(ResponseError):
        for pair in parse_range(parse_http(response).body).kvs:
            rest = pair.value.decode(errors="replace").partition("\nkubernetesVersion:")[2]
            return printed_version(rest.partition("\n")[0])
    return ""


def _rows(text: str, width: int) -> list[list[str]]:
    rows = (line[:1000].split(" ", width - 1) for line in text.splitlines()[:_MAX_LINES])
    return [row for row in rows if len(row) == width]


def _is_held(response: str, now_s: int) -> bool | None:
    """There is no such lease before Kubernetes 1.17, and it may be encrypted."""
    with suppress(ResponseError, ObjectError):
        if now_s and (pairs := parse_range(parse_http(response).body).kvs):
            return read_lease_expiry(pairs[0].value) >= now_s
    return None


@dataclass(frozen=True, slots=True)
class MasterLeases:
    """``lasting`` has the address of each key that will not expire. It is None if etcd did not show the keys.

    Each API server writes its address to `masterleases` every 10 s, with a lease of 15 s, and the Service `kubernetes`
    lists the addresses of all keys (Kubernetes, pkg/controlplane/reconcilers/lease.go). A tool that copies keys can
    lose the lease.
    """

    lasting: tuple[str, ...] | None


def read_master_leases(facts: Mapping[str, str]) -> MasterLeases | None:
    """Parse the output of `lib/etcd/master_leases.sh`. Return None if the host was not queried."""
    if "master_leases" not in facts:
        return None
    try:
        pairs = parse_range(parse_http(facts["master_leases"]).body).kvs
    except ResponseError:
        return MasterLeases(None)
    stuck = set()
    for line in facts.get("master_lease_times", "").splitlines()[:_MAX_LEASES]:
        with suppress(ResponseError):
            lease = parse_lease_time(line)
            if _will_not_expire(lease):
                stuck.add(lease.id)
    never_expiring = {0, *stuck}  # 0 stands for no lease
    keys = (pair.key for pair in pairs if pair.lease in never_expiring)
    names = (key.decode(errors="replace").partition("/masterleases/")[2] for key in keys)
    return MasterLeases(tuple(filter(is_address, names))[:_MAX_LEASES])


def _will_not_expire(lease: LeaseTime) -> bool:
    is_unknown_to_etcd = not lease.granted_s
    # During an election, any lease can report an infinite remaining TTL, so only the granted TTL is reliable.
    return is_unknown_to_etcd or lease.granted_s > _LONG_LEASE_S or lease.remaining_s < -_OVERDUE_LEASE_S
