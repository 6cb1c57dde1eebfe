"""The restores that `make bench-real` compares: the product and scripted steps.

Each variant starts with the snapshot on the laptop, and does as much as possible while the cluster is still serving.
"""

import json
import shlex
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import yaml

from harness.commands import LabError, each, run, wait
from harness.laptop import Laptop
from harness.real.scene import Scene
from tools.bench.real_steps import SNAPSHOT, TOOL, steps

MILESTONES = {
    "waiting until no older step": "start, connect, check the hosts and plan",
    " claim: ": "wait until no older step is running",
    " stop: ": "claim and stage",
    " start: ": "stop and swap",
    " api: ": "start and verify etcd",
}
"""Words of a restore's progress output, each with the part of the work that has ended when they appear."""


@dataclass(frozen=True, slots=True)
class Bench:
    """The starting point of every variant: a cluster that has changed since its backup."""

    scene: Scene
    ssh_config: str = "none"
    policies: dict[str, object] = field(default_factory=dict)

    @property
    def ssh_options(self) -> tuple[str, ...]:
        directory = self.scene.real.folder
        return (
            "-F", self.ssh_config, "-i", str(directory / "id_ed25519"), "-o", "IdentitiesOnly=yes",
            "-o", f"UserKnownHostsFile={directory / 'known_hosts'}",
        )  # fmt: skip


@dataclass(frozen=True, slots=True)
class ReportedResult:
    """What a variant measured itself, if anything: its outage, and when it printed each of the ``MILESTONES``."""

    outage_s: float | None = None
    milestones_s: tuple[float, ...] = ()

    @property
    def proof_s(self) -> float | None:
        """The time from pressing Enter until etcd is verified."""
        return self.milestones_s[-1] if self.milestones_s else None


Variant = Callable[[Bench], ReportedResult]


def run_product(bench: Bench) -> ReportedResult:
    """Run `orchestrator restore` as an operator would."""
    inventory = bench.scene.with_policies("bench", bench.policies)
    document = yaml.safe_load(inventory.read_text())
    document["defaults"]["config"] = bench.ssh_config
    inventory.write_text(yaml.safe_dump(document))
    restore = bench.scene.restore_by(inventory)
    with (
        tempfile.TemporaryDirectory() as home,
        Laptop(Path(home), None).start(*restore, "--json", logs_steps=False) as process,
    ):
        started_s = time.monotonic()
        milestones_s = []
        for words in MILESTONES:
            process.until(words)
            milestones_s.append(time.monotonic() - started_s)
        result = process.end()
    if result.code != 0:
        raise LabError(str(result))
    return ReportedResult(float(json.loads(result.out)["outage_s"]), tuple(milestones_s))


def run_product_with_gnu(bench: Bench) -> ReportedResult:
    """Like ``run_product``, on hosts that otherwise have uutils."""
    machines = bench.scene.real.machines

    def choose(coreutils: str) -> None:
        for host in machines.hosts.all:
            machines.exec(host.name, ["sh", "/usr/local/lib/real/coreutils.sh", coreutils])

    choose("gnu")
    try:
        return run_product(bench)
    finally:
        choose("uutils")


def scripted_steps(bench: Bench) -> ReportedResult:
    """Run each step on all masters in parallel, except that etcd's leader stops last and members start one by one.

    The connections are opened beforehand. Unlike the product, the script takes no claim and no safety snapshot, holds
    no services down, proves nothing, and cannot be resumed.
    """
    real, scripts = bench.scene.real, steps(bench.scene)
    leader, masters = real.leader(), [master.name for master in real.hosts.masters]
    _copy_files(bench)
    with _persistent_shells(bench) as shells:
        for master, script in scripts.beside.items():
            shells(script, master)
        shells(scripts.withdraw)
        shells(scripts.end_clients)
        if followers := [master for master in masters if master != leader]:
            shells(scripts.stop, *followers)
        shells(scripts.stop, leader)
        shells(scripts.swap)
        for master, script in scripts.start.items():
            shells(script, master)
        shells(scripts.clients_back)
        _wait_ready(bench)
    restart_workers(bench)
    return ReportedResult()


@contextmanager
def _persistent_shells(bench: Bench) -> Iterator[Callable[..., None]]:
    """Yield a function that runs a script as root over persistent SSH connections.

    The function runs the script on all masters in parallel, or only on the masters passed after the script.
    """
    real = bench.scene.real
    logins = {master.name: f"root@{real.machines.addresses[master.name]}" for master in real.hosts.masters}
    with tempfile.TemporaryDirectory() as directory, ThreadPoolExecutor() as pool, ExitStack() as connections:
        ssh = ("ssh", *bench.ssh_options, "-o", f"ControlPath={directory}/%h")
        for login in logins.values():
            process = connections.enter_context(subprocess.Popen([*ssh, "-M", "-N", login], stdin=subprocess.DEVNULL))
            connections.callback(process.kill)  # ssh sometimes ignores a SIGTERM

        def run_on_hosts(script: str, *only: str) -> None:
            command = shlex.join(("sh", "-euc", script))
            list(pool.map(lambda name: run([*ssh, logins[name], command]), only or logins))

        wait(lambda: len(list(Path(directory).iterdir())) == len(logins), "SSH connections")
        run_on_hosts("true")
        yield run_on_hosts


def _wait_ready(bench: Bench) -> None:
    real = bench.scene.real
    real.wait(lambda: all(real.ready(host.name) for host in real.hosts.servers), "every API server")


def _copy_files(bench: Bench) -> None:
    """Put the snapshot and etcdutl on every master."""
    machines, tool = bench.scene.real.machines, bench.scene.real.folder / "bin" / "etcdutl"

    def copy(host: str) -> None:
        run(["docker", "cp", str(bench.scene.backup), f"{machines.container(host)}:{SNAPSHOT}"])
        run(["docker", "cp", "--follow-link", str(tool), f"{machines.container(host)}:{TOOL}"])

    each([master.name for master in machines.hosts.masters], copy)


def restart_workers(bench: Bench) -> None:
    """Restart the workers' kubelets, which every variant does after it has restored the masters."""
    hosts = bench.scene.real.hosts
    each(hosts.workers, lambda host: bench.scene.real.machines.exec(host.name, ["systemctl", "restart", "kubelet"]))
