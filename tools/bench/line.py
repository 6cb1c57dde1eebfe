"""`make bench-line`: what a slow link costs a restore, in seconds and in round trips.

The demo's cluster is restored through proxies that delay every byte. Of the rounds on each link, the one with the
median outage is printed.

A round trip is a request to one or more hosts and the last response. Sequential round trips are counted twice on the
slowest link: inside the program by `traced.py`, and from the proxies' log. The proxies see no contents, and count every
script that is sent a round trip or more after the previous one. Opening the connections takes six more round trips.
The whole run ends with phase release: what is read for the report does not count.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import sys
import tempfile
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from tools.bench.machine import describe_machine, load
from tools.bench.slow_line import SlowLine, questions
from tools.bench.traced import AFTER, BEFORE, round_trips, seconds, spans
from tools.demo.cluster import NAME, Cluster, hosts
from tools.demo.host.init import adopt_orphans, end_descendants
from tools.demo.hosts import Folders
from tools.demo.story import Story

LINES = ((0, 0.0), (150, 0.0), (150, 0.02), (600, 0.0))
"""Round trips in milliseconds, and the share of segments that are lost."""
PORT = 2223
KEYS = 2000
ROUNDS = int(os.environ.get("ROUNDS", "3"))
OUTAGE = ("stop", "down", "keep", "commit", "start", "api")


@dataclass(frozen=True, slots=True)
class Round:
    """One restore: its own figures, and seconds and round trips by part. ``seen`` are those in the proxies' log."""

    outage_s: float
    total_s: float
    seconds: Mapping[str, float]
    trips: Counter[str]
    seen: Mapping[str, int]


Results = Mapping[tuple[int, float], Round]
"""The median round of each entry of LINES."""


async def restore(story: Story, round_trip_ms: int, loss: float) -> Round:
    """Restore the cluster over such a line."""
    cluster = story.cluster
    inventory = cluster.inventory.with_name(f"line-{round_trip_ms}.yml")
    inventory.write_text(cluster.inventory.read_text().replace(f"port: {Folders.ssh_port}", f"port: {PORT}"))
    argv = [sys.executable, "-m", "tools.bench.traced", str(log_of(story)), "restore"]
    argv += ["-i", str(inventory), "--snapshot", str(story.snapshot)]
    argv += ["--confirm", NAME, "--override", "quorum-healthy", "--json"]
    sent: list[tuple[float, int]] = []
    async with contextlib.AsyncExitStack() as lines:
        for host in cluster.site.hosts:
            line = SlowLine(host.address, PORT, (host.address, Folders.ssh_port), round_trip_ms / 1000, loss, sent)
            await lines.enter_async_context(line.open())
        process = await asyncio.create_subprocess_exec(*argv, env=story.environment(), stdout=asyncio.subprocess.PIPE)
        printed, _ = await process.communicate()
    if process.returncode:
        raise SystemExit(f"the restore at {round_trip_ms} ms ended with {process.returncode}")
    result, log = json.loads(printed), log_of(story)
    trips = round_trips(log, round_trip_ms / 1000) if round_trip_ms else Counter()
    seen = {part: questions(sent, *span, round_trip_ms / 1000) for part, span in spans(log).items()}
    return Round(result["outage_s"], result["total_s"], seconds(log), trips, seen)


def log_of(story: Story) -> Path:
    return story.cluster.laptop / "calls.jsonl"


async def measure(folder: Path) -> None:
    cluster = Cluster(Folders(folder, hosts(Folders.subnet)))
    story, load_before = Story(cluster, KEYS), load()
    try:
        await story.bring_up()
        known = cluster.ssh / "known_hosts"
        known.write_text(known.read_text() + known.read_text().replace(f"]:{Folders.ssh_port}", f"]:{PORT}"))
        await story.write_and_back_up()
        rounds = [{line: await restore(story, *line) for line in LINES} for _ in range(ROUNDS)]
    finally:
        await cluster.switch_off()
    results = {line: sorted((it[line] for it in rounds), key=lambda it: it.outage_s)[ROUNDS // 2] for line in LINES}
    print(f"\n{describe_machine(load_before)}", times_table(results), parts_table(results), ratios(results), sep="\n\n")


def times_table(results: Results) -> str:
    """Return one row per link."""
    rows = ["| round trip | lost | outage | whole run |", "| --: | --: | --: | --: |"]
    for (ms, loss), result in results.items():
        rows.append(f"| {ms} ms | {loss:.0%} | {result.outage_s:.1f} s | {result.total_s:.1f} s |")
    return "\n".join(rows)


def parts_table(results: Results) -> str:
    """Return the round trips and the seconds of each part of the run, then the sums of the round trips."""
    trips, seen = results[LINES[-1]].trips, results[LINES[-1]].seen
    links = " | ".join(f"{ms} ms{', lossy' if loss else ''}" for ms, loss in results)
    rows = [f"| part | round trips | by the proxies | {links} |", "| --- |" + " --: |" * (2 + len(results))]
    for part in reversed(trips):
        times = " | ".join(f"{result.seconds.get(part, 0):.1f} s" for result in results.values())
        rows.append(f"| {part} | {trips[part]} | {seen[part]} | {times} |")
    return "\n".join([*rows, "", f"sequential round trips: {_sums(trips)}", f"by the proxies: {_sums(seen)}"])


def _sums(trips: Mapping[str, int]) -> str:
    in_outage = sum(trips[phase] for phase in OUTAGE) - 1  # phase stop begins with the hold, which precedes the outage
    in_run = sum(number for part, number in trips.items() if part not in (BEFORE, AFTER))
    return f"{in_outage} in the outage, {in_run} in the whole run"


def ratios(results: Results) -> str:
    """Compare the outages, one line each."""
    direct_s, slow_s, lossy_s, slowest_s = (results[line].outage_s for line in LINES)
    return (
        f"ratio outage-at-150ms-vs-direct: {slow_s / direct_s:.2f}\n"
        f"ratio outage-at-600ms-vs-direct: {slowest_s / direct_s:.2f}\n"
        f"ratio outage-with-loss-vs-without: {lossy_s / slow_s:.2f}"
    )


def main() -> int:
    adopt_orphans()
    try:
        with tempfile.TemporaryDirectory(prefix="orchestrator-line-") as folder:
            asyncio.run(measure(Path(folder)))
    finally:
        end_descendants()
    return 0


if __name__ == "__main__":
    sys.exit(main())
