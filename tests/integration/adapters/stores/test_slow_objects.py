"""Transfers to and from an object store over a connection that is slow, stalls or drops, and under bucket policies."""

import asyncio
import hashlib
import os
import random
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock, patch

import pytest

from harness.ports import free_ports
from harness.s3 import CHUNK_BYTES, S3, Link, serving
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.stores import objects
from orchestrator.adapters.stores.codec import CodecOptions
from orchestrator.adapters.stores.object_client import StoreTimeouts
from orchestrator.adapters.stores.objects import ObjectStoreFiles
from orchestrator.app.backups import take
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.cli.exit import show
from orchestrator.core.backups.catalog import FileFingerprint, describe_stored_backup
from orchestrator.core.backups.locations import ObjectStoreLocation
from orchestrator.distros import KUBLR
from orchestrator.errors import LoginError, OrchestratorError
from orchestrator.ports import Connections
from tests.support import builders

CONTENT = random.Random(0).randbytes(16 * CHUNK_BYTES)
LONG_TIMEOUTS = StoreTimeouts(pause_s=0.001)
SHORT_TIMEOUTS = replace(LONG_TIMEOUTS, stalled_s=0.5)


@pytest.fixture
def s3(monkeypatch: pytest.MonkeyPatch) -> Iterator[S3]:
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    with serving() as server:
        for name, value in server.environment.items():
            monkeypatch.setenv(name, value)
        yield server


async def download(s3: S3, limits: StoreTimeouts, content: bytes = CONTENT) -> bytes:
    s3.objects["a.db"] = content
    return b"".join(
        [piece async for piece in ObjectStoreFiles(ObjectStoreLocation("s3", "b", "a.db"), limits).chunks()]
    )


async def upload(directory: Path, limits: StoreTimeouts, content: bytes = CONTENT) -> None:
    (directory / "part").write_bytes(content)
    sent = FileFingerprint(size_bytes=len(CONTENT), sha256=hashlib.sha256(CONTENT).hexdigest())
    await ObjectStoreFiles(ObjectStoreLocation("s3", "b", ""), limits).store_companion(
        "a.db", directory / "part", sent, lambda _: None
    )


async def test_slow_but_steady_transfer_does_not_time_out(s3: S3, tmp_path: Path) -> None:
    s3.downloads = s3.uploads = [Link(pause_s=0.15)]
    await upload(tmp_path, replace(LONG_TIMEOUTS, stalled_s=2, give_up_s=0))
    assert (s3.objects, s3.offsets) == ({"a.db": CONTENT}, [0])


@pytest.mark.parametrize("stalls", [False, True])
async def test_download_resumes_where_it_stopped(s3: S3, stalls: bool) -> None:
    s3.downloads = [Link(max_bytes=6 * CHUNK_BYTES, stalls=stalls)]
    assert await download(s3, SHORT_TIMEOUTS) == CONTENT
    assert s3.offsets[-1] > len(CONTENT) / 2


async def test_download_continues_after_library_retries_are_exhausted(s3: S3) -> None:
    s3.downloads = [Link(max_bytes=3 * CHUNK_BYTES), *[Link(status=503)] * 20, Link()]
    assert await download(s3, LONG_TIMEOUTS) == CONTENT


async def test_empty_object_is_downloaded(s3: S3) -> None:
    assert await download(s3, LONG_TIMEOUTS, b"") == b""


async def test_stalled_download_times_out(s3: S3) -> None:
    s3.downloads = [Link(max_bytes=0, stalls=True)]
    with pytest.raises(OrchestratorError, match=r"cannot read s3://b/a\.db: the download stalled; nothing arrived"):
        await download(s3, replace(SHORT_TIMEOUTS, give_up_s=0))


async def test_download_fails_if_object_is_replaced(s3: S3) -> None:
    s3.objects["a.db"], s3.downloads = CONTENT, [Link(max_bytes=3 * CHUNK_BYTES, stalls=True)]
    pieces = ObjectStoreFiles(ObjectStoreLocation("s3", "b", "a.db"), SHORT_TIMEOUTS).chunks()
    await anext(pieces)
    s3.objects["a.db"] = CONTENT[::-1]
    with pytest.raises(OrchestratorError, match="replaced during the download"):
        _ = [piece async for piece in pieces]


@pytest.mark.parametrize("stalls", [False, True])
async def test_upload_retries_failed_part(
    s3: S3, tmp_path: Path, stalls: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(objects, "_PART_BYTES", 4 * CHUNK_BYTES)
    s3.uploads = [Link(max_bytes=CHUNK_BYTES, stalls=stalls), Link()]
    await upload(tmp_path, replace(LONG_TIMEOUTS, part_s=2))
    assert (s3.objects, len(s3.parts)) == ({"a.db": CONTENT}, 4)


async def test_stalled_upload_times_out(s3: S3, tmp_path: Path) -> None:
    s3.uploads = [Link(max_bytes=0, stalls=True)]
    with pytest.raises(OrchestratorError, match=r"cannot store s3://b/a\.db: the request timed out"):
        await upload(tmp_path, replace(LONG_TIMEOUTS, part_s=0.2))


@pytest.mark.parametrize(
    ("link", "cause"),
    [
        (Link(max_bytes=0, stalls=True), "the download stalled"),
        (Link(max_bytes=0), "the connection was interrupted"),
        (Link(status=403), "HTTP 403 Forbidden: Mocked: The reason of the store."),
        (Link(status=503), "HTTP 503 Service Unavailable: Mocked"),
    ],
)
async def test_upload_is_kept_if_it_cannot_be_read_back(s3: S3, tmp_path: Path, link: Link, cause: str) -> None:
    s3.downloads = [link]
    with pytest.raises(OrchestratorError, match=f"was uploaded, but cannot be read back: {cause}"):
        await upload(tmp_path, replace(SHORT_TIMEOUTS if link.stalls else LONG_TIMEOUTS, give_up_s=0))
    assert s3.objects == {"a.db": CONTENT}


async def test_corrupted_upload_is_deleted(s3: S3, tmp_path: Path) -> None:
    with pytest.raises(OrchestratorError, match="differs from the sent one"):
        await upload(tmp_path, LONG_TIMEOUTS, CONTENT[::-1])
    assert s3.objects == {}


async def test_errors_name_the_cause(s3: S3, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://127.0.0.1:{free_ports(1)[0]}")
    with pytest.raises(OrchestratorError, match=r"a\.db: Connection refused$"):
        await download(s3, LONG_TIMEOUTS)
    monkeypatch.delenv("AWS_ALLOW_HTTP")
    with pytest.raises(OrchestratorError, match="set AWS_ALLOW_HTTP=true"):
        await download(s3, LONG_TIMEOUTS)


CHECKSUM, ENCRYPTION = "x-amz-checksum-sha256", "x-amz-server-side-encryption"
POLICIES = {
    "object lock": ("MissingContentMD5", lambda action, sent: action in ("put", "part") and CHECKSUM not in sent),
    "no checksums": ("InvalidArgument", lambda action, sent: "x-amz-checksum" in str(sent)),
    "no overwrites": (
        "AccessDenied",
        lambda action, sent: action in ("put", "complete") and "If-None-Match" not in sent,
    ),
    "no listing": ("AccessDenied", lambda action, sent: action == "head"),
    "write-only": ("AccessDenied", lambda action, sent: action in ("head", "get", "delete")),
    "encryption": ("AccessDenied", lambda action, sent: action in ("put", "create") and ENCRYPTION not in sent),
}


async def store_backup(s3: S3, directory: Path, *policies: str) -> ObjectStoreFiles:
    rules = [POLICIES[name] for name in policies]
    s3.policy = lambda action, sent: next((code for code, applies in rules if applies(action, sent)), "")
    (directory / "part").write_bytes(CONTENT)
    sent = FileFingerprint(size_bytes=len(CONTENT), sha256=hashlib.sha256(CONTENT).hexdigest())
    store = ObjectStoreFiles(ObjectStoreLocation("s3", "b", ""), LONG_TIMEOUTS)
    with patch.object(objects, "format_metadata", return_value="{}"):
        await store.store("a", directory / "part", SimpleNamespace(suffix=".db", file=sent), lambda _: None)
    return store


@pytest.mark.parametrize(
    "policies",
    [*((name,) for name in POLICIES), ("object lock", "no overwrites", "write-only", "encryption")],
    ids=", ".join,
)
async def test_backup_reaches_a_protected_bucket(
    s3: S3, tmp_path: Path, policies: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(objects, "_PART_BYTES", 4 * CHUNK_BYTES)
    if "encryption" in policies:
        monkeypatch.setenv("AWS_SERVER_SIDE_ENCRYPTION", "aws:kms")
    s3.version = "v1" if "object lock" in policies else ""
    store = await store_backup(s3, tmp_path, *policies)
    assert (s3.objects.keys(), s3.objects["a.db"]) == ({"a.db", "a.json"}, CONTENT)
    assert (store.is_write_only, store.keeps_versions) == ("write-only" in policies, bool(s3.version))


async def test_denied_upload_names_the_encryption_setting(s3: S3, tmp_path: Path) -> None:
    with pytest.raises(OrchestratorError, match=r"AccessDenied.*set AWS_SERVER_SIDE_ENCRYPTION"):
        await store_backup(s3, tmp_path, "encryption")


async def test_denied_delete_is_explained(s3: S3, tmp_path: Path) -> None:
    store = await store_backup(s3, tmp_path, "write-only")
    with pytest.raises(OrchestratorError, match=r"forbids deleting s3://b/a\.db.*omit --keep") as raised:
        await store.remove("a.db")
    assert "debug" not in raised.value.message.lower()


def test_backup_is_shown_as_stored_if_keep_may_not_delete(
    s3: S3, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    s3.policy = lambda action, sent: "AccessDenied" if action == "delete" else ""
    facts = builders.masters()["master-1"]
    fingerprint = {"size_bytes": len(CONTENT), "sha256": hashlib.sha256(CONTENT).hexdigest()}
    snapshot = builders.snapshot_facts().model_copy(update=fingerprint)

    async def take_snapshot(cluster, facts, spool, part, run, settings):
        spool.part_path(part).write_bytes(CONTENT)
        return snapshot

    old, newer = (f"prod-1-2020010{day}t000000z.db" for day in (1, 2))
    listed = [describe_stored_backup(file, 1, b"") for file in (old, newer)]
    observation = SimpleNamespace(facts_by_host={facts.host: facts}, reasons={})
    monkeypatch.setattr(take, "take_snapshot", take_snapshot)
    monkeypatch.setattr(take, "backup_candidates", lambda _: [facts])
    monkeypatch.setattr(take, "_observe_masters", AsyncMock(return_value=observation))
    monkeypatch.setattr(take, "backups_to_remove", lambda *_, **__: (listed[0].name,))
    monkeypatch.setattr(ObjectStoreFiles, "list_backups", AsyncMock(return_value=listed))
    monkeypatch.setattr(ObjectStoreFiles, "list_files", AsyncMock(return_value=[]))
    session = Session.on(
        Cluster(builders.inventory(), KUBLR, builders.scripts(), Connections({}), SystemClock(), QuietReporter())
    )
    store = ObjectStoreLocation("s3", "b", "")
    request = take.BackupRequest(store, CodecOptions(), keep_count=1, plaintext=take.Plaintext.ACCEPTED)
    with pytest.raises(SystemExit) as raised:
        show(asyncio.run(take.take_backup(request, session)), session, as_json=False)
    out, err = capsys.readouterr()
    assert f"s3://b/{min(s3.objects)}" in out and "removed" not in out
    assert f"forbids deleting s3://b/{old}" in " ".join(err.split()) and "--keep" in err
    assert raised.value.code == LoginError.exit_code
