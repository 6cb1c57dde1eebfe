"""`make bench-fleet`: gather facts from 200 hosts over SSH with the product, Ansible and pyinfra.

The hosts are 200 real OpenSSH servers on this machine. Each tool starts without a connection, runs the product's
worker probe on every host, and returns the output. The best concurrency for Ansible and pyinfra is determined first,
on a quarter of the hosts. The benchmark takes about five minutes.

*Ansible, setup* instead gathers Ansible's smallest set of facts, for which the hosts need Python. Ansible uses
pipelining and shares its connections.

The hosts and the tools share this machine's CPUs, which limits every wall-clock time in the first table. In the second
table ("elsewhere") the hosts send a recorded response after a delay, as separate machines would; logins, sessions and
bytes are the same.
"""

from __future__ import annotations

import base64
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.adapters.ssh.command_text import action_script
from orchestrator.adapters.templates import read_templates
from orchestrator.core.scripts import Scripts
from orchestrator.distros import DISTROS
from tests.e2e.lab.lab import REPOSITORY
from tools.bench.fleet_hosts import Hosts, serving
from tools.bench.fleet_results import ANSIBLE, OURS, PYINFRA, SETUP, Run, ratios, select, table
from tools.bench.fleet_watch import measure_command
from tools.bench.machine import describe_machine, load_average

HOSTS = int(os.environ.get("HOSTS", "200"))
ROUNDS = int(os.environ.get("ROUNDS", "2"))
CONCURRENCY_LEVELS = (10, 25, 50)
LAST_START_S = 210.0
"""No round starts later than this, so that the benchmark finishes within six minutes even on a shared machine."""

OUTPUT_MARKERS = {SETUP: "ansible_date_time"}
"""Text that appears once in each host's output, for tools that do not print the last line of the product's probe."""

TOOLS = REPOSITORY / ".lab"


@dataclass
class Bench:
    """The hosts and all runs so far. ``best`` holds the fastest concurrency of each tool."""

    hosts: Hosts
    best: dict[str, int] = field(default_factory=dict)
    runs: list[Run] = field(default_factory=list)

    def run(self, tool: str, hosts: Hosts, at_once: int = 0) -> Run:
        """Run one tool once. Raises AssertionError if a host did not respond."""
        argv, environment = ARGV[tool](hosts, at_once)
        output = hosts.folder / "output"
        before = hosts.cpu_s()
        usage = measure_command(output, argv, environment)
        hosts.close_sessions()
        text = output.read_text(errors="replace")
        client_metrics = json.loads(text) if tool == OURS else {}
        responses = client_metrics["answers"] if client_metrics else text.count(OUTPUT_MARKERS.get(tool, " clock_last"))
        assert responses == len(hosts.servers), f"{tool}: {responses} answers: {text[-2000:]}"
        return Run(tool, responses, at_once, hosts.recorded, usage, hosts.cpu_s() - before, client_metrics)

    def tune_concurrency(self, tool: str) -> None:
        """Find the concurrency at which the tool is fastest."""
        subset = self.hosts.first(len(self.hosts.servers) // 4)
        trials = [self.run(tool, subset, concurrency) for concurrency in CONCURRENCY_LEVELS]
        self.best[tool] = min(trials, key=lambda run: run.usage.wall_s).concurrency
        summary = ", ".join(f"{run.concurrency} at once {run.usage.wall_s:.1f} s" for run in trials)
        print(f"{tool}, {len(subset.servers)} hosts: {summary}", flush=True)

    def run_and_record(self, tool: str, hosts: Hosts) -> None:
        self.runs.append(self.run(tool, hosts, self.best.get(tool, 0)))
        print(self.runs[-1], flush=True)


def _ours(hosts: Hosts, at_once: int) -> tuple[list[str], dict[str, str]]:
    return [sys.executable, "-m", "tools.bench.fleet_client", str(hosts.write_inventory())], {}


def _ansible(hosts: Hosts, at_once: int) -> tuple[list[str], dict[str, str]]:
    return _ad_hoc(hosts, at_once, "-m", "raw", "-a", _one_line(hosts))


def _ansible_setup(hosts: Hosts, at_once: int) -> tuple[list[str], dict[str, str]]:
    return _ad_hoc(hosts, at_once, "-m", "setup", "-a", "gather_subset=!all")


def _ad_hoc(hosts: Hosts, at_once: int, *arguments: str) -> tuple[list[str], dict[str, str]]:
    argv = [
        str(_tool("ansible", "ansible-core")),
        "all",
        "-i",
        str(hosts.write_ansible_inventory()),
        "-f",
        str(at_once),
        *arguments,
    ]
    return argv, {"ANSIBLE_CONFIG": str(hosts.folder / "ansible.cfg")}


def _pyinfra(hosts: Hosts, at_once: int) -> tuple[list[str], dict[str, str]]:
    argv = [str(_tool("pyinfra", "pyinfra")), "-y", "--parallel", str(at_once), str(hosts.write_pyinfra_inventory())]
    return [*argv, "exec", "--", _one_line(hosts)], {}


ARGV: dict[str, Callable[[Hosts, int], tuple[list[str], dict[str, str]]]] = {
    OURS: _ours,
    ANSIBLE: _ansible,
    SETUP: _ansible_setup,
    PYINFRA: _pyinfra,
}


def _one_line(hosts: Hosts) -> str:
    """Return the product's worker probe as a one-line command that every tool passes on unchanged."""
    inventory = load_inventory(hosts.write_inventory())
    probe = DISTROS[inventory.distribution].host_query(inventory.workers[0])
    text = action_script(probe.command(Scripts(read_templates())[probe.file]))
    return f"echo {base64.b64encode(text.encode()).decode()} | base64 -d | sh"


def _tool(name: str, package: str) -> Path:
    """Return the path of a tool's executable, and install the tool into its own virtual environment if needed."""
    executable = TOOLS / name / "bin" / name
    if not executable.exists():
        subprocess.run([sys.executable, "-m", "venv", str(TOOLS / name)], check=True)
        pip = [str(TOOLS / name / "bin" / "pip"), "install", "--quiet", "--disable-pip-version-check", package]
        subprocess.run(pip, check=True)
    return executable


def versions() -> Iterator[str]:
    """Yield the versions of the baselines and of OpenSSH."""
    for name, package in (("ansible", "ansible-core"), ("pyinfra", "pyinfra")):
        result = subprocess.run([_tool(name, package), "--version"], capture_output=True, text=True, check=True)
        yield result.stdout.splitlines()[0]
    yield subprocess.run(["ssh", "-V"], capture_output=True, text=True, check=True).stderr.strip()


def main() -> int:
    started, load_before = time.monotonic(), load_average()
    names = list(versions())
    with tempfile.TemporaryDirectory(prefix="fleet-") as directory, serving(Path(directory), HOSTS) as hosts:
        bench, elsewhere, quarter = Bench(hosts), hosts.record(_one_line(hosts)), hosts.first(HOSTS // 4)
        print(f"{HOSTS} hosts; load average {load_before}", flush=True)
        bench.run(OURS, hosts.first(10))  # warm the disk cache, so that no measured run pays for it
        for tool in (ANSIBLE, PYINFRA):
            bench.tune_concurrency(tool)
        bench.best[SETUP] = bench.best[ANSIBLE]
        for number in range(ROUNDS):
            if number and time.monotonic() - started > LAST_START_S:
                break
            for targets in (hosts, elsewhere):
                for tool in (OURS, ANSIBLE, PYINFRA):
                    bench.run_and_record(tool, targets)
        for tool in (OURS, SETUP):
            bench.run_and_record(tool, quarter)
    print(f"\n{describe_machine(load_before)}\nversions: {'; '.join(names)}")
    print(f"\n{table([run for run in bench.runs if not run.recorded])}")
    print(f"\nWith recorded responses, as from hosts elsewhere:\n\n{table(select(bench.runs, HOSTS, recorded=True))}")
    print(f"\n{ratios(bench.runs, HOSTS)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
