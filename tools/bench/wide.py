"""`make bench-wide`: restore a working cluster with many workers from a distant laptop, over a thin and a fast uplink.

    WORKERS   number of workers (24)
    MS        round trip between the laptop and the bastion, in milliseconds (100)
    MBIT_S    rate of the thin uplink (0.5)

The laptop's files and the output of its commands stay in .real/runs/.
"""

import json
import os
import re
import statistics
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import yaml

from harness.commands import LabError
from harness.laptop import FinishedCommand, Laptop, Process
from harness.real import wide
from harness.real.applications.logs import now_s
from harness.real.cluster import RealCluster
from harness.real.hosts import log_progress
from harness.real.scene import Scene
from harness.real.wide import BASTION
from orchestrator.core.model.plan import parse_plan
from orchestrator.core.runs.workers import unknown_workers
from tools.bench.link import Link, distant_hosts
from tools.bench.machine import describe_machine, load_average
from tools.bench.wide_applications import NAMES, WideApplications

FAST_MBIT_S = 20.0
BATCH = 12
_HEADER_BYTES = 52
"""IP, TCP and its timestamps. The bastion adds these, so they do not cross the laptop's uplink."""
_GIVEN_UP_KEYS = ("failed_workers", "unstopped_hosts", "unreleased_hosts")
_GIVEN_UP_MESSAGE = re.compile(r"no (answer|response)(?! yet)|not respond|not reachable|unreachable")


@dataclass(frozen=True, slots=True)
class Outage:
    """An outage as seen from outside, and the bytes that each worker was sent until the first API server was back."""

    began_s: float
    ended_s: float
    sent_bytes: list[int]

    @property
    def seconds(self) -> float:
        return self.ended_s - self.began_s


@dataclass(frozen=True, slots=True)
class Round:
    mbit_s: float
    started_s: float
    outage: Outage
    ended_s: float
    restore: FinishedCommand
    gaps_s: Mapping[str, float]
    database_restart_s: float
    load: str

    def figures(self) -> dict[str, str]:
        result = json.loads(self.restore.out)
        return {
            "uplink": f"{self.mbit_s:g} Mbit/s",
            "until the first stop": f"{self.outage.began_s - self.started_s:.1f} s",
            "outage": f"{self.outage.seconds:.1f} s",
            "outage, as reported": f"{result['outage_s']:.1f} s",
            "whole run": f"{self.ended_s - self.started_s:.1f} s",
            **{f"longest gap of {app}": f"{self.gaps_s[app]:.1f} s" for app in NAMES},
            "db's own stop and start": f"{self.database_restart_s:.1f} s",
            "healthy hosts marked as failed": str(len(_given_up(self.restore))),
            "sent to a worker, most": f"{max(self.outage.sent_bytes) / 1000:.1f} KB",
            "sent to a worker, median": f"{statistics.median(self.outage.sent_bytes) / 1000:.1f} KB",
            "exit code": str(self.restore.code),
            "load average at the end": self.load,
        }


def _given_up(restore: FinishedCommand) -> set[str]:
    """Return the hosts that the plan lacks, that a message calls silent, or that the result names as missed."""
    result = json.loads(restore.out)
    plan = parse_plan(Path(result["report"]).with_name("plan.json").read_bytes())
    hosts = set(unknown_workers(plan))
    for key in _GIVEN_UP_KEYS:
        hosts.update(result[key])
    for line in restore.err.splitlines():
        if _GIVEN_UP_MESSAGE.search(line):
            hosts.update(re.findall(r"(?:master|worker)-\d+", line))
    return hosts


def run_round(real: RealCluster, apps: WideApplications, link: Link, folder: Path) -> Round:
    """Back up from nearby, roll the applications out, and restore over the link."""
    assert link.mbit_s
    laptop = Laptop(folder, None)
    log_progress(f"{link.mbit_s:g} Mbit/s: backup and rollout")
    database_uid = apps.database_uid()
    backup = laptop.run("backup", "-i", real.inventory, "--to", folder / "backup")
    if backup.code != 0:
        raise LabError(str(backup))
    scene = Scene(real, backup=next((folder / "backup").glob("*.db")))
    database_restart_s = apps.roll_out()

    log_progress(f"{link.mbit_s:g} Mbit/s: restore, with its output in {folder}/commands/2")
    _reset_counters(real)
    with _distant_inventory(scene, link) as inventory:
        started_s = now_s()
        with laptop.start(*scene.restore_by(inventory), "--json", logs_steps=False) as process:
            outage = _observe_outage(real, process)
            restore = process.end()
        ended_s = now_s()
    if json.loads(restore.out)["kind"] != "result":
        raise LabError(str(restore))
    load = load_average()
    gaps_s = apps.gaps_until_restored(started_s, database_uid)
    return Round(link.mbit_s, started_s, outage, ended_s, restore, gaps_s, database_restart_s, load)


@contextmanager
def _distant_inventory(scene: Scene, link: Link) -> Iterator[Path]:
    """Yield an inventory whose hosts are behind the bastion, which is at the far end of the link."""
    address = scene.real.machines.addresses[BASTION.name]
    path = scene.with_policies("distant", {"workers": {"restart": "services", "batch": BATCH}})
    with distant_hosts(link, [address], path.parent) as ssh_config:
        document = yaml.safe_load(path.read_text())
        document["defaults"]["jump"] = BASTION.name
        bastion = {"address": address, "jump": "none", "sudo": "never", "config": str(ssh_config)}
        document["bastions"] = {"hosts": {BASTION.name: bastion}}
        path.write_text(yaml.safe_dump(document, sort_keys=False))
        yield path


def _observe_outage(real: RealCluster, process: Process) -> Outage:
    """Poll the API servers only from the stop phase on, because a busy machine may fail a request at any time."""

    def wait_until(holds: Callable[[list[bool]], bool]) -> float:
        while not holds([real.ready(host.name, within_s=2) for host in real.hosts.servers]):
            if process.popen.poll() is not None:
                raise LabError(str(process.end()))
            time.sleep(0.25)
        return now_s()

    process.until(" stop: ")
    began_s = wait_until(lambda ready: not all(ready))
    wait_until(lambda ready: not any(ready))
    wait_until(any)
    sent_bytes = _read_counters(real)
    return Outage(began_s, wait_until(all), sent_bytes)


def _reset_counters(real: RealCluster) -> None:
    """Let the bastion's firewall count what it sends to each worker. A rule without a target only counts."""
    rules = [f"iptables -A OUTPUT -d {real.machines.addresses[host.name]}" for host in real.hosts.workers]
    real.machines.shell(BASTION.name, " && ".join(["iptables -F OUTPUT", *rules]))


def _read_counters(real: RealCluster) -> list[int]:
    listing = real.machines.exec(BASTION.name, ["iptables", "--list", "OUTPUT", "--verbose", "--exact", "--numeric"])
    sent_bytes = []
    for rule in listing.splitlines()[2:]:
        packets, size_bytes = map(int, rule.split()[:2])
        sent_bytes.append(size_bytes - packets * _HEADER_BYTES)
    return sent_bytes


def compare_links(real: RealCluster, round_trip_ms: float, thin_mbit_s: float) -> None:
    folder = real.folder / "runs" / f"{time.strftime('%Y%m%d-%H%M%S')}-bench-wide"
    load_before = load_average()
    apps = WideApplications(real)
    apps.deploy()
    # The thin link goes first, so that nothing which an earlier run has left on the hosts can help it.
    thin = run_round(real, apps, Link(round_trip_ms, thin_mbit_s), folder / "thin")
    log_progress(str(thin.figures()))
    fast = run_round(real, apps, Link(round_trip_ms, FAST_MBIT_S), folder / "fast")
    print(describe_machine(load_before))
    print(f"{len(real.hosts.workers)} workers in batches of {BATCH}, {round_trip_ms:g} ms away\n")
    thin_figures = thin.figures()
    for label, fast_figure in fast.figures().items():
        print(f"{label:26}{fast_figure:>12}{thin_figures[label]:>12}")
    print(f"\nratio thin-vs-fast outage: {thin.outage.seconds / fast.outage.seconds:.2f}")


def _positive(variable: str, default: float) -> float:
    """Return the number in an environment variable. Raises ValueError."""
    text = os.environ.get(variable) or str(default)
    if not re.fullmatch(r"\d*\.?\d+", text) or float(text) == 0:
        raise ValueError(f"{variable} must be a number above 0, not {text}")
    return float(text)


def main() -> int:
    try:
        layout = wide.layout(int(_positive("WORKERS", 24)))
        round_trip_ms = _positive("MS", 100)
        thin_mbit_s = _positive("MBIT_S", 0.5)
    except (ValueError, LabError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    try:
        real = RealCluster.from_environment()
        real = replace(real, layout=layout, machines=replace(real.machines, hosts=layout.hosts))
        real.up()
        compare_links(real, round_trip_ms, thin_mbit_s)
    except LabError as error:
        print(f"error: {error}\nnext: make real-down, then make bench-wide", file=sys.stderr)
        return 1
    real.down()
    return 0


if __name__ == "__main__":
    sys.exit(main())
