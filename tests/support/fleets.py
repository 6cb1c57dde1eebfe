"""A fleet that exists only as files: inventories, one backup per cluster, and the fleet file."""

import hashlib
import os
from collections.abc import Iterable
from pathlib import Path

from orchestrator.core.backups.catalog import (
    FileFingerprint,
    ScheduledBackupMetadata,
    format_metadata,
    make_backup_name,
)

TAKEN_AT_UTC = "2026-11-22T03:10:07Z"
_INVENTORY = """\
format: 1
cluster: {name}
distribution: systemd
policies: {{volumes: none}}
masters:
  hosts:
    master-1: {{address: 127.0.0.1, port: 1}}
"""
_FLEET = """\
format: 1
clusters:
  - inventories: [clusters/]
    backups: backups
    labels: {stage: test}
"""


def make_fleet(directory: Path, names: Iterable[str], snapshot: Path) -> Path:
    """Write a fleet whose clusters all have the same backup; return its file."""
    for name in ("clusters", "backups"):
        (directory / name).mkdir(parents=True)
    (directory / "fleet.yml").write_text(_FLEET)
    with snapshot.open("rb") as file:
        sha256 = hashlib.file_digest(file, "sha256").hexdigest()
    for name in names:
        (directory / "clusters" / f"{name}.yml").write_text(_INVENTORY.format(name=name))
        backup = backup_of(directory, name)
        os.link(snapshot, backup)
        facts = ScheduledBackupMetadata(
            cluster=name,
            taken_at_utc=TAKEN_AT_UTC,
            host="master-1",
            member="etcd0",
            etcd_version="3.5.1",
            cluster_id="cdf818194e3a8c32",
            shared_files={},
            encryption_keys=(),
            snapshot=FileFingerprint(size_bytes=snapshot.stat().st_size, sha256=sha256),
        )
        backup.with_suffix(".json").write_text(format_metadata(facts))
    return directory / "fleet.yml"


def backup_of(directory: Path, name: str) -> Path:
    """Return the path of the named cluster's backup."""
    return directory / "backups" / f"{make_backup_name(name, TAKEN_AT_UTC)}.db"
