"""The simulated scripts that undo a run or remove its leftovers. Each mirrors its real script."""

from tests.sim.actions import ScriptCall
from tests.sim.host import SimHost
from tests.sim.host_scripts import REFUSED, SimScript, checksums, refuses
from tests.sim.manual import list_old
from tests.sim.world import World


async def unschedule(world: World, host: SimHost, call: ScriptCall) -> int:
    undone, armed = call["undone"], f"{call['data']}/restore.db"
    if not host.disk.is_file(armed):
        return 0
    if not any(path.endswith("/started") for path in host.disk.files_under(call["schedules"])):
        call.print_line(f"refused: {armed} is not from run {undone}")
        return REFUSED
    set_aside(host, armed, undone, call)
    await call.pause()
    return 0


async def disarm(world: World, host: SimHost, call: ScriptCall) -> int:
    armed = f"{call['data']}/restore.db"
    if host.disk.text(f"{call.state}/hold") != call.run:
        call.print_line("refused: this host is not held")
        return REFUSED
    if host.disk.is_file(armed):
        set_aside(host, armed, call["undone"], call)
    return 0


def set_aside(host: SimHost, armed: str, undone: str, call: ScriptCall) -> None:
    aside = f"{armed}.kr-{undone}"
    host.disk.move(armed, f"{aside}-{call.run}" if host.disk.is_file(aside) else aside)


async def putback(world: World, host: SimHost, call: ScriptCall) -> int:
    member, kept, undone = call["member"], call["kept"], call["undone"]
    disk, copy = host.disk, f"{kept}.copy"
    if disk.is_dir(kept):
        if refuses(host, call, undone):
            return REFUSED
        with host.working_on_data(call.step):
            if disk.is_dir(member):
                if disk.is_dir(copy):
                    call.print_line(f"refused: both {member} and {copy} exist")
                    return REFUSED
                disk.move(member, copy)
                await call.pause()
            disk.move(kept, member)
            await call.pause()
    disk.remove(f"{kept}.part")
    disk.remove(copy)
    return 0


async def swap(world: World, host: SimHost, call: ScriptCall) -> int:
    data, member, kept, aside, undone = (call[name] for name in ("data", "member", "kept", "aside", "undone"))
    disk, listing = host.disk, f"{call.run_dir}/returned"
    if refuses(host, call):
        return REFUSED
    if disk.is_file(listing):
        return 0
    had_none = disk.text(f"{call.state}/{undone}/kept") == "none"
    with host.working_on_data(call.step):
        if had_none or disk.is_dir(kept):
            if disk.is_dir(member) and not disk.is_dir(aside):
                disk.move(member, aside)
                await call.pause()
            if disk.is_dir(member):
                call.print_line(f"refused: both {member} and {aside} exist")
                return REFUSED
        if disk.is_file(f"{data}/restore.db"):
            set_aside(host, f"{data}/restore.db", undone, call)
            await call.pause()
        if not had_none:
            disk.move(kept, member)
            await call.pause()
        lines = "none\n" if had_none else "".join(f"{disk.stat(path)}\n" for path in disk.files_under(member))
        disk.create(f"{listing}.part", lines, synced=False)
        await call.pause()
        disk.sync(f"{listing}.part")
        disk.move(f"{listing}.part", listing)
    return 0


async def unkeep(world: World, host: SimHost, call: ScriptCall) -> int:
    member, kept, undone = call["member"], call["kept"], call["undone"]
    disk = host.disk
    if not kept.endswith(f".kr-{undone}"):
        return REFUSED
    disk.remove(f"{kept}.part")
    if not disk.is_dir(kept):
        return 0
    if not disk.is_dir(member):
        call.print_line(f"refused: {member} is gone, and {kept} is the only remaining copy")
        return REFUSED
    if not is_intact(host, f"{call.state}/{undone}/kept", kept):
        call.print_line(f"refused: {kept} has changed since it was made")
        return REFUSED
    disk.move(kept, f"{kept}.part")
    await call.pause()
    await remove_all(host, f"{kept}.part", call)
    return 0


def is_intact(host: SimHost, listing: str, kept: str) -> bool:
    """Do what `is_intact` of ``intact.sh`` does."""
    if host.disk.is_file(f"{listing}.sums"):
        return sorted(checksums(host, kept)) == sorted(host.disk.text(f"{listing}.sums").splitlines())
    return host.disk.is_file(f"{listing}.stats") and list_old(host, kept).strip() == host.disk.text(f"{listing}.stats")


async def remove(world: World, host: SimHost, call: ScriptCall) -> int:
    undone = call["undone"]
    for path in call.args:
        suffixes = ("", ".part", ".staged", ".staged.part")
        is_named = path.endswith(tuple(f".kr-{undone}{suffix}" for suffix in suffixes)) or f".kr-{undone}-" in path
        run_dir = f"{call.state}/{undone}"
        if not (
            is_named or path.startswith((f"{run_dir}/snapshot.db", f"{run_dir}/files")) or path == f"{run_dir}/etcdutl"
        ):
            call.print_line(f"refused: {path} is not named after run {undone}")
            return REFUSED
        await remove_all(host, path, call)
    return 0


async def remove_all(host: SimHost, path: str, call: ScriptCall) -> None:
    """Remove files one at a time, so that an action that dies leaves a partial directory."""
    for file in [entry for entry in (path, *host.disk.files_under(path)) if host.disk.is_file(entry)]:
        host.disk.remove(file)
        await call.pause()


UNDO_ACTIONS: dict[str, SimScript] = {
    "commit/disarm.sh": disarm,
    "commit/putback.sh": putback,
    "commit/swap.sh": swap,
    "commit/unschedule.sh": unschedule,
    "release/remove.sh": remove,
    "release/unkeep.sh": unkeep,
    "release/unstage.sh": remove,
}
