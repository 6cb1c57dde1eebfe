"""Renders and runs the script of a scheduled backup."""

from __future__ import annotations

import os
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
    views: Mapping[str, HostFacts] | None = None,
    keep: int | None = None,
    keep_days: int | None = None,
    encrypt_to: tuple[str, ...] = (),
    verify_s: int = 0,
) -> Path:
    """The script as it is on the first master, with its units beside it; the agent there copies the snapshot."""
    host.program("kublr", f'cp {snapshot} "$4"')
    cluster = builders.inventory()
    paths = Paths(state=str(host.state), kublr=f"{host.programs}/kublr")
    cluster = cluster.model_copy(
        update={"hosts": tuple(it.model_copy(update={"paths": paths}) for it in cluster.hosts)}
    )
    terms = ScheduleSettings(
        3600, 1, str(host.root / "backups"), keep, keep_days, encrypt_to=encrypt_to, verify_s=verify_s
    )
    texts = render_schedule_files(
        cluster, views or builders.masters(), KUBLR, builders.scripts(), read_templates(), terms
    )["master-1"]
    for name, text in texts.items():
        kind = "verify" if "verify-" in name else "backup"
        (host.root / f"{kind}{Path(name).suffix}").write_text(text)
    return host.root / "backup.sh"


def run(host: FakeHost, path: Path) -> int:
    own = os.environ | {"PATH": f"{host.programs}:{os.environ['PATH']}"}
    return subprocess.run((*host.shell, str(path)), capture_output=True, check=False, timeout=60, env=own).returncode


def backups(host: FakeHost) -> list[str]:
    return sorted(path.name for path in (host.root / "backups").glob("*.db"))


def told(host: FakeHost, name: str) -> str:
    path = host.root / "backups" / name
    return path.read_text() if path.exists() else ""


def beside(host: FakeHost) -> ScheduledBackupMetadata:
    """Return the facts of the only backup."""
    (path,) = (host.root / "backups").glob("*.json")
    assert path.with_suffix(".db").exists()
    assert path.stat().st_mode & 0o777 == 0o600
    found = read_backup_metadata(path.read_bytes())
    assert isinstance(found, ScheduledBackupMetadata)
    return found
