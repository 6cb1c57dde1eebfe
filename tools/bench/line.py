"""`make bench-line`: what a slow line costs a restore, in seconds and in round trips; it writes its page.

The demo's cluster is restored through proxies that delay every byte. `traced.py` counts the round trips that follow one
another, and so does the proxies' own log.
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
from datetime import UTC, datetime
from pathlib import Path

from tools.bench.slow_line import SlowLine, questions
from tools.bench.traced import AFTER, BEFORE, round_trips, seconds, spans
from tools.bench.transfer_plot import Bar, Group, plot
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
RED, BLUE = "#e5534b", "#539bf5"
PAGE = Path("docs/evidence/bench-line.md")
_PAGE = """# A restore over a slow line

`make bench-line` wrote this page on {date}. It restores the demo's cluster (three masters, two
workers, {keys:,} keys) through proxies that delay every byte. Load average {load:.1f} on 2 processors.
Of {rounds} rounds on each line, by turns, this is the one with the median outage.

| round trip | lost | outage | whole run |
| --: | --: | --: | --: |
{times}

```
{ratios}
```

Round trips that follow one another: {outage} in the outage, {run} in the whole run. They are
counted at the slowest line, in the program. The proxies' own log gives {outage_seen} and {run_seen}: it sees no
contents, and counts every script that is sent a round trip or more after the one before.

| part | round trips | by the proxies | {lines} |
| --- | --: | --: | --: | --: | --: | --: |
{trips}

![Seconds of each phase](bench-line.svg)

A round trip is a question to one or more hosts and the last answer. Opening the connections takes
six more. The whole run ends with *release*: what is read for the report does not count.

etcd and SSH are real. The Kublr agent, kubelet, API server and Docker are stand-ins.
"""


@dataclass(frozen=True, slots=True)
class Round:
    """One restore: its own figures, and seconds and round trips by part. ``seen`` are those in the proxies' log."""

    outage_s: float
    total_s: float
    seconds: Mapping[str, float]
    trips: Counter[str]
    seen: Mapping[str, int]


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
    story = Story(cluster, KEYS)
    try:
        await story.bring_up()
        known = cluster.ssh / "known_hosts"
        known.write_text(known.read_text() + known.read_text().replace(f"]:{Folders.ssh_port}", f"]:{PORT}"))
        await story.write_and_back_up()
        rounds = [{line: await restore(story, *line) for line in LINES} for _ in range(ROUNDS)]
    finally:
        await cluster.switch_off()
    results = {line: sorted((it[line] for it in rounds), key=lambda it: it.outage_s)[ROUNDS // 2] for line in LINES}
    PAGE.write_text(page(results))
    PAGE.with_suffix(".svg").write_text(picture(results))
    print(page(results))


def picture(results: Mapping[tuple[int, float], Round]) -> str:
    """Return the SVG for the fastest and the slowest line."""
    groups = [
        Group(
            f"{line[0]} ms round trip",
            [Bar(part, took_s, RED if part in OUTAGE else BLUE) for part, took_s in results[line].seconds.items()],
        )
        for line in (LINES[0], LINES[-1])
    ]
    return plot("Where the time goes", "Red phases are the outage. Each group has its own scale.", groups)


def page(results: Mapping[tuple[int, float], Round]) -> str:
    """Return the whole page. The hold, with which phase stop begins, precedes the outage."""
    times = [
        f"| {ms} ms | {loss:.0%} | {it.outage_s:.1f} s | {it.total_s:.1f} s |" for (ms, loss), it in results.items()
    ]
    trips, seen = results[LINES[-1]].trips, results[LINES[-1]].seen
    parts = [
        f"| {part} | {trips[part]} | {seen[part]} | "
        + "".join(f"{it.seconds.get(part, 0):.1f} s | " for it in results.values()).strip()
        for part in reversed(trips)
    ]
    direct_s, slow_s, lossy_s, slowest_s = (results[line].outage_s for line in LINES)
    ratios = (
        f"ratio outage-at-150ms-vs-direct-and-1.6s: {slow_s / (direct_s + 1.6):.2f} (goal 1.0)",
        f"ratio outage-at-600ms-vs-direct-and-6.5s: {slowest_s / (direct_s + 6.5):.2f} (goal 1.0)",
        f"ratio outage-with-loss-vs-without: {lossy_s / slow_s:.2f} (goal 1.5)",
    )
    return _PAGE.format(
        ratios="\n".join(ratios),
        date=datetime.now(UTC).date(),
        keys=KEYS,
        load=os.getloadavg()[0],
        times="\n".join(times),
        outage=sum(trips[phase] for phase in OUTAGE) - 1,
        run=sum(number for part, number in trips.items() if part not in (BEFORE, AFTER)),
        outage_seen=sum(seen[phase] for phase in OUTAGE) - 1,
        run_seen=sum(number for part, number in seen.items() if part not in (BEFORE, AFTER)),
        rounds=ROUNDS,
        lines=" | ".join(f"{ms} ms{', lossy' if loss else ''}" for ms, loss in LINES),
        trips="\n".join(parts),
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
