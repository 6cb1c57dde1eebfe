"""Backup metadata is compared with the snapshot and with the masters' current files."""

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

TAKEN_AT = "2026-11-23T03:00:07Z"
FILES_AT_BACKUP = {"/pki/ca.crt": "aa", "/pki/sa.pub": "bb"}


def backup_metadata(**changes: Any) -> BackupMetadata:
    metadata = describe_backup("prod-1", TAKEN_AT, masters(1, quorum=True)["master-1"], snapshot_facts())
    return metadata.model_copy(update={"shared_files": FILES_AT_BACKUP} | changes)


def scheduled_metadata(**changes: Any) -> ScheduledBackupMetadata:
    metadata = backup_metadata(**changes)
    fingerprint = FileFingerprint(size_bytes=metadata.snapshot.size_bytes, sha256=metadata.snapshot.sha256)
    return ScheduledBackupMetadata(**metadata.model_dump(exclude={"snapshot", "packed"}), snapshot=fingerprint)


def with_files(**files: Mapping[str, str]) -> dict[str, HostFacts]:
    """Return the masters with these file hashes (`master_1` is master-1); the other masters are unchanged."""
    by_master = {name.replace("_", "-"): dict(hashes) for name, hashes in files.items()}
    return {
        name: altered(host_facts, trust=Trust(files=by_master.get(name, FILES_AT_BACKUP)))
        for name, host_facts in masters().items()
    }


def findings(
    metadata: BackupMetadata | ScheduledBackupMetadata, facts: Mapping[str, HostFacts] | None = None
) -> list[Finding]:
    return list(
        check_changes_since_backup(metadata, snapshot_facts(), inventory(), with_files() if facts is None else facts)
    )


@pytest.mark.parametrize("metadata", [backup_metadata(), scheduled_metadata()], ids=["backup", "scheduled"])
def test_unchanged_cluster_has_no_findings_and_metadata_round_trips(
    metadata: BackupMetadata | ScheduledBackupMetadata,
) -> None:
    assert findings(metadata) == []
    assert read_backup_metadata(format_metadata(metadata).encode()) == metadata


@pytest.mark.parametrize("make_metadata", [backup_metadata, scheduled_metadata])
def test_changed_file_is_reported_for_its_master(make_metadata: Any) -> None:
    facts = with_files(master_2=FILES_AT_BACKUP | {"/pki/sa.pub": "cc"})
    (finding,) = findings(make_metadata(), facts)
    assert (finding.name, finding.severity, finding.host) == ("changed-since", Severity.WARN, "master-2")
    assert finding.what == f"files differ from when the backup was taken ({TAKEN_AT}, on master-1): /pki/sa.pub"


def test_moved_or_added_file_is_not_a_change() -> None:
    assert (
        findings(
            backup_metadata(), with_files(master_1={"/new/ca.crt": "aa", "/pki/sa.pub": "bb", "/pki/sa-2.pub": "cc"})
        )
        == []
    )


def test_unknown_file_hashes_give_no_findings() -> None:
    assert findings(backup_metadata(), with_files(master_1={}, master_2={}, master_3={})) == []
    assert findings(backup_metadata(), {}) == []
    assert findings(backup_metadata(shared_files={}), with_files(master_1={"/pki/sa.pub": "cc"})) == []


def test_metadata_of_another_snapshot_is_ignored_with_a_warning() -> None:
    other = scheduled_metadata(cluster="prod-2").model_copy(
        update={"snapshot": FileFingerprint(size_bytes=1, sha256="dd")}
    )
    (finding,) = findings(other, with_files(master_1={"/pki/ca.crt": "cc"}))
    assert (finding.name, finding.severity, finding.host) == ("other-facts", Severity.WARN, "")


def test_backup_of_another_cluster_needs_an_override() -> None:
    (finding,) = findings(backup_metadata(cluster="prod-2"))
    assert (finding.name, finding.severity, finding.can_override) == ("other-cluster", Severity.BLOCK, True)
    assert "prod-2" in finding.what


@pytest.mark.parametrize(("path", "expected"), [("/a/b.db", "/a/b.json"), ("b.db", "b.json"), ("/a/b", ""), ("", "")])
def test_metadata_path_is_derived_from_snapshot_path(path: str, expected: str) -> None:
    assert metadata_path_for(path) == expected


@pytest.mark.parametrize("text", [b"", b"{}", b"[1]", b"\xff", format_metadata(backup_metadata())[:-3].encode()])
def test_invalid_metadata_is_rejected(text: bytes) -> None:
    with pytest.raises(FormatError):
        read_backup_metadata(text)


def test_metadata_has_format_1_without_secret_keys() -> None:
    """That key was always optional. Older releases share the store, and would refuse a new number."""
    written = format_metadata(backup_metadata())
    assert '"format":1,' in written
    assert "secret_keys" not in written
