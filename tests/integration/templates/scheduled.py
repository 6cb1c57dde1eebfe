"""Render and run the scheduled backup script."""

import json
import os
import shlex
import subprocess
import sys
import time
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

AGE = f"""exec {shlex.quote(sys.executable)} -c '
import sys, pyrage
keys = [pyrage.x25519.Recipient.from_str(word) for word in sys.argv[1:] if word != "-r"]
pyrage.encrypt_io(sys.stdin.buffer, sys.stdout.buffer, keys)
' "$@"
"""
REJECTED = "exit 35"
"""A curl whose TLS handshake fails. If nothing listened, a failed backup would wait for etcd."""


def script(
    host: FakeHost,
    snapshot: Path,
    all_facts: Mapping[str, HostFacts] | None = None,
    keep: int | None = None,
    keep_days: int | None = None,
    encrypt_to: tuple[str, ...] = (),
    verify_s: int = 0,
    wal: bool = False,
) -> Path:
    """Write the first master's script and units, and return the script. A stub agent copies ``snapshot``."""
    host.program("kublr", f'cp {shlex.quote(str(snapshot))} "$4"')
    if all_facts is None and not (host.programs / "curl").exists():
        host.program("curl", REJECTED)  # The sample facts name ports that no test owns.
    cluster = builders.inventory()
    paths = Paths(state=str(host.state), kublr=f"{host.programs}/kublr")
    cluster = cluster.model_copy(
        update={"hosts": tuple(entry.model_copy(update={"paths": paths}) for entry in cluster.hosts)}
    )
    settings = ScheduleSettings(
        3600, 1, str(host.root / "backups"), keep, keep_days, encrypt_to=encrypt_to, verify_s=verify_s, wal=wal
    )
    texts = render_schedule_files(
        cluster, all_facts or builders.masters(), KUBLR, builders.scripts(), read_templates(), settings
    )["master-1"]
    for name, text in texts.items():
        kind = next((job for job in ("verify", "wal") if f"{job}-" in Path(name).name), "backup")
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
    path = host.root / "backups" / f"{name}.prod-1.master-1"
    return path.read_text() if path.exists() else ""


def read_metadata(host: FakeHost) -> ScheduledBackupMetadata:
    """Return the metadata of the only backup."""
    (path,) = (host.root / "backups").glob("*.json")
    assert path.with_suffix(".db").exists()
    assert path.stat().st_mode & 0o777 == 0o600
    metadata = read_backup_metadata(path.read_bytes())
    assert isinstance(metadata, ScheduledBackupMetadata)
    return metadata


def write_backup(
    folder: Path, taken_s: float, uid: str = "", keys: str = "", ending: str = "", base: tuple[str, str] | None = None
) -> Path:
    """Write a stand-in for a scheduled backup, with valid metadata. Each hex digit of ``keys`` is a shared file."""
    folder.mkdir(exist_ok=True)
    name = time.strftime("prod-1-%Y%m%dt%H%M%Sz", time.gmtime(taken_s))
    metadata = {
        "format": 1,
        "cluster": "prod-1",
        "host": "master-1",
        "member": "etcd0",
        **({"wal_series": base[0], "wal_segment": base[1]} if base else {}),
        "taken_at_utc": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(taken_s)),
        "etcd_version": "",
        "cluster_id": "",
        "kube_system_uid": uid,
        "snapshot": {"size_bytes": 1, "sha256": "0" * 64},
        "packed": {"size_bytes": 1 + len(ending), "sha256": "1" * 64, "ending": ending} if ending else None,
        "shared_files": {f'/pki/"{key}" }}.crt': key * 64 for key in keys},
        "encryption_keys": [],
        "has_quorum": True,
    }
    (folder / f"{name}.json").write_text(json.dumps(metadata, separators=(", ", ":")))
    path = folder / f"{name}.db{ending}"
    path.write_text(f"x{ending}")
    return path
