"""A fake master on which a schedule with `--wal` is installed."""

import os
import time
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.stores.directory import list_local_backups
from orchestrator.adapters.templates import read_templates
from orchestrator.core.backups.archiver import WalStatus, evaluate_archive
from orchestrator.core.backups.schedule_status import read_schedule
from orchestrator.core.backups.schedules import ScheduleSettings, render_schedule_files
from orchestrator.core.inventory.declared import Paths
from orchestrator.distros import KUBLR
from tests.integration.templates.host import FakeHost
from tests.integration.templates.scheduled import REJECTED, run, write_backup
from tests.support import builders

GIB_IN_KIB = 1 << 20


def name(number: int) -> str:
    return f"{number:016x}-{number * 100:016x}.wal"


def disk(total_gib: int, free_kib: int) -> str:
    return f'df() {{ echo "/dev/a {total_gib * GIB_IN_KIB} 1 {free_kib} 50% /"; }}'


@dataclass
class Master:
    """A master with a schedule that archives the WAL."""

    host: FakeHost
    wal: Path
    name: str = "master-1"
    client_url: str = ""
    """That of a real etcd, whose cluster then has two masters with a schedule."""

    @property
    def folder(self) -> Path:
        return self.host.root / "backups"

    def install(self, *encrypt_to: str, upload: str = "") -> Master:
        inventory, masters = builders.inventory(), builders.masters()
        paths = Paths(state=str(self.host.state), kublr=f"{self.host.programs}/kublr")
        hosts = tuple(host.model_copy(update={"paths": paths}) for host in inventory.hosts)
        wal_dir = "" if self.wal.parent == self.host.member else str(self.wal)
        config = replace(masters[self.name].member.config, member_path=str(self.host.member), wal_dir=wal_dir)
        if self.client_url:
            config = replace(config, client_url=self.client_url, peer_url=self.client_url, http_url="")
        else:
            self.host.program("curl", REJECTED)
        masters[self.name] = builders.altered(masters[self.name], config=config)
        count = 2 if self.client_url else 1
        settings = ScheduleSettings(3600, count, str(self.folder), encrypt_to=encrypt_to, wal=True, upload=upload)
        inventory = inventory.model_copy(update={"hosts": hosts})
        files = render_schedule_files(inventory, masters, KUBLR, builders.scripts(), read_templates(), settings)
        for path, text in files[self.name].items():
            if path.endswith((".sh", ".json")):
                Path(path).write_text(text)
        self.host.program("systemctl", '[ "$1" = is-active ]')
        (self.host.member / "snap").mkdir(parents=True, exist_ok=True)
        return self

    def write(self, *numbers: int, history: str = "a", age_s: int = 0) -> None:
        """Write segments. Their first bytes are equal in all histories, as after two restores of one snapshot."""
        self.wal.mkdir(parents=True, exist_ok=True)
        for number in numbers:
            (self.wal / name(number)).write_text(f"{number:64}secret of {history}")
            os.utime(self.wal / name(number), (time.time() - age_s,) * 2)

    def purge(self, *numbers: int) -> None:
        for number in numbers:
            (self.wal / name(number)).unlink()

    def archive(self, functions: str = "") -> int:
        """Run the archiver. Shell functions replace programs, because busybox ignores PATH for its own."""
        script = self.host.root / "archiver.sh"
        installed = (self.host.state / "wal-prod-1.sh").read_text()
        script.write_text(f"{disk(100, 50 * GIB_IN_KIB)}\n{functions}\n{installed}")
        return run(self.host, script)

    def series(self) -> list[Path]:
        return sorted((self.folder / "wal").glob("[0-9]*"))

    def pieces(self) -> list[Path]:
        return sorted(self.folder.glob("wal/pieces/*/*/*"))

    def piece_names(self) -> list[str]:
        return [str(path.relative_to(self.folder)) for path in self.pieces()]

    def numbers(self) -> list[list[int]]:
        return [sorted(int(path.name[:16], 16) for path in series.glob("0*.wal.gz*")) for series in self.series()]

    def add_backup(self, number: int | None, age_s: int = 0, uid: str = "ours") -> Path:
        """Write a backup that began in this segment of the newest series, or one without a record."""
        base = None if number is None else (self.series()[-1].name, name(number))
        return write_backup(self.folder, time.time() - age_s, uid, base=base)

    def status(self) -> WalStatus:
        files = [self.host.state / f"{kind}-prod-1.sh" for kind in ("backup", "wal")]
        archiver = read_schedule("master-1", self.host.look("observe/timer.sh", files=files).stdout).archiver
        return evaluate_archive(archiver, "master-1", {"master-1": list_local_backups(self.folder, "prod-1")}, {})
