"""The stand-in cloud: a directory that every host mounts at /cloud, and that the stand-in driver edits.

    disks/DISK/files/             the disk's file system
    disks/DISK/device, image      a raw disk's loop device, and the file behind it
    machines/HOST/slots/SLOT      a link that names the attached disk
    machines/HOST/mounts/ID       a link that names a mounted disk
    machines/HOST/previous/DISK   the slot that the disk last had
    events                        the log of the driver's calls

Times are seconds since this machine booted.
"""

import os
import shutil
import stat
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from harness.commands import run

_RAW_BYTES = 4 * 2**20
"""The size that `host/writer.sh` expects."""


class Write(NamedTuple):
    at_s: float
    app: str
    host: str
    pod_uid: str


class Event(NamedTuple):
    at_s: float
    kind: str
    disk: str
    host: str


class Attachment(NamedTuple):
    disk: str
    host: str
    slot: str


@dataclass(frozen=True, slots=True)
class Cloud:
    folder: Path

    def reset(self, hosts: Iterable[str]) -> None:
        """Start without disks, attachments or events."""
        self._release_loop_devices()
        for part in ("disks", "machines"):
            shutil.rmtree(self.folder / part, ignore_errors=True)
        for host in hosts:
            for part in ("slots", "mounts", "previous"):
                (self.folder / "machines" / host / part).mkdir(parents=True)
        (self.folder / "events").write_text("")

    def remove(self) -> None:
        self._release_loop_devices()
        shutil.rmtree(self.folder, ignore_errors=True)

    def _release_loop_devices(self) -> None:
        """Loop devices belong to this machine's kernel, so even those that a kubelet created outlive their host."""
        for backing in (*self.folder.glob("disks/*/device"), *self.folder.glob("disks/*/image")):
            for device in run(["losetup", "--noheadings", "--output=NAME", "--associated", str(backing)]).split():
                run(["losetup", "--detach", device])

    def create_disk(self, disk: str, *, is_raw: bool) -> None:
        folder = self.folder / "disks" / disk
        (folder / "files").mkdir(parents=True)
        (folder / "files" / "log").touch()
        if is_raw:
            (folder / "image").write_bytes(bytes(_RAW_BYTES))
            device = Path(run(["losetup", "--find", "--show", str(folder / "image")]).strip())
            os.mknod(folder / "device", stat.S_IFBLK | 0o600, device.stat().st_rdev)

    def forget_mounts(self, host: str) -> None:
        """Record that the host has lost power. Its disks stay attached."""
        for link in self.folder.glob(f"machines/{host}/mounts/*"):
            link.unlink()

    def has_mounts(self) -> bool:
        return any(self.folder.glob("machines/*/mounts/*"))

    def attachments(self) -> set[Attachment]:
        found = set()
        for link in self.folder.glob("machines/*/slots/*"):
            with suppress(FileNotFoundError):  # it has just been detached
                found.add(Attachment(link.readlink().name, link.parents[1].name, link.name))
        return found

    def events(self) -> list[Event]:
        rows = _rows((self.folder / "events").read_bytes())
        return [Event(float(at), *fields) for at, *fields in rows]

    def writes(self, disk: str) -> list[Write]:
        """Return what is on the disk, oldest first."""
        folder = self.folder / "disks" / disk
        rows = _rows((folder / "files" / "log").read_bytes())
        if (folder / "device").exists():
            rows += _rows((folder / "device").read_bytes().translate(None, b"\0"))
        return sorted(Write(float(at), *fields) for at, *fields in rows)


def _rows(content: bytes) -> list[list[str]]:
    *complete, _unfinished = content.decode().split("\n")
    return [line.split() for line in complete]
