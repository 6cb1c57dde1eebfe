"""Contenders for a restore of real Kubernetes: the product, scripted steps, Ansible, and a peer's order.

Each begins with the snapshot known on the laptop. What can be done while the cluster still serves is done before.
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
from tools.bench.contenders import play_book, warm_shells
from tools.bench.real_steps import API, DATA, SNAPSHOT, TOOL, restore_words, steps

PLAYBOOK = Path(__file__).with_name("real.yml")
FROZEN_S = 60.0


@dataclass(frozen=True, slots=True)
class Bench:
    """What all contenders start from: a scene that has moved on since its backup, and their ssh_config."""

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
        folder = self.scene.real.folder
        return (
            "-F", self.ssh_config, "-i", str(folder / "id_ed25519"), "-o", "IdentitiesOnly=yes",
            "-o", f"UserKnownHostsFile={folder / 'known_hosts'}",
        )  # fmt: skip


@dataclass(frozen=True, slots=True)
class Claimed:
    """What a contender tells of itself: its outage, and the time from the return key to its proof, if it has them."""

    outage_s: float | None = None
    proof_s: float | None = None


Contender = Callable[[Bench], Claimed]


def product(bench: Bench) -> Claimed:
    """Run `orchestrator restore` as an operator types it."""
    restore = bench.scene.restore_by(bench.inventory())
    with tempfile.TemporaryDirectory() as home, Laptop(Path(home), None).start(*restore, "--json") as it:
        began_s = time.monotonic()
        it.until(" api: ")
        proof_s, ended = time.monotonic() - began_s, it.end()
    if ended.code != 0:
        raise LabError(str(ended))
    return Claimed(float(json.loads(ended.out)["outage_s"]), proof_s)


def product_with_frozen_master(words: str, bench: Bench) -> Claimed:
    """The same with `late_master: quorum`. The last master freezes when the run prints these words, and `resume`
    restores it."""
    scene, faults = bench.scene, Faults(bench.scene.real)
    inventory = bench.inventory(late_master="quorum")
    with tempfile.TemporaryDirectory() as home:
        laptop = Laptop(Path(home), None)
        with laptop.start(*scene.restore_by(inventory)) as process:
            process.until(words)
            faults.begin(Fault(FREEZE, scene.real.hosts.masters[-1].name, words.strip(" :"), 0, FROZEN_S))
            partly = process.end()
        faults.wait()
        resumed = laptop.run("resume", "-i", inventory)
    if (partly.code, resumed.code) != (10, 0):
        raise LabError(f"{partly}\n{resumed}")
    return Claimed()


def scripted_steps(bench: Bench) -> Claimed:
    """Run every step on all masters at once, and the next when all have done it; stop etcd's leader last, and start
    etcd one by one.

    The connections are open beforehand. Unlike the product, the script claims nothing, takes no safety snapshot, holds
    nothing down, proves nothing and cannot be resumed.
    """
    real, todo = bench.scene.real, steps(bench.scene)
    leader, masters = real.leader(), [master.name for master in real.hosts.masters]
    _bring(bench)
    with warm_shells(bench.logins, bench.ssh_options) as shells:
        for master, script in todo.beside.items():
            shells(script, master)
        shells(todo.withdraw)
        shells(todo.end_clients)
        shells(todo.stop, *(master for master in masters if master != leader))
        shells(todo.stop, leader)
        shells(todo.swap)
        for master, script in todo.start.items():
            shells(script, master)
        shells(todo.clients_back)
        _wait_ready(bench)
    restart_workers(bench)
    return Claimed()


def ansible(bench: Bench) -> Claimed:
    """Run the same steps by a playbook, one task per step; every connection is open before the outage."""
    real, todo = bench.scene.real, steps(bench.scene)
    _bring(bench)
    hosts = {
        name: {
            "ansible_host": login.address,
            "ansible_user": login.user,
            "beside": todo.beside[name],
            "start": todo.start[name],
        }
        for name, login in bench.logins.items()
    }
    variables = {
        "ansible_ssh_common_args": " ".join(bench.ssh_options),
        "leader": real.leader(),
        **{name: getattr(todo, name) for name in ("withdraw", "end_clients", "stop", "swap", "clients_back")},
    }
    play_book(PLAYBOOK, {"masters": {"hosts": hosts, "vars": variables}})
    _wait_ready(bench)
    restart_workers(bench)
    return Claimed()


def _wait_ready(bench: Bench) -> None:
    real = bench.scene.real
    real.wait(lambda: all(real.ready(host.name) for host in real.hosts.servers), "every API server")


def _bring(bench: Bench) -> None:
    """Put the snapshot and etcdutl on every master."""
    machines, tool = bench.scene.real.machines, bench.scene.real.folder / "bin" / "etcdutl"

    def copy(host: str) -> None:
        run(["docker", "cp", str(bench.scene.backup), f"{machines.container(host)}:{SNAPSHOT}"])
        run(["docker", "cp", "--follow-link", str(tool), f"{machines.container(host)}:{TOOL}"])

    each([master.name for master in machines.hosts.masters], copy)


def restart_workers(bench: Bench) -> None:
    """Restart the workers' kubelets, as every contender does after the masters."""
    hosts = bench.scene.real.hosts
    each(hosts.workers, lambda host: bench.scene.real.machines.exec(host.name, ["systemctl", "restart", "kubelet"]))


_KILL = f"systemctl stop kubelet; pkill -9 -x '{API}|etcd'; true"


def force_and_one_host_after_the_other(bench: Bench) -> Claimed:
    """Play the order of Oracle MAA's maak8-etcd-restore.sh (oracle-samples/maa, 2935c69e), with its transfers.

    Every host in turn: kubelet stopped, the control plane killed by SIGKILL. Then every host in turn: the old data
    packed and fetched, the member restored on the laptop, packed, sent, unpacked and copied, kubelet started. Each
    command is a connection of its own. Its etcdctl is etcdutl here, because etcdctl 3.6 restores no snapshot; left out
    are its copies of /etc/kubernetes, its waits of 20 s between looks at the end, and its restarts of pods.
    """
    real, addresses = bench.scene.real, bench.scene.real.machines.addresses

    def ssh(host: str, script: str) -> None:
        run(["ssh", *bench.ssh_options, f"root@{addresses[host]}", script])

    with tempfile.TemporaryDirectory() as folder:
        new = {master.name: Path(folder, f"{master.name}.etcd") for master in real.hosts.masters}
        words = {host: restore_words(bench.scene, host, str(bench.scene.backup), str(new[host])) for host in new}
        for host in new:
            ssh(host, _KILL)
        for host, restored in new.items():
            _one_host(bench, ssh, host, restored, words[host])
    _wait_ready(bench)
    restart_workers(bench)
    return Claimed()


def _one_host(bench: Bench, ssh: Callable[[str, str], None], host: str, new: Path, words: list[str]) -> None:
    address, tool = bench.scene.real.machines.addresses[host], bench.scene.real.folder / "bin" / "etcdutl"
    old, packed = f"/tmp/old-{host}.gz", new.with_name(f"new-{host}.gz")
    ssh(host, "systemctl stop kubelet")
    ssh(host, f"tar -czf {old} {DATA}/member 2>/dev/null && chmod +r {old}")
    run(["scp", "-q", *bench.ssh_options, f"root@{address}:{old}", str(new.parent)])
    ssh(host, f"rm -rf {DATA}/old && mkdir {DATA}/old && mv {DATA}/member {DATA}/old/")
    run([str(tool), *words])
    run(["tar", "-czf", str(packed), "-C", str(new), "."])
    run(["scp", "-q", *bench.ssh_options, str(packed), f"root@{address}:/tmp"])
    ssh(host, f"cd /tmp && tar -xzf {packed.name} && cp -R member {DATA}")
    ssh(host, "systemctl restart kubelet")
    ssh(host, f"rm -rf /tmp/member /tmp/{packed.name} {old}")
