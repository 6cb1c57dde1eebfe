"""The figures of `make bench-fleet`: one run, the ratios and the table.

*Client* is the CPU time of the contender and of all that it starts, ssh included; *per host* divides that time by the
number of hosts. *Hosts* is the CPU time of the servers and of what they run. *Memory* is the peak of all the
contender's processes together, with shared pages counted once. *Memory per connected host* is the growth of our
process while it logs in, divided by the number of hosts.

On a machine with other load, a contender with more processes gets a larger share of the CPUs. There, compare CPU times
and not wall clocks.
"""

from __future__ import annotations

import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from tools.bench.fleet_watch import Used

OURS, ANSIBLE, PYINFRA = "orchestrator", "Ansible, raw", "pyinfra, exec"
SETUP = "Ansible, setup"


@dataclass(frozen=True, slots=True)
class Run:
    """One run. ``hosts_cpu_s`` is the CPU time of the servers, ``ours`` additional figures of our own client."""

    contender: str
    hosts: int
    at_once: int
    recorded: bool
    used: Used
    hosts_cpu_s: float
    ours: dict[str, float]

    def __str__(self) -> str:
        used, where = self.used, " elsewhere" if self.recorded else ""
        words = f"{self.contender}, {self.hosts} hosts{where}: {used.wall_s:.1f} s, processor {used.cpu_s:.1f} s"
        words += f", hosts {self.hosts_cpu_s:.1f} s"
        return words + "".join(f", {name} {figure:.1f}" for name, figure in self.ours.items() if name.endswith("_s"))


def ratios(runs: Sequence[Run], hosts: int) -> str:
    """Compare each contender with ours in the same round; the median of the rounds."""
    here, elsewhere, few = (select(runs, hosts), select(runs, hosts, recorded=True), select(runs, hosts // 4))
    each = statistics.median(run.ours["host_bytes"] for run in here if run.contender == OURS)
    return "\n".join(
        (
            f"ratio ansible-setup-vs-ours-{hosts // 4}-hosts: {_ratio(few, SETUP, wall):.2f}",
            f"ratio pyinfra-vs-ours-{hosts}-hosts: {_ratio(here, PYINFRA, wall):.2f}",
            f"ratio pyinfra-vs-ours-{hosts}-hosts-elsewhere: {_ratio(elsewhere, PYINFRA, wall):.2f}",
            f"ratio pyinfra-vs-ours-client-cpu: {_ratio(here, PYINFRA, cpu):.2f}",
            f"ratio ansible-vs-ours-client-cpu: {_ratio(here, ANSIBLE, cpu):.2f}",
            f"ratio ansible-vs-ours-{hosts}-hosts-elsewhere: {_ratio(elsewhere, ANSIBLE, wall):.2f}",
            f"ratio ansible-vs-ours-{hosts}-hosts: {_ratio(here, ANSIBLE, wall):.2f}",
            f"memory per connected host: {each / 1e6:.2f} MB",
        )
    )


def select(runs: Sequence[Run], hosts: int, *, recorded: bool = False) -> list[Run]:
    """Return the runs on that many hosts, with a real look or a recorded answer."""
    return [run for run in runs if run.hosts == hosts and run.recorded == recorded]


def wall(run: Run) -> float:
    return run.used.wall_s


def cpu(run: Run) -> float:
    return run.used.cpu_s


def _ratio(runs: Sequence[Run], contender: str, figure: Callable[[Run], float]) -> float:
    theirs, ours = ([figure(run) for run in runs if run.contender == name] for name in (contender, OURS))
    return statistics.median(one / other for one, other in zip(theirs, ours, strict=True))


def table(runs: Sequence[Run]) -> str:
    """Return the table, one row per contender."""
    rows = [
        "| contender | hosts | at once | wall min | median | client | per host | hosts | memory |",
        "| --- | --: | --: | --: | --: | --: | --: | --: | --: |",
    ]
    for name, many in dict.fromkeys((run.contender, run.hosts) for run in runs):
        mine = [run for run in runs if (run.contender, run.hosts) == (name, many)]
        walls = [run.used.wall_s for run in mine]
        client_s = _client_s(mine)
        hosts_s = statistics.median(run.hosts_cpu_s for run in mine)
        each_ms = 1000 * client_s / many
        peak = max(run.used.peak_bytes for run in mine)
        rows.append(
            f"| {name} | {many} | {mine[0].at_once or 'all'} | {min(walls):.1f} s | {statistics.median(walls):.1f} s "
            f"| {client_s:.1f} s | {each_ms:.0f} ms | {hosts_s:.1f} s | {peak / 1e6:.0f} MB |"
        )
    return "\n".join(rows)


def _client_s(runs: Sequence[Run]) -> float:
    return statistics.median(run.used.cpu_s for run in runs)
