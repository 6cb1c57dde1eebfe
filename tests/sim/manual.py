"""The simulated scripts of the manual strategy. Each mirrors its real script; one of them runs etcd's own tool."""

from dataclasses import replace

from orchestrator.etcd.ids import parse_initial_cluster, predict_ids
from tests.sim.actions import ScriptCall
from tests.sim.history import RESTORED, from_file, to_file
from tests.sim.host import SimHost
from tests.sim.host_scripts import REFUSED, SimScript, refuses
from tests.sim.probes import has_lifted
from tests.sim.world import World

TOOL = "etcdutl 3.5.21"


async def stage_tool(world: World, host: SimHost, call: ScriptCall) -> int:
    copy = call["copy"]
    host.disk.create(f"{copy}.part", TOOL, synced=False)
    await call.pause()
    host.disk.sync(f"{copy}.part")
    host.disk.move(f"{copy}.part", copy)
    return 0


async def restore(world: World, host: SimHost, call: ScriptCall) -> int:
    path, snapshot, staged, cluster, token = (call[name] for name in ("tool", "snapshot", "staged", "cluster", "token"))
    disk, listing = host.disk, f"{call.run_dir}/staged"
    if disk.is_file(listing):
        return 0
    for old in (f"{staged}.part", staged):
        disk.remove(old)
    if not disk.is_file(path) or not disk.is_file(snapshot):
        return 1
    history = from_file(disk.read(snapshot))
    history = history.bump(int(call["bump"])) if call["bump"] else history
    ids = predict_ids(parse_initial_cluster(cluster), token)
    world.sizes[ids.cluster] = len(ids.members)
    database, wal = f"{staged}.part/member/snap/db", f"{staged}.part/member/wal/0.wal"
    disk.create(database, to_file(replace(history, cluster_id=ids.cluster, log=RESTORED)), synced=False)
    await call.pause()
    disk.create(wal, RESTORED, synced=False)  # the tool writes the WAL last
    await call.pause()
    disk.sync(database, wal)
    disk.move(f"{staged}.part", staged)
    await call.pause()
    disk.create(f"{listing}.part", list_restored(host, f"{staged}/member"), synced=False)
    disk.sync(f"{listing}.part")
    disk.move(f"{listing}.part", listing)
    return 0


def list_restored(host: SimHost, directory: str) -> str:
    """Return what `list_restored` of ``member_files.sh`` prints, which identifies these files uniquely."""
    rows = (
        f"{host.disk.inode(path)} {host.disk.inode(path)} {len(host.disk.read(path))} .{path.removeprefix(directory)}"
        for path in host.disk.files_under(directory)
    )
    return "".join(f"{row}\n" for row in sorted(rows))


def list_old(host: SimHost, directory: str) -> str:
    """Return what `list_old` of ``member_files.sh`` prints."""
    return list_restored(host, directory)


async def is_staged(world: World, host: SimHost, call: ScriptCall) -> int:
    snapshot, sha256, directory = call["path"], call["sha256"], call["staged"]
    disk, listing = host.disk, f"{call['state']}/{call['run']}/staged"
    if not disk.is_file(listing):
        call.print_line("nothing is restored yet")
        return 1
    if list_restored(host, f"{directory}/member").strip() != disk.text(listing):
        call.print_line(f"{directory} has changed since it was restored")
        return 1
    disk.sync(snapshot)
    if not disk.is_file(snapshot) or disk.sha256(snapshot) != sha256:
        call.print_line(f"{snapshot} is not that file")
        return 1
    return 0


async def move_aside(world: World, host: SimHost, call: ScriptCall) -> int:
    member, kept = call["member"], call["kept"]
    disk, listing = host.disk, f"{call.run_dir}/kept"
    if refuses(host, call):
        return REFUSED
    if disk.is_file(listing):
        return 0
    if not disk.is_dir(kept) and not disk.is_dir(member):
        disk.create(listing, "none\n")
        return 0
    with host.working_on_data(call.step):
        if not disk.is_dir(kept):
            disk.move(member, kept)
            await call.pause()
        disk.create(f"{listing}.stats", list_old(host, kept), synced=False)
        await call.pause()
        lines = "".join(f"{disk.stat(path)}\n" for path in disk.files_under(kept))
        disk.create(f"{listing}.part", lines, synced=False)
        disk.sync(f"{listing}.part", f"{listing}.stats")
        disk.move(f"{listing}.part", listing)
    return 0


async def place(world: World, host: SimHost, call: ScriptCall) -> int:
    directory, member = call["staged"], call["member"]
    disk = host.disk
    if disk.text(f"{call.state}/hold") != call.run:
        call.print_line("refused: this host is not held")
        return REFUSED
    if not disk.is_file(f"{call.run_dir}/kept"):
        call.print_line("refused: the current data was not set aside")
        return REFUSED
    if disk.is_dir(f"{directory}/member"):
        if disk.is_dir(member):
            call.print_line(f"refused: {member} is there")
            return REFUSED
        with host.working_on_data(call.step):
            disk.move(f"{directory}/member", member)
            await call.pause()
    return 0


async def is_placed(world: World, host: SimHost, call: ScriptCall) -> int:
    member = call["member"]
    if has_lifted(host, call):
        return 0
    if host.disk.is_dir(member) and list_restored(host, member).strip() == host.disk.text(
        f"{call['state']}/{call['run']}/staged"
    ):
        return 0
    call.print_line(f"{member} is not the data that this run restored")
    return 1


def _is_restored_by_run(host: SimHost, state: str, undone: str, member: str) -> bool:
    database = f"{member}/snap/db"
    if not host.disk.is_file(database):
        return False
    inode = host.disk.inode(database)
    lines = host.disk.text(f"{state}/{undone}/staged").splitlines()
    return any(line.startswith(f"{inode} {inode} ") and line.endswith(" ./snap/db") for line in lines)


async def unplace(world: World, host: SimHost, call: ScriptCall) -> int:
    member, kept, undone, directory = (call[name] for name in ("member", "kept", "undone", "staged"))
    disk = host.disk
    if not disk.is_file(f"{call.state}/{undone}/kept") and not disk.is_dir(kept):
        return 0
    if refuses(host, call, undone):
        return REFUSED
    with host.working_on_data(call.step):
        if disk.is_dir(member) and _is_restored_by_run(host, call.state, undone, member):
            disk.move(member, f"{directory}/member")
            await call.pause()
        if disk.is_dir(kept):
            if disk.is_dir(member):
                call.print_line(f"refused: both {member} and {kept} exist")
                return REFUSED
            disk.move(kept, member)
            await call.pause()
    return 0


async def is_unplaced(world: World, host: SimHost, call: ScriptCall) -> int:
    state, undone, member, kept = (call[name] for name in ("state", "undone", "member", "kept"))
    if host.disk.is_dir(kept):
        call.print_line(f"the data from before the restore is in {kept}")
        return 1
    if _is_restored_by_run(host, state, undone, member):
        call.print_line(f"{member} is the data that run {undone} restored")
        return 1
    return 0


MANUAL_ACTIONS: dict[str, SimScript] = {
    "commit/place.sh": place,
    "commit/unplace.sh": unplace,
    "keep/aside.sh": move_aside,
    "stage/restore.sh": restore,
    "stage/tool.sh": stage_tool,
}
MANUAL_PROBES: dict[str, SimScript] = {
    "commit/is_placed.sh": is_placed,
    "commit/is_unplaced.sh": is_unplaced,
    "stage/is_staged.sh": is_staged,
}
