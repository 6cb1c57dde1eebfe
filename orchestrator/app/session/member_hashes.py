"""Download the snapshots from which `core.verification.snapshot_hashes` computes the hashes of old etcd members."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, replace

from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import private_spool
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.download import MAX_DATABASE_BYTES, downloaded
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.restored_state import RestoredState
from orchestrator.core.text import join_lines, printable
from orchestrator.core.timeouts import COPY_S
from orchestrator.core.verification import snapshot_hashes
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.ports import HostReadError

_VALUES = ("member", "client_url", "client_address", "client_ca", "client_cert", "client_key", "peer_cert", "peer_key")


@dataclass(frozen=True, slots=True)
class MemberHasher:
    """The implementation of ``ports.SnapshotHasher``. ``restored`` is what a restore expects of the members."""

    cluster: Cluster
    restored: RestoredState | None = None

    async def fill_in(self, host: str, values: Mapping[str, str | tuple[str, ...]], output: Output) -> Output:
        if not snapshot_hashes.has_placeholder(output.text):
            return output
        try:
            text = await self._fill_in(host, values, output.text)
        except (HostReadError, OrchestratorError) as error:
            text = snapshot_hashes.fill_in_failure(output.text, printable(join_lines(str(error))))
        return replace(output, stdout=text.encode())

    async def _fill_in(self, host: str, values: Mapping[str, str | tuple[str, ...]], text: str) -> str:
        script = Script(file="observe/snapshot.sh", values={name: values[name] for name in _VALUES}, timeout_s=COPY_S)
        async with downloaded(self.cluster, host, script) as file:
            current = await asyncio.to_thread(open_snapshot, file)
        text = await asyncio.to_thread(snapshot_hashes.fill_in_hashes, text, current)
        if self.restored is None or current.facts.compacted_revision == self.restored.compacted_revision:
            return text
        if not snapshot_hashes.has_first_snapshot(text):
            return text
        path = f"{values['state']}/{values['run']}/first.db"
        first = await _receive(self.cluster.remotes[host].read(path, MAX_DATABASE_BYTES))
        return await asyncio.to_thread(snapshot_hashes.fill_in_first_hash, text, first, self.restored.revision)


async def _receive(chunks: AsyncIterator[bytes]) -> ParsedSnapshot:
    """Download and verify a snapshot. Its file is deleted at once, and stays readable through its memory map."""
    with private_spool() as spool:
        await spool.receive("member", chunks, lambda _: None)
        return await asyncio.to_thread(open_snapshot, spool.part_path("member"))
