"""Render and run the scheduled backup script."""

from __future__ import annotations

import os
import shlex
import subprocess
from collections.abc import Mapping
from pathlib import Path

from orchestrator.adapters.templates import read_templates
from orchestrator.core.backups.catalog import ScheduledBackupMetadata, read_backup_metadata
from orchestrator.core.backups.schedules import ScheduleSettings, render_schedule_files
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.declared import Paths
from orchestrator.distros import KUBLR
from tests.integration.templates.host import FakeHost
from tests.support import builders


def script(
    host: FakeHost,
    snapshot: Path,
    all_facts: Mapping[str, HostFacts] | None = None,
    keep: int | None = None,
    keep_days: int | None = None,
    encrypt_to: tuple[str, ...] = (),
    verify_s: int = 0,
) -> Path:
    """Write the first master's script and units, and return the script. A stub agent copies ``snapshot``."""
    host.program("kublr", f'cp {shlex.quote(str(snapshot))} "$4"')
    cluster = builders.inventory()
    paths = Paths(state=str(host.state), kublr=f"{host.programs}/kublr")
    cluster = cluster.model_copy(
        update={"hosts": tuple(entry.model_copy(update={"paths": paths}) for entry in cluster.hosts)}
    )
    settings = ScheduleSettings(
        3600, 1, str(host.root / "backups"), keep, keep_days, encrypt_to=encrypt_to, verify_s=verify_s
    )
    texts = render_schedule_files(
        cluster, all_facts or builders.masters(), KUBLR, builders.scripts(), read_templates(), settings
    )["master-1"]
    for name, text in texts.items():
        kind = "verify" if "verify-" in name else "backup"
        (host.root / f"{kind}{Path(name).suffix}").write_text(text)
    return host.root / "backup.sh"


def run(host: FakeHost, path: Path) -> int:
    environment = os.environ | {"PATH": f"{host.programs}:{os.environ['PATH']}"}
    return subprocess.run(
        (*host.shell, str(path)), capture_output=True, check=False, timeout=60, env=environment
    ).returncode


def backups(host: FakeHost) -> list[str]:
    return sorted(path.name for path in (host.root / "backups").glob("*.db"))


def read_status(host: FakeHost, name: str) -> str:
    path = host.root / "backups" / name
    return path.read_text() if path.exists() else ""


def read_metadata(host: FakeHost) -> ScheduledBackupMetadata:
    """Return the metadata of the only backup."""
    (path,) = (host.root / "backups").glob("*.json")
    assert path.with_suffix(".db").exists()
    assert path.stat().st_mode & 0o777 == 0o600
    metadata = read_backup_metadata(path.read_bytes())
    assert isinstance(metadata, ScheduledBackupMetadata)
    return metadata
