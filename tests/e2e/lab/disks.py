"""Give a lab host other disks for the duration of a test."""

import contextlib
from collections.abc import Iterator

from harness.lab.hosts import DATA
from harness.lab.lab import SEED, Lab

MOUNT_SMALL_DISK = """mkdir -p -m 700 "$1" /mnt/small
mount -t tmpfs -o "size=$2m,mode=700" "small-$2" /mnt/small
cp -a "$1/." /mnt/small
mount --bind /mnt/small "$1"
umount /mnt/small
rmdir /mnt/small"""


@contextlib.contextmanager
def small_disks(lab: Lab, host: str, sizes_mib: dict[str, int]) -> Iterator[None]:
    """Mount a small separate disk on each directory, keeping the directory's content."""
    stop = ["systemctl", "stop", "kublr", "kublr-kubelet", "docker.socket", "docker"]
    lab.exec(host, stop)
    try:
        for path, mib in sizes_mib.items():
            lab.exec(host, ["sh", "-ec", MOUNT_SMALL_DISK, "mount", path, str(mib)])
        lab.exec(host, ["systemctl", "start", "kublr"])
        lab.wait_healthy()
        yield
    finally:
        lab.exec(host, stop)
        lab.exec(host, ["umount", "-l", *sizes_mib])


@contextlib.contextmanager
def data_behind_symlink(lab: Lab, host: str) -> Iterator[None]:
    """Move a master's data to another volume, and leave a symlink in its place."""
    disk = f"{SEED}/disk"
    move = f"mkdir {disk} && mv {DATA} {disk}/etcd && ln -s {disk}/etcd {DATA}"
    lab.exec(host, ["sh", "-c", f"systemctl stop kublr kublr-kubelet docker && {move} && systemctl start kublr"])
    try:
        lab.wait_healthy()
        yield
        assert lab.exec(host, ["readlink", DATA]) == f"{disk}/etcd\n"
        assert lab.exec(host, ["ls", "-A", disk]) == "etcd\n"
    finally:
        lab.exec(host, ["rm", "-rf", disk])
