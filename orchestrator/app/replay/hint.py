"""Say in a plan what `--at end` would save.

Usually the listing of the WALs settles that, at no cost. If a restore may lie between the snapshot and a WAL, only the
entries can tell, so a trial replay is run.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence

from orchestrator.app.replay.locations import wal_locations
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script
from orchestrator.core.replay.forecast import UNCERTAIN_HINT, describe_saving, forecast_end
from orchestrator.core.replay.sources import MAX_LISTING_BYTES, WalPlace, WalSource, parse_wal_listing
from orchestrator.core.text import pluralize
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.etcd.wire import encode_varint
lazy from orchestrator.app.replay.snapshot import try_replay
lazy from orchestrator.app.replay.wal import WalAccess

_MAX_FETCH_S = 4
"""The cluster may be down, so a hint is not worth a longer wait."""


async def list_own_wals(cluster: Cluster, masters: Mapping[str, HostFacts], snapshot: SnapshotFacts) -> list[WalSource]:
    """Only the WALs of the snapshot's members can continue it, so the others may lack their owner and their end."""
    owners = owner_pattern(member.id for member in snapshot.members)

    async def list_on(host: str) -> list[WalSource]:
        etcd = masters[host].member.config
        assert etcd is not None, "the checks block a master without a configuration"
        values = {**wal_locations(cluster, host, etcd), "owners": owners}
        output = await cluster.query(host, Script(file="observe/wal.sh", values=values), MAX_LISTING_BYTES)
        return parse_wal_listing(host, output.text)

    listings = await asyncio.gather(*map(list_on, masters))
    return [*listing for listing in listings]


def owner_pattern(member_ids: Iterable[str]) -> str:
    """Return the value `owners` of `observe/wal.sh`. It selects every WAL if an id is malformed."""
    try:
        return "|".join(encode_varint(int(member_id, 16)).hex() for member_id in member_ids)
    except ValueError:
        return ""


async def describe_at_end(
    base: ReadableSnapshot, facts: SnapshotFacts, wals: Sequence[WalSource], live_revision: int, cluster: Cluster
) -> str:
    """Return the hint, or an empty string if `--at end` would save nothing or be refused."""
    hint = forecast_end(facts, wals, live_revision)
    if hint is not None:
        return hint

    # The plan's listing has no owner for the WALs of other members than the snapshot's.
    sources = [source for source in wals if source.owner or source.kind is WalPlace.ARCHIVE]
    deadline_s = asyncio.get_running_loop().time() + _MAX_FETCH_S
    try:
        trial = await try_replay(base, WalAccess(sources, cluster.reporter, cluster, deadline_s=deadline_s))
    except TimeoutError, OrchestratorError:
        return UNCERTAIN_HINT
    if trial.at != "end":
        return ""
    return describe_saving(pluralize(trial.revision - facts.revision, "revision"), trial.used[-1])
