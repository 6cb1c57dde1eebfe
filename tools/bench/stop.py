"""`make bench-stop`: how long three real members without clients take to exit, by order and by signal.

Each round starts a cluster on loopback with etcd's default timeouts, writes a key, and stops the members. It then
restarts them on their data, as `abort` would, and reads the key.

A leader that is asked to stop transfers leadership to a connected member. If that member is stopping too, the leader
may wait 5 s plus two election timeouts, so a restore stops the leader last. SIGKILL would save another second, but
`abort` needs the old data, and etcd closes its files only after SIGTERM.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median

from tests.support import snapshots
from tests.support.snapshots import Member, Tools
from tools.bench.machine import describe_machine, load_average

ROUNDS = int(os.environ.get("ROUNDS", "5"))
VERSIONS = ("3.5.16", "3.6.16")
DEFAULTS = ("--heartbeat-interval=100", "--election-timeout=1000", "--unsafe-no-fsync=false")
KEY = "/registry/last"

Processes = Sequence[subprocess.Popen[bytes]]
"""The members of one cluster, the leader last."""


def stop_processes(processes: Processes, signal_number: signal.Signals = signal.SIGTERM) -> None:
    for process in processes:
        process.send_signal(signal_number)
    for process in processes:
        process.wait()


def leader_last(processes: Processes) -> None:
    stop_processes(processes[:-1])
    stop_processes(processes[-1:])


def lose_quorum(processes: Processes) -> None:
    stop_processes(processes[1:], signal.SIGKILL)
    time.sleep(3)  # until the survivor has noticed


StopMethod = Callable[[Processes], None]
LEADER_LAST, AT_ONCE = "SIGTERM, the leader last", "SIGTERM to all at once"
METHODS: dict[str, tuple[StopMethod | None, StopMethod]] = {
    LEADER_LAST: (None, leader_last),
    AT_ONCE: (None, stop_processes),
    "SIGKILL to all at once": (None, lambda processes: stop_processes(processes, signal.SIGKILL)),
    "no quorum: SIGTERM": (lose_quorum, stop_processes),
    "no quorum: SIGKILL": (lose_quorum, lambda processes: stop_processes(processes, signal.SIGKILL)),
}
"""For each method: the preparation before the clock starts, and the function that stops the members."""


@contextmanager
def serving(cluster: tuple[Member, ...], directory: Path, tools: Tools) -> Iterator[Processes]:
    with ExitStack() as stack:
        started = {
            member: snapshots.start(member, directory / member.name, *DEFAULTS, cluster=cluster, tools=tools)
            for member in cluster
        }
        stack.callback(stop_processes, list(started.values()), signal.SIGKILL)
        for member in cluster:
            snapshots.call(member, "kv/range", {"key": snapshots.base64_of(KEY.encode())})  # waits for a leader
        yield [started[member] for member in sorted(cluster, key=_is_leader)]


def _is_leader(member: Member) -> bool:
    status = snapshots.call(member, "maintenance/status", {})
    return bool(status["leader"] == status["header"]["member_id"])


def time_stop(tools: Tools, prepare: StopMethod | None, method: StopMethod) -> float:
    """Time one round. Raises AssertionError if the written key is missing after the restart."""
    cluster = snapshots.members("a", "b", "c")
    with tempfile.TemporaryDirectory() as directory:
        with serving(cluster, Path(directory), tools) as processes:
            snapshots.put(cluster[0], KEY, b"written")
            if prepare:
                prepare(processes)
            started_s = time.monotonic()
            method(processes)
            seconds = time.monotonic() - started_s
        with serving(cluster, Path(directory), tools):
            for member in cluster:
                assert snapshots.call(member, "kv/range", {"key": snapshots.base64_of(KEY.encode())}).get("kvs")
    return seconds


def main() -> int:
    rows, ratios = ["| etcd | how | median | longest |", "| --- | --- | --: | --: |"], []
    load_before = load_average()
    for version in VERSIONS:
        tools = snapshots.tools_of(version)
        rounds = [{name: time_stop(tools, *method) for name, method in METHODS.items()} for _ in range(ROUNDS)]
        times = {name: [round_times[name] for round_times in rounds] for name in METHODS}
        rows += [
            f"| {version} | {name} | {median(samples):.2f} | {max(samples):.2f} |" for name, samples in times.items()
        ]
        ratios.append(f"ratio leader-last-vs-at-once-{version}: {sum(times[LEADER_LAST]) / sum(times[AT_ONCE]):.2f}")
    print(describe_machine(load_before), f"seconds until the last member has exited, in {ROUNDS} rounds", sep="\n")
    print("", *rows, "", *ratios, sep="\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
