"""Measure the commands that need hosts, on the demo's cluster with one master and one worker.

That cluster exists only inside its own namespaces, so this module starts itself there. `join` is not measured:
it needs a quorum of other masters.
"""

import asyncio
import os
import pickle
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import asyncssh
import yaml

from harness.laptop import PROGRAM, Laptop
from harness.real.hosts import log_progress
from harness.snapshots import BINARIES, ETCDCTL, delete_operation
from tools.bench.commands_workload import Recording
from tools.bench.usage import Measurement, ProcessUsage, measure_command
from tools.demo import etcd, laptop
from tools.demo.cluster import NAME, Cluster, hosts
from tools.demo.host_files import CERTIFICATES
from tools.demo.hosts import LAPTOP_NAMESPACES, NamespaceSite, host_path
from tools.demo.story import LIST_ETCD, DemoScenario

_BUSY_SHARE = 20
"""One team in this many has had its working day since the backup."""
_FOLDER = "/var/backups/etcd"
_OLD_BACKUPS = 720
CONFIRMED = ("--confirm", NAME)
SCHEDULE = ("--wal", "--folder", _FOLDER, "--keep", str(2 * _OLD_BACKUPS), "--override", "schedule-room", *CONFIRMED)
_INVENTORY = "orchestrator.yml"
_PAUSED_EXIT_CODE = 10

Scenario = Callable[[Cluster, Recording, int], Awaitable[list[Measurement]]]


def measure_on_hosts(scenario: Scenario, recording: Recording, teams: int) -> list[Measurement]:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # a plan refuses hosts whose files are in memory
        exchange = Path(directory, "exchange")
        exchange.write_bytes(pickle.dumps((scenario, recording, teams)))
        subprocess.run([*LAPTOP_NAMESPACES, sys.executable, "-m", __name__, exchange], check=True)
        measurements: list[Measurement] = pickle.loads(exchange.read_bytes())
    return measurements


class Operator:
    """Runs commands on the demo's laptop, and keeps their measurements."""

    def __init__(self, cluster: Cluster) -> None:
        self.measurements: list[Measurement] = []
        self.key = cluster.ssh / "id_ed25519"
        self.public_key = asyncssh.read_private_key(self.key).export_public_key().decode().strip()
        self._cluster = cluster
        self._master = cluster.masters[0]

    async def measure(self, name: str, *options: str) -> None:
        self.measurements.append(Measurement(f"`{name}`", await self.run(*name.split(), *options)))

    async def run(self, *arguments: str) -> ProcessUsage:
        usage = await self.measure_process(str(PROGRAM), *arguments)
        log_progress(f"{usage.cpu_s:.1f} s of CPU: {shlex.join(arguments)}")
        return usage

    async def measure_process(self, *argv: str) -> ProcessUsage:
        environment = laptop.environment(self._cluster)
        environment.pop("PYTHONDONTWRITEBYTECODE", None)
        return await asyncio.to_thread(measure_command, list(argv), environment, self._cluster.laptop)

    async def measure_backup(self) -> None:
        endpoint = f"--endpoints=https://{self._master.address}:{etcd.PORT}"
        credentials = ("--cacert=ca.crt", "--cert=client.crt", "--key=client.key")
        peer = await self.measure_process(str(ETCDCTL), endpoint, *credentials, "snapshot", "save", "peer.db")
        before_s = await self._scripts_cpu_s()
        usage = await self.run("backup", "--to", "backups")
        self.measurements.append(Measurement("`backup`", usage, "`etcdctl snapshot save`", peer))
        await self._add_scripts("its scripts on the master", before_s)

    async def measure_fleet(self) -> None:
        """Measure a fleet of this one cluster."""
        backups = self._cluster.laptop / "fleet-backups"
        fleet = {"format": 1, "clusters": [{"inventories": [_INVENTORY], "backups": backups.name}]}
        (self._cluster.laptop / "fleet.yml").write_text(yaml.safe_dump(fleet))
        for action in ("backup", "check", "verify", "status"):
            await self.measure(f"fleet {action}", "fleet.yml")
        await self.measure("fleet rehearse", "fleet.yml", "--etcd", str(BINARIES))
        shutil.rmtree(backups)  # later commands would find this backup

    async def measure_put_back(self) -> None:
        await self.run("backup", "--to", "archives", "--with-secrets", "--encrypt-to", self.public_key)
        await self._cluster.run(self._master, f"rm {CERTIFICATES}/ca.crt")
        await self.measure("put-back", "--from", "archives/", "--identity", str(self.key), *CONFIRMED)

    async def measure_unfinished_runs(self, *source: str) -> None:
        """Leave a restore unfinished for each command that ends one. The pause for the volumes is during the outage."""
        inventory = yaml.safe_load((self._cluster.laptop / _INVENTORY).read_text())
        inventory.setdefault("policies", {})["volumes"] = "pause"
        (self._cluster.laptop / "pausing.yml").write_text(yaml.safe_dump(inventory))
        pausing = ("--inventory", "pausing.yml", *CONFIRMED)
        restore = ("restore", *source, *pausing)
        unmeasured = Laptop(self._cluster.laptop, sudo_password=None)

        await asyncio.to_thread(unmeasured.crash_at, "stage.push acting", *restore)
        await self.measure("unlock", *pausing)
        for name in ("abort", "resume"):
            await asyncio.to_thread(unmeasured.json, *restore, code=_PAUSED_EXIT_CODE)
            await self.measure(name, "--volumes-done", *pausing)

    async def run_jobs(self, *jobs: str) -> None:
        """Run the master's scheduled jobs in turn. Starting one that is running only waits for it."""
        starts = (f"systemctl start orchestrator-{job}-{NAME}.service" for job in jobs)
        await self._cluster.run(self._master, " && ".join(starts))

    async def measure_jobs(self, name: str, *jobs: str) -> None:
        before_s = await self._scripts_cpu_s()
        await self.run_jobs(*jobs)
        await self._add_scripts(name, before_s)

    def write_old_backups(self) -> None:
        """Give the schedule's backup hourly predecessors. They are hard links, which need no space."""
        folder = host_path(self._cluster.site, self._master, _FOLDER)
        backup = next(folder.glob("*.db"))
        for name in earlier_names(_OLD_BACKUPS - 1):
            old = folder / f"{name}.db"
            old.hardlink_to(backup)
            old.with_suffix(".json").write_text(backup.with_suffix(".json").read_text().replace(backup.stem, old.stem))

    async def _add_scripts(self, name: str, before_s: float) -> None:
        cpu_s = await self._scripts_cpu_s() - before_s
        log_progress(f"{cpu_s:.1f} s of CPU: {name}")
        self.measurements.append(Measurement(name, ProcessUsage(wall_s=0, cpu_s=cpu_s, anonymous_bytes=0)))

    async def _scripts_cpu_s(self) -> float:
        """Return the CPU time of the master's ended sessions. They are children of its init (proc(5), `cutime`)."""
        stat = await self._cluster.run(self._master, "sleep 1; cat /proc/1/stat")
        user, system = stat.rpartition(")")[2].split()[13:15]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def earlier_names(count: int) -> Iterator[str]:
    """Yield the names of the hourly backups before now."""
    for hours in range(1, count + 1):
        stamp = time.strftime("%Y%m%dt%H%M%Sz", time.gmtime(time.time() - hours * 3600))
        yield f"{NAME}-{stamp}"


def write_keys(member: etcd.Member, writes: dict[bytes, bytes | None]) -> None:
    member.put({key.decode(): value for key, value in writes.items() if value is not None})
    deleted = [key.decode() for key, value in writes.items() if value is None]
    if deleted:
        member.call("/v3/kv/txn", {"success": [delete_operation(key) for key in deleted]})


async def stop_etcd(cluster: Cluster) -> None:
    await cluster.run(cluster.masters[0], f"systemctl stop kublr kublr-kubelet && {LIST_ETCD} -q | xargs docker rm -f")


async def every_command(cluster: Cluster, recording: Recording, teams: int) -> list[Measurement]:
    master = cluster.masters[0]
    member = cluster.member(master)
    operator = Operator(cluster)
    await operator.measure("init", f"root@{master.address}", "--name", NAME)
    await operator.measure_backup()
    await operator.measure("backup list", "backups")
    await operator.measure_fleet()
    for team in range(0, teams, _BUSY_SHARE):
        await asyncio.to_thread(write_keys, member, dict(recording.day_of(team)))
    await operator.measure("check")

    source = ("--snapshot", str(next(cluster.laptop.glob("backups/*.db"))), "--override", "quorum-healthy")
    await operator.measure("plan", *source)
    await operator.measure("restore", *source, *CONFIRMED)
    for name in ("status", "runs", "report"):
        await operator.measure(name)
    await operator.measure("rollback", "--override", "quorum-healthy", *CONFIRMED)
    await operator.measure("finish", *CONFIRMED)

    await operator.measure("backup schedule", *SCHEDULE)
    operator.write_old_backups()
    await operator.measure_jobs("a master's backup job", "backup")
    await operator.measure_jobs("a master's WAL job", "wal")
    await operator.measure("backup status")

    await stop_etcd(cluster)
    await operator.measure("salvage", "--to", "salvaged.db")

    # These come last, because more runs would give `salvage` more kept data to read.
    await cluster.run(master, "systemctl start kublr kublr-kubelet")
    await cluster.wait_healthy(cluster.masters)
    await operator.run("plan", *source, "--out", "saved.plan")
    await operator.measure("apply", "saved.plan", *CONFIRMED)
    await operator.measure_unfinished_runs(*source)
    await operator.measure("restart-workers", *CONFIRMED)
    await operator.measure_put_back()
    return operator.measurements


async def _main(exchange: Path) -> None:
    cluster = Cluster(NamespaceSite(exchange.parent, hosts(NamespaceSite.subnet, masters=1, workers=1)))
    scenario, recording, teams = pickle.loads(exchange.read_bytes())
    try:
        await DemoScenario(cluster, keys=0).bring_up()
        member = cluster.member(cluster.masters[0])
        for team in range(teams):
            await asyncio.to_thread(write_keys, member, dict(recording.objects_of(team)))
        measurements = await scenario(cluster, recording, teams)
    finally:
        await cluster.switch_off()
    exchange.write_bytes(pickle.dumps(measurements))


if __name__ == "__main__":
    asyncio.run(_main(Path(sys.argv[1])))
