"""`make bench-packed`: the cost of a compressed backup and of a salvage, for a 400 MB snapshot.

The product decompresses a source once, into a private file; the baselines are `gunzip` and `zstd -d`. A salvage runs
the product's script on the data of a stopped member: it copies the data, replays the WAL and hashes the result. Its
baseline is `etcdctl snapshot save` on the same member while it is running. All variants write to the same disk. The
results are median wall-clock times.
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

from orchestrator.adapters.stores.codec import unpack
from tests.integration.templates.host import SHELLS, FakeHost
from tests.integration.templates.salvage import MEMBER, salvage
from tests.support import snapshots
from tests.support.snapshots import Tools, make_snapshot
from tools.bench.cluster import KEYS, SNAPSHOTS, VALUE_BYTES
from tools.bench.machine import describe_machine, load_average

ROUNDS = int(os.environ.get("ROUNDS", "5"))
COMPRESSORS = {"gzip": ("gzip", "-1", "-c"), "zstd": ("zstd", "-q", "-c")}
SAVE, SALVAGE = "etcdctl snapshot save", "salvage"


def main() -> int:
    snapshot, before = make_snapshot(SNAPSHOTS, keys=KEYS, value_bytes=VALUE_BYTES), load_average()
    with tempfile.TemporaryDirectory(dir=SNAPSHOTS) as directory:
        times = _time_decompression(snapshot, Path(directory)) | _time_salvage(snapshot, Path(directory))
    print(describe_machine(before))
    print(f"snapshot: {snapshot.stat().st_size:,} bytes, {KEYS:,} keys; medians of {ROUNDS} rounds")
    print("\n| what | time |\n| --- | --: |")
    for name, took_s in times.items():
        print(f"| {name} | {took_s:.1f} s |")
    print()
    for ours, baseline in (*((f"orchestrator, {name}", f"{name} -d") for name in COMPRESSORS), (SALVAGE, SAVE)):
        print(f"ratio {ours} / {baseline}: {times[ours] / times[baseline]:.2f}")
    return 0


def _time_decompression(snapshot: Path, directory: Path) -> dict[str, float]:
    variants: dict[str, Callable[[], object]] = {}
    part = directory / "part"
    for name, argv in COMPRESSORS.items():
        compressed = directory / f"packed.{name}"
        _run([*argv, str(snapshot)], compressed)
        variants[f"{name} -d"] = partial(_run, [name, "-dc", str(compressed)], part)
        variants[f"orchestrator, {name}"] = partial(unpack, compressed, part, compressed.name)
    return _medians(variants)


def _run(argv: list[str], target: Path) -> None:
    with target.open("wb") as file:
        subprocess.run(argv, stdout=file, check=True)


def _time_salvage(snapshot: Path, directory: Path) -> dict[str, float]:
    host = FakeHost(directory / "host", SHELLS["dash"]).prepare()
    (member,) = snapshots.members(MEMBER)
    snapshots.restore(snapshot, member, host.member.parent, "bench")
    saved = directory / "saved.db"
    times: dict[str, list[float]] = {SAVE: [], SALVAGE: []}
    for _ in range(ROUNDS):
        with snapshots.running(member, host.member.parent):
            times[SAVE].append(_duration_s(lambda: snapshots.save(member, saved)))
        times[SALVAGE].append(_duration_s(lambda: salvage(host, Tools()).check_returncode()))
        saved.unlink()
        shutil.rmtree(host.folder)
        host.prepare()
    return {name: statistics.median(samples) for name, samples in times.items()}


def _medians(variants: dict[str, Callable[[], object]]) -> dict[str, float]:
    times = [{name: _duration_s(run) for name, run in variants.items()} for _ in range(ROUNDS)]
    return {name: statistics.median(round_times[name] for round_times in times) for name in variants}


def _duration_s(run: Callable[[], object]) -> float:
    started_s = time.monotonic()
    run()
    return time.monotonic() - started_s


if __name__ == "__main__":
    sys.exit(main())
