"""Salvage the data that a run has set aside. That data is only read."""

from dataclasses import dataclass

from orchestrator.app.replay.wal import WalAccess
from orchestrator.app.salvage.bases import Bases
from orchestrator.app.salvage.request import SalvageRequest
from orchestrator.app.salvage.search import Search
from orchestrator.app.salvage.surviving_data import find_surviving_data
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.errors import RefusedError


@dataclass(frozen=True, slots=True)
class SetAsideData:
    """What the masters have of the data from before a run. ``size_bytes`` is that of its smallest database."""

    size_bytes: int
    _search: Search
    _bases: Bases

    async def salvage(self) -> ReadableSnapshot:
        """Return a temporary snapshot with every write from before the run. Raises OrchestratorError."""
        search = self._search
        await self._bases.try_wanted_databases()
        if search.best is None or not search.is_complete:
            reasons = "".join(f"; {base}: {reason}" for base, reason in search.rejected.items())
            raise RefusedError(f"the data from before the restore cannot be read to its last write{reasons}")
        return ReadableSnapshot(search.best.path, search.best.reach.base)


async def find_set_aside(run: str, session: Session) -> SetAsideData:
    """Download no database yet. Raises OrchestratorError."""
    cluster = await session.cluster(needs=())
    masters = (await cluster.observe([host.name for host in cluster.inventory.masters])).facts_by_host
    spool = session.new_spool()
    request = SalvageRequest(spool.path / "set-aside.db", kept_by=run)
    data = await find_surviving_data(cluster, masters, request)
    wals = sorted(filter(request.wants, data.wals), key=str)
    if not cluster.inventory.is_majority(len({wal.host for wal in wals if wal.end})):  # a minority may lack writes
        raise RefusedError("too few masters have a readable WAL from before the restore")
    data.databases.sort(key=lambda database: (-database.written_s, database.host))  # `resume` needs the same bytes
    size_bytes = min((one.size_bytes for one in data.databases if f".kr-{run}/" in one.path), default=0)
    search = Search(WalAccess(wals, cluster.reporter, cluster, masters), wals, None)
    return SetAsideData(size_bytes, search, Bases(request, session, cluster, data, search, spool))
