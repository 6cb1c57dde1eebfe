"""When `backup` lets a snapshot leave the laptop unencrypted. The store and the masters are stand-ins."""

from contextlib import asynccontextmanager
from unittest.mock import AsyncMock, Mock

import pytest

from orchestrator.adapters.stores.codec import CodecOptions
from orchestrator.app.backups import take
from orchestrator.core.backups.catalog import StoredBackup, describe_backup
from orchestrator.core.backups.locations import parse_destination
from orchestrator.core.backups.plaintext import Plaintext
from orchestrator.errors import LoginError, RefusedError
from tests.support import builders

MASTER = builders.masters()["master-1"]
NOW_UTC = "2026-11-23T03:00:07Z"


def snapshot_of(uid):
    return builders.snapshot_facts().model_copy(update={"kube_system_uid": uid})


def stored(taken_at_s, file, uid="ours"):
    return StoredBackup(
        file, taken_at_s, True, file, metadata=describe_backup("prod-1", NOW_UTC, MASTER, snapshot_of(uid))
    )


PLAIN = stored(1, "a.db")
ENCRYPTED = stored(2, "b.db.zst.age")
NEWER_PLAIN = stored(3, "c.db")
NAMESAKES_PLAIN = stored(4, "d.db", "theirs")
NAMESAKES_ENCRYPTED = stored(5, "e.db.age", "theirs")


@pytest.mark.parametrize(
    ("to", "caller", "listing", "exit_code"),
    [
        ("s3://b/p", "terminal", [PLAIN], 3),
        ("sftp://u@h/p", "terminal", [], 3),
        ("s3://b/p", "script", [ENCRYPTED, PLAIN], 3),
        ("s3://b/p", "script", [NEWER_PLAIN, ENCRYPTED], 20),
        ("s3://b/p", "script", [PLAIN, NAMESAKES_ENCRYPTED], 20),
        ("s3://b/p", "script", [ENCRYPTED, NAMESAKES_PLAIN], 3),
        ("s3://b/p", "script", [NAMESAKES_ENCRYPTED], 3),
        ("s3://b/p", "script", [], 20),
        ("s3://b/p", "script", LoginError("write-only"), 20),
        ("s3://b/p", "terminal --unencrypted", [ENCRYPTED], 0),
        ("s3://b/p", "terminal --encrypt-to", [PLAIN], 0),
        ("directory", "terminal", [ENCRYPTED], 0),
    ],
)
async def test_remote_store_needs_a_key_or_consent(monkeypatch, to, caller, listing, exit_code):
    store = Mock(list_backups=AsyncMock(side_effect=[listing, listing]), store=AsyncMock(return_value=to))

    @asynccontextmanager
    async def open_store(destination, private):
        yield store, Mock()

    spooled = take._SpooledSnapshot(MASTER, "part", snapshot_of("ours"), ())
    monkeypatch.setattr(take, "open_backup_store", open_store)
    monkeypatch.setattr(take, "_observe_masters", AsyncMock())
    monkeypatch.setattr(take, "_take_snapshots", AsyncMock(return_value=([spooled], {})))
    monkeypatch.setattr(take, "compress_and_encrypt", Mock(return_value=None))
    monkeypatch.setattr(take, "find_lasting_blockers", Mock(return_value=()))
    monkeypatch.setattr(take, "new_run_id", Mock())
    monkeypatch.setattr(take, "foresee_refusal", AsyncMock(return_value=None))
    cluster = Mock(inventory=builders.inventory(), clock=Mock(now_utc=lambda: NOW_UTC))
    plaintext = Plaintext.choose(unencrypted="--unencrypted" in caller, is_at_terminal="terminal" in caller)
    packing = CodecOptions(recipients=("age1a",) if "--encrypt-to" in caller else ())
    request = take.BackupRequest(parse_destination(to), packing, plaintext=plaintext)
    try:
        error = (await take.take_backup(request, Mock(cluster=AsyncMock(return_value=cluster)))).error
    except RefusedError as refusal:
        error = refusal
    assert (error.exit_code if error else 0) == exit_code
    assert store.store.called == (exit_code != 3)
    assert not error or "--encrypt-to KEY, or accept that with --unencrypted" in error.message
