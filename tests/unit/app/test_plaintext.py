"""When `backup` lets a snapshot leave the laptop unencrypted. The store and the backup itself are stand-ins."""

from contextlib import asynccontextmanager
from unittest.mock import AsyncMock, Mock

import pytest

from orchestrator.adapters.stores.codec import CodecOptions
from orchestrator.app.backups import take
from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.backups.locations import parse_destination
from orchestrator.core.backups.plaintext import Plaintext
from orchestrator.core.report.backups.results import BackupResult
from orchestrator.errors import LoginError, RefusedError

PLAIN = StoredBackup("a", 1, True, "a.db")
ENCRYPTED = StoredBackup("b", 2, True, "b.db.zst.age")
NEWER_PLAIN = StoredBackup("c", 3, True, "c.db")


@pytest.mark.parametrize(
    ("to", "caller", "stored", "exit_code"),
    [
        ("s3://b/p", "terminal", [PLAIN], 3),
        ("sftp://u@h/p", "terminal", [], 3),
        ("s3://b/p", "script", [ENCRYPTED, PLAIN], 3),
        ("s3://b/p", "script", [NEWER_PLAIN, ENCRYPTED], 20),
        ("s3://b/p", "script", [], 20),
        ("s3://b/p", "script", LoginError("write-only"), 20),
        ("s3://b/p", "terminal --unencrypted", [ENCRYPTED], 0),
        ("s3://b/p", "terminal --encrypt-to", [PLAIN], 0),
        ("directory", "terminal", [ENCRYPTED], 0),
    ],
)
async def test_remote_store_needs_a_key_or_consent(monkeypatch, to, caller, stored, exit_code):
    @asynccontextmanager
    async def open_store(destination, private):
        yield Mock(list_backups=AsyncMock(side_effect=[stored])), None

    back_up = AsyncMock(return_value=BackupResult(to, Mock(), (), {}))
    monkeypatch.setattr(take, "open_backup_store", open_store)
    monkeypatch.setattr(take, "back_up", back_up)
    monkeypatch.setattr(take, "new_run_id", Mock())
    monkeypatch.setattr(take, "foresee_refusal", AsyncMock(return_value=None))
    plaintext = Plaintext.choose(unencrypted="--unencrypted" in caller, is_at_terminal="terminal" in caller)
    packing = CodecOptions(recipients=("age1a",) if "--encrypt-to" in caller else ())
    request = take.BackupRequest(parse_destination(to), packing, plaintext=plaintext)
    try:
        error = (await take.take_backup(request, Mock(cluster=AsyncMock()))).error
    except RefusedError as refusal:
        error = refusal
    assert (error.exit_code if error else 0) == exit_code
    assert back_up.called == (exit_code != 3)
    assert not error or "--encrypt-to KEY, or accept that with --unencrypted" in error.message
