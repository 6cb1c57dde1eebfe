"""`make bench-commands SHAPE=batch`: `backup` against the commands that it replaces, and `plan` while etcd is down."""

import asyncio
import shutil
from collections import defaultdict
from collections.abc import Iterator, Sequence
from statistics import median

from tools.bench.commands_hosts import Operator, stop_etcd, write_keys
from tools.bench.commands_workload import Recording
from tools.bench.usage import Measurement, ProcessUsage
from tools.demo import etcd
from tools.demo.cluster import NAME, Cluster
from tools.demo.host_files import CERTIFICATES, ETCD_DIRECTORY

BATCH_TEAMS = 600
"""They have 3,000 CronJobs, 9,000 Jobs and 3,600 PVs."""
_ROUNDS = 3
# The demo's SSH server has no SFTP, so `scp` needs its older protocol.
_BY_HAND = f"""
set -e
ssh master-1 {ETCD_DIRECTORY}/etcdctl --endpoints=https://127.0.0.1:{etcd.PORT} --cacert={CERTIFICATES}/etcd/ca.crt \\
    --cert={CERTIFICATES}/etcd/client.crt --key={CERTIFICATES}/etcd/client.key snapshot save /root/by-hand.db
ssh master-1 {ETCD_DIRECTORY}/etcdutl snapshot status /root/by-hand.db
scp -O -F .ssh_config master-1:/root/by-hand.db by-hand.db
ssh master-1 rm /root/by-hand.db
"""


async def back_up_by_hand(operator: Operator) -> None:
    usage = await operator.measure_process("sh", "-c", _BY_HAND)
    without_memory = ProcessUsage(usage.wall_s, usage.cpu_s, anonymous_bytes=0)  # that would be the shell's
    operator.measurements.append(Measurement("`etcdctl`, `etcdutl` and `scp`", without_memory))


async def backup_and_plan(cluster: Cluster, recording: Recording, teams: int) -> list[Measurement]:
    """Every CronJob runs once more after the backup. Then etcd stops, so `plan` must download its database."""
    master = cluster.masters[0]
    backups = cluster.laptop / "backups"
    operator = Operator(cluster)
    await operator.run("init", f"root@{master.address}", "--name", NAME)
    for _ in range(_ROUNDS):
        (cluster.laptop / "by-hand.db").unlink(missing_ok=True)
        shutil.rmtree(backups, ignore_errors=True)
        await back_up_by_hand(operator)
        await operator.measure("backup", "--to", backups.name)
    snapshot = next(backups.glob("*.db"))
    print(f"{teams:,} teams in {snapshot.stat().st_size / 1e6:.0f} MB", flush=True)

    for team in range(teams):
        await asyncio.to_thread(write_keys, cluster.member(master), dict(recording.day_of(team)))
    await stop_etcd(cluster)
    for _ in range(_ROUNDS):
        await operator.measure("plan", "--snapshot", str(snapshot))
    return operator.measurements


def batch_table(measurements: Sequence[Measurement]) -> Iterator[str]:
    """Yield the medians of each command's rounds."""
    rounds = defaultdict(list)
    for measurement in measurements:
        rounds[measurement.name].append(measurement.usage)
    yield "| command | elapsed | CPU | memory | with mapped files |"
    yield "| --- | --: | --: | --: | --: |"
    for name, usages in rounds.items():
        wall_s = median(usage.wall_s for usage in usages)
        cpu_s = median(usage.cpu_s for usage in usages)
        anonymous = _size([usage.anonymous_bytes for usage in usages])
        resident = _size([usage.resident_bytes for usage in usages])
        yield f"| {name} | {wall_s:.1f} | {cpu_s:.1f} | {anonymous} | {resident} |"


def _size(sizes: Sequence[int]) -> str:
    return f"{median(sizes) / 1e6:,.0f} MB" if any(sizes) else "-"
