"""What lies beside a backup, compared with the snapshot and with what the masters have now."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pytest

from orchestrator.core.backups.catalog import (
    BackupMetadata,
    FileFingerprint,
    ScheduledBackupMetadata,
    describe_backup,
    format_metadata,
    metadata_path_for,
    read_backup_metadata,
)
from orchestrator.core.checks.backup_metadata import check_changes_since_backup
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.trust import Trust
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.formats import FormatError
from tests.support.builders import altered, inventory, masters, snapshot_facts

AT = "2026-11-23T03:00:07Z"
THEN = {"/pki/ca.crt": "aa", "/pki/sa.pub": "bb"}


def facts(**changed: Any) -> BackupMetadata:
    made = describe_backup("prod-1", AT, masters(1, quorum=True)["master-1"], snapshot_facts())
    return made.model_copy(update={"shared_files": THEN} | changed)


def scheduled(**changed: Any) -> ScheduledBackupMetadata:
    made = facts(**changed)
    sums = FileFingerprint(size_bytes=made.snapshot.size_bytes, sha256=made.snapshot.sha256)
    return ScheduledBackupMetadata(**made.model_dump(exclude={"snapshot", "packed"}), snapshot=sums)


def with_files(**files: Mapping[str, str]) -> dict[str, HostFacts]:
    """By master, with `_` for `-`; those that are not named have what was there then."""
    found = {name.replace("_", "-"): dict(has) for name, has in files.items()}
    return {name: altered(view, trust=Trust(files=found.get(name, THEN))) for name, view in masters().items()}


def findings(
    of: BackupMetadata | ScheduledBackupMetadata, views: Mapping[str, HostFacts] | None = None
) -> list[Finding]:
    return list(check_changes_since_backup(of, snapshot_facts(), inventory(), with_files() if views is None else views))


@pytest.mark.parametrize("of", [facts(), scheduled()], ids=["backup", "scheduled"])
def test_what_is_as_it_was_gives_nothing_and_is_read_back(of: BackupMetadata | ScheduledBackupMetadata) -> None:
    assert findings(of) == []
    assert read_backup_metadata(format_metadata(of).encode()) == of


@pytest.mark.parametrize("make", [facts, scheduled])
def test_what_has_changed_on_a_master_is_told_of_it(make: Any) -> None:
    views = with_files(master_2=THEN | {"/pki/sa.pub": "cc"})
    (found,) = findings(make(), views)
    assert (found.name, found.severity, found.host) == ("changed-since", Severity.WARN, "master-2")
    assert found.what == f"files differ from when the backup was taken ({AT}, on master-1): /pki/sa.pub"


def test_a_file_that_has_moved_or_has_another_beside_it_is_no_change() -> None:
    assert (
        findings(facts(), with_files(master_1={"/new/ca.crt": "aa", "/pki/sa.pub": "bb", "/pki/sa-2.pub": "cc"})) == []
    )


def test_where_nothing_is_known_nothing_is_told() -> None:
    assert findings(facts(), with_files(master_1={}, master_2={}, master_3={})) == []
    assert findings(facts(), {}) == []
    assert findings(facts(shared_files={}), with_files(master_1={"/pki/sa.pub": "cc"})) == []


def test_facts_of_another_file_count_for_nothing() -> None:
    other = scheduled(cluster="prod-2").model_copy(update={"snapshot": FileFingerprint(size_bytes=1, sha256="dd")})
    (found,) = findings(other, with_files(master_1={"/pki/ca.crt": "cc"}))
    assert (found.name, found.severity, found.host) == ("other-facts", Severity.WARN, "")


def test_a_backup_of_another_cluster_needs_a_word() -> None:
    (found,) = findings(facts(cluster="prod-2"))
    assert (found.name, found.severity, found.can_override) == ("other-cluster", Severity.BLOCK, True)
    assert "prod-2" in found.what


@pytest.mark.parametrize(("path", "expected"), [("/a/b.db", "/a/b.json"), ("b.db", "b.json"), ("/a/b", ""), ("", "")])
def test_where_it_lies(path: str, expected: str) -> None:
    assert metadata_path_for(path) == expected


@pytest.mark.parametrize("text", [b"", b"{}", b"[1]", b"\xff", format_metadata(facts())[:-3].encode()])
def test_what_is_no_facts(text: bytes) -> None:
    with pytest.raises(FormatError):
        read_backup_metadata(text)
