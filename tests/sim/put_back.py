"""The simulated scripts of `put-back` and its undo, and the plan that uses them."""

import hashlib

from orchestrator.core.backups.catalog import FileFingerprint
from orchestrator.core.model.plan import Estimate, Plan, PlanKind
from orchestrator.core.plans.put_back import HostFileSet, PutBackPlanner
from orchestrator.core.plans.summary import binding_facts
from orchestrator.core.scripts import scripts_used_by
from tests.sim.actions import ScriptCall
from tests.sim.cluster import INVENTORY, LAPTOP, RUN, SNAPSHOT_FILE
from tests.sim.host import SimHost
from tests.sim.host_scripts import SimScript
from tests.sim.world import World
from tests.support import builders

PATHS = ("/etc/kubernetes/admin.conf", "/etc/kubernetes/pki/ca.crt", "/etc/kubernetes/pki/ca.key")
OLD = {PATHS[0]: "renewed since the backup"}
"""The files that a master has at these paths before the run."""


def archive_content(path: str) -> str:
    """Return the archive's content for a path."""
    return f"{path} of the archive"


def make_put_back_plan() -> Plan:
    """Build the plan that writes these files on two of three masters, with the product's planner."""
    sent = FileFingerprint(size_bytes=len(SNAPSHOT_FILE), sha256=hashlib.sha256(SNAPSHOT_FILE).hexdigest())
    changes = dict.fromkeys(("master-1", "master-3"), HostFileSet(sent, PATHS, ("kublr.service",)))
    phases = PutBackPlanner(INVENTORY, changes, RUN, LAPTOP).phases()
    return Plan(
        kind=PlanKind.PUT_BACK,
        run=RUN,
        made_at_utc=builders.MADE_AT_UTC,
        tool_version="0.1.0",
        inventory=INVENTORY,
        facts=binding_facts(INVENTORY, builders.masters(quorum=True)),
        estimate=Estimate(upload_bytes=0, kept_bytes=0, outage_s=0, total_s=1),
        files=scripts_used_by(phases, builders.scripts()),
        phases=phases,
    )


async def unpack(world: World, host: SimHost, call: ScriptCall) -> int:
    directory = call["folder"]
    host.disk.remove(f"{directory}.part")
    host.disk.remove(directory)
    for path in PATHS:
        host.disk.write(f"{directory}.part{path}", archive_content(path))
        await call.pause()
    host.disk.move(f"{directory}.part", directory)
    return 0


async def is_unpacked(world: World, host: SimHost, call: ScriptCall) -> int:
    return 0 if host.disk.is_dir(call["folder"]) else 1


def _aside_path(path: str, run: str) -> str:
    directory, _, name = path.rpartition("/")
    return f"{directory}/.kr-{run}.{name}"


async def write(world: World, host: SimHost, call: ScriptCall) -> int:
    """Write the files. Like the real script, record each change before making it."""
    disk, placed = host.disk, f"{call.run_dir}/placed"
    for path in call.args:
        new, old = f"{call['from']}{path}", _aside_path(path, call.run)
        if disk.is_file(path) and disk.read(path) == disk.read(new):
            continue
        previous_state = "aside" if disk.is_file(old) else "old" if disk.is_file(path) else "new"
        if previous_state != "aside":
            disk.write(placed, f"{_read_or_empty(host, placed)}{previous_state}\t{disk.sha256(new)}  -\t{path}\n")
            await call.pause()
        disk.create(f"{old}.part", disk.read(new))
        await call.pause()
        if previous_state == "old":
            disk.move(path, old)
            await call.pause()
        disk.move(f"{old}.part", path)
        await call.pause()
    return 0


def _read_or_empty(host: SimHost, path: str) -> str:
    return host.disk.read(path).decode() if host.disk.is_file(path) else ""


async def is_in_place(world: World, host: SimHost, call: ScriptCall) -> int:
    disk = host.disk
    return 0 if all(disk.text(path) == disk.text(f"{call['from']}{path}", "?") for path in call.args) else 1


async def restore_old_files(world: World, host: SimHost, call: ScriptCall) -> int:
    disk, undone = host.disk, call["undone"]
    for line in reversed(_read_or_empty(host, f"{call.state}/{undone}/placed").splitlines()):
        previous_state, content, path = line.split("\t")
        old = _aside_path(path, undone)
        disk.remove(f"{old}.part")
        if previous_state == "old" and not disk.is_file(old):
            continue
        if disk.is_file(path):
            if f"{disk.sha256(path)}  -" == content:
                disk.remove(path)
            else:
                disk.move(path, _aside_path(path, call.run))
            await call.pause()
        if previous_state == "old":
            disk.move(old, path)
            await call.pause()
    return 0


async def is_old(world: World, host: SimHost, call: ScriptCall) -> int:
    undone = call["undone"]
    paths = [line.split("\t")[2] for line in _read_or_empty(host, f"{call['state']}/{undone}/placed").splitlines()]
    return 1 if any(host.disk.is_file(_aside_path(path, undone)) for path in paths) else 0


async def is_finished(world: World, host: SimHost, call: ScriptCall) -> int:
    return 0 if host.disk.is_file(f"{call['state']}/{call['run']}/finished") else 1


async def list_files(world: World, host: SimHost, call: ScriptCall) -> int:
    for path in filter(host.disk.is_file, call.args):
        call.output.append(f"regular file\t600 root 0 root 0 0\t?\t{host.disk.sha256(path)}\t{path}")
    return 0


PUT_BACK_ACTIONS: dict[str, SimScript] = {
    "commit/files.sh": write,
    "commit/old-files.sh": restore_old_files,
    "stage/unpack.sh": unpack,
}
PUT_BACK_PROBES: dict[str, SimScript] = {
    "commit/is_in_place.sh": is_in_place,
    "commit/is_old_files.sh": is_old,
    "observe/files.sh": list_files,
    "observe/is_finished.sh": is_finished,
    "stage/is_unpacked.sh": is_unpacked,
}
