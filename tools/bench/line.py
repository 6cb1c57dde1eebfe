"""`make bench-line`: what a slow link costs a restore, in seconds and in round trips.

The demo's cluster is restored through proxies that delay every byte. For each link, the round with the median outage
is printed.

A round trip runs from a request to one or more hosts until the last response. On the slowest link, sequential round
trips are counted in two ways: inside the product by `traced.py`, and from the proxies' log. The proxies cannot see the
contents, so they count every script that is sent at least one round trip after the previous one. Opening the
connections takes six more round trips. The whole run ends with the release phase; reads for the report do not count.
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

from tools.bench.machine import describe_machine, load_average
from tools.bench.slow_link import SlowLink, count_sequential_requests
from tools.bench.traced import AFTER, BEFORE, round_trips, seconds, spans
from tools.demo.cluster import NAME, Cluster, hosts
from tools.demo.host.init import adopt_orphans, kill_descendants
from tools.demo.hosts import DirectorySite
from tools.demo.story import DemoScenario

LINKS = ((0, 0.0), (150, 0.0), (150, 0.02), (600, 0.0))
"""The simulated links: round-trip time in milliseconds, and the fraction of segments that are lost."""
PORT = 2223
KEYS = 2000
ROUNDS = int(os.environ.get("ROUNDS", "3"))
OUTAGE_PHASES = ("stop", "down", "keep", "commit", "start", "api")


@dataclass(frozen=True, slots=True)
class Round:
    """One restore: its reported times, and seconds and round trips by part. ``seen`` has the proxies' counts."""

    outage_s: float
    total_s: float
    seconds: Mapping[str, float]
    trips: Counter[str]
    seen: Mapping[str, int]


Results = Mapping[tuple[int, float], Round]
"""The median round of each entry of LINKS."""


async def restore(scenario: DemoScenario, round_trip_ms: int, loss: float) -> Round:
    """Restore the cluster over a link with the given delay and loss."""
    cluster = scenario.cluster
    inventory = cluster.inventory.with_name(f"line-{round_trip_ms}.yml")
    inventory.write_text(cluster.inventory.read_text().replace(f"port: {DirectorySite.ssh_port}", f"port: {PORT}"))
    argv = [sys.executable, "-m", "tools.bench.traced", str(log_of(scenario)), "restore"]
    argv += ["-i", str(inventory), "--snapshot", str(scenario.snapshot)]
    argv += ["--confirm", NAME, "--override", "quorum-healthy", "--json"]
    sent: list[tuple[float, int]] = []
    async with contextlib.AsyncExitStack() as proxies:
        for host in cluster.site.hosts:
            link = SlowLink(
                host.address, PORT, (host.address, DirectorySite.ssh_port), round_trip_ms / 1000, loss, sent
            )
            await proxies.enter_async_context(link.open())
        process = await asyncio.create_subprocess_exec(
            *argv, env=scenario.environment(), stdout=asyncio.subprocess.PIPE
        )
        stdout, _ = await process.communicate()
    if process.returncode:
        raise SystemExit(f"the restore at {round_trip_ms} ms ended with {process.returncode}")
    result, log = json.loads(stdout), log_of(scenario)
    trips = round_trips(log, round_trip_ms / 1000) if round_trip_ms else Counter()
    seen = {part: count_sequential_requests(sent, *span, round_trip_ms / 1000) for part, span in spans(log).items()}
    return Round(result["outage_s"], result["total_s"], seconds(log), trips, seen)


def log_of(scenario: DemoScenario) -> Path:
    return scenario.cluster.laptop / "calls.jsonl"


async def measure(directory: Path) -> None:
    cluster = Cluster(DirectorySite(directory, hosts(DirectorySite.subnet)))
    scenario, load_before = DemoScenario(cluster, KEYS), load_average()
    try:
        await scenario.bring_up()
        known_hosts = cluster.ssh / "known_hosts"
        known_hosts.write_text(
            known_hosts.read_text() + known_hosts.read_text().replace(f"]:{DirectorySite.ssh_port}", f"]:{PORT}")
        )
        await scenario.write_and_back_up()
        rounds = [{link: await restore(scenario, *link) for link in LINKS} for _ in range(ROUNDS)]
    finally:
        await cluster.switch_off()
    results = {
        link: sorted((by_link[link] for by_link in rounds), key=lambda by_link: by_link.outage_s)[ROUNDS // 2]
        for link in LINKS
    }
    print(f"\n{describe_machine(load_before)}", times_table(results), parts_table(results), ratios(results), sep="\n\n")


def times_table(results: Results) -> str:
    """Return one row per link."""
    rows = ["| round trip | lost | outage | whole run |", "| --: | --: | --: | --: |"]
    for (ms, loss), result in results.items():
        rows.append(f"| {ms} ms | {loss:.0%} | {result.outage_s:.1f} s | {result.total_s:.1f} s |")
    return "\n".join(rows)


def parts_table(results: Results) -> str:
    """Return the round trips and the seconds of each part of the run, then the sums of the round trips."""
    trips, seen = results[LINKS[-1]].trips, results[LINKS[-1]].seen
    links = " | ".join(f"{ms} ms{', lossy' if loss else ''}" for ms, loss in results)
    rows = [f"| part | round trips | by the proxies | {links} |", "| --- |" + " --: |" * (2 + len(results))]
    for part in reversed(trips):
        times = " | ".join(f"{result.seconds.get(part, 0):.1f} s" for result in results.values())
        rows.append(f"| {part} | {trips[part]} | {seen[part]} | {times} |")
    return "\n".join([*rows, "", f"sequential round trips: {_sums(trips)}", f"by the proxies: {_sums(seen)}"])


def _sums(trips: Mapping[str, int]) -> str:
    in_outage = (
        sum(trips[phase] for phase in OUTAGE_PHASES) - 1
    )  # the stop phase starts with the hold, before the outage
    in_run = sum(number for part, number in trips.items() if part not in (BEFORE, AFTER))
    return f"{in_outage} in the outage, {in_run} in the whole run"


def ratios(results: Results) -> str:
    """Return the ratios between the outages, one per line."""
    direct_s, slow_s, lossy_s, slowest_s = (results[link].outage_s for link in LINKS)
    return (
        f"ratio outage-at-150ms-vs-direct: {slow_s / direct_s:.2f}\n"
        f"ratio outage-at-600ms-vs-direct: {slowest_s / direct_s:.2f}\n"
        f"ratio outage-with-loss-vs-without: {lossy_s / slow_s:.2f}"
    )


def main() -> int:
    adopt_orphans()
    try:
        with tempfile.TemporaryDirectory(prefix="orchestrator-line-") as directory:
            asyncio.run(measure(Path(directory)))
    finally:
        kill_descendants()
    return 0


if __name__ == "__main__":
    sys.exit(main())
