"""Download a database that a script prints."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from orchestrator.adapters.stores.spool import private_spool
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.sudo_log import warn_of_sudo_log
from orchestrator.core.hosts.queries import OutputDecompressor
from orchestrator.core.model.call import Script
from orchestrator.core.timeouts import COPY_S
from orchestrator.etcd.members import ResponseError
from orchestrator.ports import BrokenStreamError, HostReadError, Progress

MAX_DATABASE_BYTES = 16 << 30  # twice the largest database that etcd recommends
_TRIES = 5
_PROGRESS_BYTES = 1 << 20


def database_query(member_path: str, *, needs_header: bool = False) -> Script:
    values = {"database": f"{member_path}/snap/db", "needs_header": "yes" if needs_header else ""}
    return Script(file="observe/database.sh", values=values, timeout_s=COPY_S)


@asynccontextmanager
async def downloaded(
    cluster: Cluster,
    host: str,
    script: Script,
    max_bytes: int = MAX_DATABASE_BYTES,
    progress: Progress = lambda _: None,
    size_bytes: int = 0,
) -> AsyncIterator[Path]:
    """Yield a private, temporary file with the output. A memory map of it stays readable afterwards.

    Raises NoRoomError if its size is given, and no temporary directory has room.
    """
    assert cluster.stream is not None
    await warn_of_sudo_log(cluster, host)
    with private_spool(size_bytes) as spool:
        for tries_left in reversed(range(_TRIES)):
            try:
                output = cluster.stream(host, cluster.command(script), max_bytes)
                await spool.receive("db", _decompressed(host, output, max_bytes), progress)
                break
            except BrokenStreamError:
                if not tries_left:
                    raise
        yield spool.part_path("db")


async def _decompressed(host: str, output: AsyncIterator[bytes], max_bytes: int) -> AsyncIterator[bytes]:
    decompressor = OutputDecompressor(max_bytes)
    try:
        async for part in output:
            pending = bytearray()
            for piece in decompressor.feed(memoryview(part)):
                pending += piece
                if len(pending) >= _PROGRESS_BYTES:
                    yield bytes(pending)
                    pending.clear()
            yield bytes(pending)
    except ResponseError as error:
        raise HostReadError(f"{host}: {error}") from error
