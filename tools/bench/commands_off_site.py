"""Measure the archiver's pieces, and a restore from an object store after the master is lost.

What they handle grows with the teams: the snapshot, the piece, the number of pieces, and the store's older backups.
"""

import asyncio
import shutil
from collections.abc import Mapping

from harness.s3 import serving_this_process
from orchestrator.core.backups.wal_pieces import parse_piece
from tools.bench.commands_hosts import CONFIRMED, SCHEDULE, Operator, earlier_names, every_command, write_keys
from tools.bench.commands_workload import Recording
from tools.bench.usage import Measurement
from tools.demo.cluster import NAME, Cluster
from tools.demo.host_files import DATA
from tools.demo.hosts import host_path

_UPLOAD = 'rclone copyto "$FILE" "store:$NAME"'
_STORE = "/root/store"
"""Where the stand-in for rclone puts the files."""
_LOST = ("/etc/kubernetes", f"{DATA}/member", "/var/lib/orchestrator", "/var/backups", _STORE)
_BUSY_SHARE = 10
"""One team in this many writes between two runs of the archiver."""
_OLD_BACKUPS_PER_TEAM = 2
"""With 50 teams, that is nearly a month of the quick start's schedule."""
_ENDING = ".db.age"
_CONFIGMAPS = "/registry/configmaps/t"


async def with_off_site(cluster: Cluster, recording: Recording, teams: int) -> list[Measurement]:
    """Continue after the other commands. Their last restore leaves an empty WAL, so no piece ends a segment."""
    measurements = await every_command(cluster, recording, teams)
    operator = Operator(cluster)
    await _measure_pieces(operator, cluster, recording, teams)
    await _measure_restore(operator, cluster, teams)
    return measurements + operator.measurements


async def _measure_pieces(operator: Operator, cluster: Cluster, recording: Recording, teams: int) -> None:
    """Measure one piece with many teams' writes. Then upload as many further pieces, with one team's writes each."""
    master = cluster.masters[0]
    member = cluster.member(master)
    off_site = ("--with-secrets", "--encrypt-to", operator.public_key, "--upload", _UPLOAD)
    await operator.run("backup", "schedule", *SCHEDULE, *off_site)
    for job in ("backup", "wal", "upload"):  # a timer could split the piece, or upload a newer backup
        await cluster.run(master, f"systemctl stop orchestrator-{job}-{NAME}.timer")
    await operator.run_jobs("wal", "upload")

    for team in range(0, teams, _BUSY_SHARE):
        await asyncio.to_thread(write_keys, member, dict(recording.day_of(team)))
    await operator.measure_jobs("a piece, archived and uploaded", "wal", "upload")
    for team in range(1, teams, _BUSY_SHARE):
        await asyncio.to_thread(write_keys, member, dict(recording.day_of(team)))
        await operator.run_jobs("wal", "upload")


async def _measure_restore(operator: Operator, cluster: Cluster, teams: int) -> None:
    """Raises RuntimeError if the restored cluster lacks a write."""
    master = cluster.masters[0]
    member = cluster.member(master)
    expected = await asyncio.to_thread(member.pairs, _CONFIGMAPS)
    store = host_path(cluster.site, master, _STORE)
    uploaded = {str(path.relative_to(store)): path.read_bytes() for path in store.rglob("*") if path.is_file()}
    await _lose_master(cluster)
    with serving_this_process() as s3:
        s3.objects = uploaded | _old_backups(uploaded, teams * _OLD_BACKUPS_PER_TEAM)
        print(f"{teams:,} teams: {_describe_store(s3.objects, teams)}", flush=True)
        source = ("--snapshot", "s3://bucket/", "--identity", str(operator.key), "--at", "end", "--with-secrets")
        usage = await operator.run("restore", *source, *CONFIRMED)
    operator.measurements.append(Measurement("`restore` from an object store", usage))
    if await asyncio.to_thread(member.pairs, _CONFIGMAPS) != expected:
        raise RuntimeError("the restore from the object store has not replayed every piece")


async def _lose_master(cluster: Cluster) -> None:
    """Leave only the master's programs. The laptop forgets the earlier runs too."""
    master = cluster.masters[0]
    async with cluster.without_power(master):
        for path in _LOST:
            shutil.rmtree(host_path(cluster.site, master, path))
        for unit in host_path(cluster.site, master, "/etc/systemd/system").rglob("orchestrator-*"):
            unit.unlink()
    await cluster.wait_for_ssh(master)
    shutil.rmtree(cluster.laptop / "state")


def _old_backups(uploaded: Mapping[str, bytes], count: int) -> dict[str, bytes]:
    name = _newest_backup(uploaded).removesuffix(_ENDING)
    objects = {}
    for old in earlier_names(count):
        objects[old + _ENDING] = uploaded[name + _ENDING]
        objects[f"{old}.json"] = uploaded[f"{name}.json"].replace(name.encode(), old.encode())
    return objects


def _newest_backup(objects: Mapping[str, bytes]) -> str:
    return max(key for key in objects if key.endswith(_ENDING))


def _describe_store(objects: Mapping[str, bytes], teams: int) -> str:
    pieces = sorted(filter(None, (parse_piece(key.removeprefix("wal/")) for key in objects)))
    later_count = len(range(1, teams, _BUSY_SHARE))
    measured, following, *_ = pieces[-later_count - 1 :]
    piece = f"a piece of {(following.offset - measured.offset) / 1e6:.2f} MB of WAL"
    backup = f"a backup of {len(objects[_newest_backup(objects)]) / 1e6:.1f} MB"
    return f"{piece}; a store of {len(objects):,} keys, with {backup} and {len(pieces)} pieces"
