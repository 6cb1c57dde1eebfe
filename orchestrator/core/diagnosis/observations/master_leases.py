"""Find the keys in `masterleases` that will not expire.

Each API server writes its address there every 10 s, with a lease of 15 s, and the Service `kubernetes` lists the
addresses of all keys (Kubernetes, pkg/controlplane/reconcilers/lease.go). A tool that copies keys can lose the lease.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from orchestrator.core.hosts.network import is_address
from orchestrator.core.hosts.queries import parse_http
from orchestrator.etcd.members import LeaseTime, ResponseError, parse_lease_time, parse_range

_MAX_LEASES = 20
_LONG_S = 3600
_OVERDUE_S = 60


@dataclass(frozen=True, slots=True)
class MasterLeases:
    """``lasting`` has the address of each key that will not expire. It is None if etcd did not show the keys."""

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
    return is_unknown_to_etcd or lease.granted_s > _LONG_S or lease.remaining_s < -_OVERDUE_S
