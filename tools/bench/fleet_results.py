"""The results of `make bench-fleet`: single runs, ratios and the table.

*Client* is the CPU time of a tool and all its child processes, including ssh; *per host* divides that time by the
number of hosts. *Hosts* is the CPU time of the servers and of what they run. *Memory* is the peak of all the tool's
processes together, with shared pages counted once. *Memory per connected host* is the growth of the product's process
while it connects, divided by the number of hosts.

On a machine with other load, a tool with more processes gets a larger share of the CPUs. In that case, compare CPU
times instead of wall-clock times.
"""

from __future__ import annotations

import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from tools.bench.fleet_watch import ProcessTreeUsage

OURS, ANSIBLE, PYINFRA = "orchestrator", "Ansible, raw", "pyinfra, exec"
SETUP = "Ansible, setup"


@dataclass(frozen=True, slots=True)
class Run:
    """One run of one tool. ``hosts_cpu_s`` is the servers' CPU time; ``client_metrics`` is set only for the product."""

    tool: str
    hosts: int
    concurrency: int
    recorded: bool
    usage: ProcessTreeUsage
    hosts_cpu_s: float
    client_metrics: dict[str, float]

    def __str__(self) -> str:
        used, where = self.usage, " elsewhere" if self.recorded else ""
        text = f"{self.tool}, {self.hosts} hosts{where}: {used.wall_s:.1f} s, CPU {used.cpu_s:.1f} s"
        text += f", hosts {self.hosts_cpu_s:.1f} s"
        return text + "".join(
            f", {name} {value:.1f}" for name, value in self.client_metrics.items() if name.endswith("_s")
        )


def ratios(runs: Sequence[Run], hosts: int) -> str:
    """Compare each baseline with the product in the same round, and report the median over the rounds."""
    local, elsewhere, quarter = (select(runs, hosts), select(runs, hosts, recorded=True), select(runs, hosts // 4))
    bytes_per_host = statistics.median(run.client_metrics["host_bytes"] for run in local if run.tool == OURS)
    return "\n".join(
        (
            f"ratio ansible-setup-vs-ours-{hosts // 4}-hosts: {_ratio(quarter, SETUP, wall):.2f}",
            f"ratio pyinfra-vs-ours-{hosts}-hosts: {_ratio(local, PYINFRA, wall):.2f}",
            f"ratio pyinfra-vs-ours-{hosts}-hosts-elsewhere: {_ratio(elsewhere, PYINFRA, wall):.2f}",
            f"ratio pyinfra-vs-ours-client-cpu: {_ratio(local, PYINFRA, cpu):.2f}",
            f"ratio ansible-vs-ours-client-cpu: {_ratio(local, ANSIBLE, cpu):.2f}",
            f"ratio ansible-vs-ours-{hosts}-hosts-elsewhere: {_ratio(elsewhere, ANSIBLE, wall):.2f}",
            f"ratio ansible-vs-ours-{hosts}-hosts: {_ratio(local, ANSIBLE, wall):.2f}",
            f"memory per connected host: {bytes_per_host / 1e6:.2f} MB",
        )
    )


def select(runs: Sequence[Run], hosts: int, *, recorded: bool = False) -> list[Run]:
    """Return the runs on ``hosts`` hosts, with either a real probe or a recorded response."""
    return [run for run in runs if run.hosts == hosts and run.recorded == recorded]


def wall(run: Run) -> float:
    return run.usage.wall_s


def cpu(run: Run) -> float:
    return run.usage.cpu_s


def _ratio(runs: Sequence[Run], baseline: str, metric: Callable[[Run], float]) -> float:
    theirs, ours = ([metric(run) for run in runs if run.tool == name] for name in (baseline, OURS))
    return statistics.median(baseline_value / our_value for baseline_value, our_value in zip(theirs, ours, strict=True))


def table(runs: Sequence[Run]) -> str:
    """Return the results as a Markdown table with one row per tool."""
    rows = [
        "| tool | hosts | at once | wall min | median | client | per host | hosts | memory |",
        "| --- | --: | --: | --: | --: | --: | --: | --: | --: |",
    ]
    for name, host_count in dict.fromkeys((run.tool, run.hosts) for run in runs):
        matching = [run for run in runs if (run.tool, run.hosts) == (name, host_count)]
        walls = [run.usage.wall_s for run in matching]
        client_s = _client_s(matching)
        hosts_s = statistics.median(run.hosts_cpu_s for run in matching)
        per_host_ms = 1000 * client_s / host_count
        peak = max(run.usage.peak_bytes for run in matching)
        rows.append(
            f"| {name} | {host_count} | {matching[0].concurrency or 'all'} | {min(walls):.1f} s "
            f"| {statistics.median(walls):.1f} s | {client_s:.1f} s | {per_host_ms:.0f} ms "
            f"| {hosts_s:.1f} s | {peak / 1e6:.0f} MB |"
        )
    return "\n".join(rows)


def _client_s(runs: Sequence[Run]) -> float:
    return statistics.median(run.usage.cpu_s for run in runs)
