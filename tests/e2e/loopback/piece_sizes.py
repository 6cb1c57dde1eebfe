"""`make bench-pieces`: the size and the cost of the pieces that one master archives from an idle control plane."""

import gzip
import os
import resource
import subprocess
import tempfile
import time
from pathlib import Path

from harness import programs, snapshots
from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import ControlPlane
from orchestrator.core.backups.wal_archive import ARCHIVE_PERIOD_S
from tests.integration.templates.archiving_master import Master
from tests.integration.templates.host import FakeHost
from tests.integration.templates.scheduled import run
from tests.support.age_keys import make_age_key

PERIODS = 3
FILLER_MB = 58


def cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def archive(master: Master, key: Path, title: str) -> None:
    began_s, began_cpu_s = time.monotonic(), cpu_s()
    assert master.archive() == 0
    archiver_cpu_s = cpu_s() - began_cpu_s
    assert run(master.host, master.host.state / "upload-prod-1.sh") == 0
    took_s, uploader_cpu_s = time.monotonic() - began_s, cpu_s() - began_cpu_s - archiver_cpu_s
    piece = master.pieces()[-1]
    plain = gzip.decompress(subprocess.check_output(("age", "-d", "-i", key, piece)))
    print(
        f"{title}: {len(plain):,} bytes stored as {piece.stat().st_size:,}; CPU {archiver_cpu_s:.2f} s to archive "
        f"and {uploader_cpu_s:.2f} s to upload; in the copy after {took_s:.1f} s",
        flush=True,
    )


def main() -> None:
    programs.provide("age")
    os.environ["PATH"] = programs.search_path()
    with tempfile.TemporaryDirectory() as directory:
        root = Path(directory)
        host = FakeHost(root, ("sh",)).prepare()
        host.member.parent.symlink_to(root / "etcd")
        key, recipient = make_age_key(root / "key.txt")
        with ControlPlane(root, build_kubernetes(Versions())) as plane:
            member = snapshots.Member("m1", plane.etcd_port, 0)
            master = Master(host, host.member / "wal", client_url=member.client_url)
            master.install(recipient, upload='install -D "$FILE" "../copy/$NAME"')
            archive(master, key, "the first piece")
            for period in range(1, PERIODS + 1):
                time.sleep(ARCHIVE_PERIOD_S)
                archive(master, key, f"period {period}")
            for _ in range(FILLER_MB):
                snapshots.delete(member, "x" * 1_000_000)
            assert master.archive() == 0
            archive(master, key, "in a nearly full segment")


if __name__ == "__main__":
    main()
