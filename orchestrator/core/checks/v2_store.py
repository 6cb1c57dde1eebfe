"""etcd's v2 store, which older installations of flannel and Calico use.

It is in the member's `snap` files and WAL, and not in the database. So no snapshot has it, and no copy of one.
"""

from collections.abc import Iterable, Iterator

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.etcd.legacy import has_old_api

NO_COPY_OF_V2 = "a copy would lack etcd's v2 store"


def has_v2_store(masters: Iterable[HostFacts]) -> bool:
    return any(map(_serves_v2, masters))


def _serves_v2(facts: HostFacts) -> bool:
    etcd = facts.member.config
    if etcd is None:
        return False
    if etcd.enables_v2 is None:
        return has_old_api(facts.member.version)
    return etcd.enables_v2


def check_v2_is_lost(masters: Iterable[HostFacts]) -> Iterator[Finding]:
    """Warn a restore, or a rollback through a copy."""
    if has_v2_store(masters):
        what = "etcd serves the v2 API, and its v2 store will be empty: only the set-aside data has that"
        yield warn(Check.V2_STORE, "", what, "if anything uses it, such as flannel, write its keys again afterwards")


def check_v2_is_kept(masters: Iterable[HostFacts], rollback: str) -> Iterator[Finding]:
    """Block the `finish` of a rollback through a copy. The operator expects that run to have given back everything."""
    if has_v2_store(masters):
        what = f"run {rollback} has rolled back through a copy, so only the set-aside data has etcd's v2 store"
        remedy = f"if nothing needs its keys: --override {Check.V2_STORE}"
        yield block(Check.V2_STORE, "", what, remedy, can_override=True)
