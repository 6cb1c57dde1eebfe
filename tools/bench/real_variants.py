"""The restores that `make bench-real` compares: the product, scripted steps, Ansible, and a third-party order.

Each variant starts with the snapshot on the laptop, and does as much as possible while the cluster is still serving.
"""

from __future__ import annotations

import json
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import yaml

from tests.e2e.lab.commands import LabError, each, run
from tests.e2e.lab.laptop import Laptop
from tests.e2e.real.faults import FREEZE, Fault, Faults
from tests.e2e.real.scene import Scene
from tools.bench.cluster import Login
from tools.bench.outage_variants import persistent_shells, run_playbook
from tools.bench.real_steps import API, DATA, SNAPSHOT, TOOL, restore_arguments, steps

PLAYBOOK = Path(__file__).with_name("real.yml")
FROZEN_S = 60.0


@dataclass(frozen=True, slots=True)
class Bench:
    """The starting point of every variant: a cluster that has changed since its backup, and the ssh_config to use."""

    scene: Scene
    ssh_config: str

    def inventory(self, **policies: object) -> Path:
        """Write the product's inventory."""
        path = self.scene.with_policies("bench", policies)
        document = yaml.safe_load(path.read_text())
        document["defaults"]["config"] = self.ssh_config
        path.write_text(yaml.safe_dump(document))
        return path

    @property
    def logins(self) -> dict[str, Login]:
        addresses = self.scene.real.machines.addresses
        return {master.name: Login("root", addresses[master.name], "", "") for master in self.scene.real.hosts.masters}

    @property
    def ssh_options(self) -> tuple[str, ...]:
        directory = self.scene.real.folder
        return (
            "-F", self.ssh_config, "-i", str(directory / "id_ed25519"), "-o", "IdentitiesOnly=yes",
            "-o", f"UserKnownHostsFile={directory / 'known_hosts'}",
        )  # fmt: skip


@dataclass(frozen=True, slots=True)
class ReportedResult:
    """What a variant measured itself, if anything: its outage, and the time from pressing Enter to its proof."""

    outage_s: float | None = None
    proof_s: float | None = None


Variant = Callable[[Bench], ReportedResult]


def run_product(bench: Bench) -> ReportedResult:
    """Run `orchestrator restore` as an operator would."""
    restore = bench.scene.restore_by(bench.inventory())
    with tempfile.TemporaryDirectory() as home, Laptop(Path(home), None).start(*restore, "--json") as process:
        started_s = time.monotonic()
        process.until(" api: ")
        proof_s, result = time.monotonic() - started_s, process.end()
    if result.code != 0:
        raise LabError(str(result))
    return ReportedResult(float(json.loads(result.out)["outage_s"]), proof_s)


def product_with_frozen_master(trigger: str, bench: Bench) -> ReportedResult:
    """Run the product with `late_master: quorum` while one master freezes.

    The last master freezes when the run prints ``trigger``. `resume` then restores that master.
    """
    scene, faults = bench.scene, Faults(bench.scene.real)
    inventory = bench.inventory(late_master="quorum")
    with tempfile.TemporaryDirectory() as home:
        laptop = Laptop(Path(home), None)
        with laptop.start(*scene.restore_by(inventory)) as process:
            process.until(trigger)
            faults.begin(Fault(FREEZE, scene.real.hosts.masters[-1].name, trigger.strip(" :"), 0, FROZEN_S))
            partial_run = process.end()
        faults.wait()
        resumed = laptop.run("resume", "-i", inventory)
    if (partial_run.code, resumed.code) != (10, 0):
        raise LabError(f"{partial_run}\n{resumed}")
    return ReportedResult()


def scripted_steps(bench: Bench) -> ReportedResult:
    """Run each step on all masters in parallel, except that etcd's leader stops last and members start one by one.

    The connections are opened beforehand. Unlike the product, the script takes no claim and no safety snapshot, holds
    no services down, proves nothing, and cannot be resumed.
    """
    real, scripts = bench.scene.real, steps(bench.scene)
    leader, masters = real.leader(), [master.name for master in real.hosts.masters]
    _copy_files(bench)
    with persistent_shells(bench.logins, bench.ssh_options) as shells:
        for master, script in scripts.beside.items():
            shells(script, master)
        shells(scripts.withdraw)
        shells(scripts.end_clients)
        shells(scripts.stop, *(master for master in masters if master != leader))
        shells(scripts.stop, leader)
        shells(scripts.swap)
        for master, script in scripts.start.items():
            shells(script, master)
        shells(scripts.clients_back)
        _wait_ready(bench)
    restart_workers(bench)
    return ReportedResult()


def ansible(bench: Bench) -> ReportedResult:
    """Run the scripted steps as a playbook, one task per step. Every connection is opened before the outage."""
    real, scripts = bench.scene.real, steps(bench.scene)
    _copy_files(bench)
    hosts = {
        name: {
            "ansible_host": login.address,
            "ansible_user": login.user,
            "beside": scripts.beside[name],
            "start": scripts.start[name],
        }
        for name, login in bench.logins.items()
    }
    variables = {
        "ansible_ssh_common_args": " ".join(bench.ssh_options),
        "leader": real.leader(),
        **{name: getattr(scripts, name) for name in ("withdraw", "end_clients", "stop", "swap", "clients_back")},
    }
    run_playbook(PLAYBOOK, {"masters": {"hosts": hosts, "vars": variables}})
    _wait_ready(bench)
    restart_workers(bench)
    return ReportedResult()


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


_KILL = f"systemctl stop kubelet; pkill -9 -x '{API}|etcd'; true"


def force_host_by_host(bench: Bench) -> ReportedResult:
    """Follow the order and the transfers of Oracle MAA's maak8-etcd-restore.sh (oracle-samples/maa, 2935c69e).

    First, on one host after another, stop the kubelet and kill the control plane with SIGKILL. Then, again host by
    host, archive and fetch the old data, restore the member on the laptop, send it as an archive, unpack it, and start
    the kubelet. Each command opens its own connection.

    This version uses etcdutl instead of etcdctl, because etcdctl 3.6 cannot restore snapshots. It omits the original's
    copies of /etc/kubernetes, its 20 s waits between the final checks, and its pod restarts.
    """
    real, addresses = bench.scene.real, bench.scene.real.machines.addresses

    def ssh(host: str, script: str) -> None:
        run(["ssh", *bench.ssh_options, f"root@{addresses[host]}", script])

    with tempfile.TemporaryDirectory() as directory:
        new = {master.name: Path(directory, f"{master.name}.etcd") for master in real.hosts.masters}
        arguments = {
            host: restore_arguments(bench.scene, host, str(bench.scene.backup), str(new[host])) for host in new
        }
        for host in new:
            ssh(host, _KILL)
        for host, restored in new.items():
            _restore_host(bench, ssh, host, restored, arguments[host])
    _wait_ready(bench)
    restart_workers(bench)
    return ReportedResult()


def _restore_host(bench: Bench, ssh: Callable[[str, str], None], host: str, new: Path, arguments: list[str]) -> None:
    address, tool = bench.scene.real.machines.addresses[host], bench.scene.real.folder / "bin" / "etcdutl"
    old, archive = f"/tmp/old-{host}.gz", new.with_name(f"new-{host}.gz")
    ssh(host, "systemctl stop kubelet")
    ssh(host, f"tar -czf {old} {DATA}/member 2>/dev/null && chmod +r {old}")
    run(["scp", "-q", *bench.ssh_options, f"root@{address}:{old}", str(new.parent)])
    ssh(host, f"rm -rf {DATA}/old && mkdir {DATA}/old && mv {DATA}/member {DATA}/old/")
    run([str(tool), *arguments])
    run(["tar", "-czf", str(archive), "-C", str(new), "."])
    run(["scp", "-q", *bench.ssh_options, str(archive), f"root@{address}:/tmp"])
    ssh(host, f"cd /tmp && tar -xzf {archive.name} && cp -R member {DATA}")
    ssh(host, "systemctl restart kubelet")
    ssh(host, f"rm -rf /tmp/member /tmp/{archive.name} {old}")
