"""`make bench-packed`: what a packed backup and a salvage cost, against the plain tools, on a snapshot of 400 MB.

A packed source is unpacked once, into a private file: that is compared with `gunzip` and `zstd -d`. A salvage runs on
the data of a member that is down, with the product's own script: that is compared with `etcdctl snapshot save` of the
same member while it serves. The salvage copies the data, replays the WAL and hashes the result. All write to the same
disk. The figures are medians of the wall clock.
"""

from __future__ import annotations

import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from orchestrator.adapters.stores.packed import unpack
from tests.integration.templates.host import SHELLS, FakeHost
from tests.integration.templates.salvage import MEMBER, salvage
from tests.support import snapshots
from tests.support.snapshots import Tools, make_snapshot
from tools.bench.cluster import KEYS, SNAPSHOTS, VALUE_BYTES
from tools.bench.machine import describe_machine, load

ROUNDS = int(os.environ.get("ROUNDS", "5"))
PACKERS = {"gzip": ("gzip", "-1", "-c"), "zstd": ("zstd", "-q", "-c")}
SAVE, SALVAGE = "etcdctl snapshot save", "salvage"


def main() -> int:
    snapshot, before = make_snapshot(SNAPSHOTS, keys=KEYS, value_bytes=VALUE_BYTES), load()
    with tempfile.TemporaryDirectory(dir=SNAPSHOTS) as folder:
        found = _packed(snapshot, Path(folder)) | _salvaged(snapshot, Path(folder))
    print(describe_machine(before))
    print(f"snapshot: {snapshot.stat().st_size:,} bytes, {KEYS:,} keys; medians of {ROUNDS} rounds")
    print("\n| what | time |\n| --- | --: |")
    for name, took_s in found.items():
        print(f"| {name} | {took_s:.1f} s |")
    print()
    for ours, theirs in (*((f"packed with {name}", f"{name} -d") for name in PACKERS), (SALVAGE, SAVE)):
        print(f"ratio {ours} / {theirs}: {found[ours] / found[theirs]:.2f}")
    return 0


def _packed(snapshot: Path, folder: Path) -> dict[str, float]:
    contenders: dict[str, Callable[[], object]] = {}
    part = folder / "part"
    for name, words in PACKERS.items():
        packed = folder / f"packed.{name}"
        _run([*words, str(snapshot)], packed)
        contenders[f"{name} -d"] = partial(_run, [name, "-dc", str(packed)], part)
        contenders[f"packed with {name}"] = partial(unpack, packed, part, packed.name)
    return _medians(contenders)


def _run(argv: list[str], target: Path) -> None:
    with target.open("wb") as file:
        subprocess.run(argv, stdout=file, check=True)


def _salvaged(snapshot: Path, folder: Path) -> dict[str, float]:
    host = FakeHost(folder / "host", SHELLS["dash"]).prepare()
    (member,) = snapshots.members(MEMBER)
    snapshots.restore(snapshot, member, host.member.parent, "bench")
    saved = folder / "saved.db"
    times: dict[str, list[float]] = {SAVE: [], SALVAGE: []}
    for _ in range(ROUNDS):
        with snapshots.running(member, host.member.parent):
            times[SAVE].append(_took_s(lambda: snapshots.save(member, saved)))
        times[SALVAGE].append(_took_s(lambda: salvage(host, Tools()).check_returncode()))
        saved.unlink()
        shutil.rmtree(host.folder)
        host.prepare()
    return {name: statistics.median(each) for name, each in times.items()}


def _medians(contenders: dict[str, Callable[[], object]]) -> dict[str, float]:
    times = [{name: _took_s(run) for name, run in contenders.items()} for _ in range(ROUNDS)]
    return {name: statistics.median(one[name] for one in times) for name in contenders}


def _took_s(run: Callable[[], object]) -> float:
    began_s = time.monotonic()
    run()
    return time.monotonic() - began_s


if __name__ == "__main__":
    sys.exit(main())
