"""The scripts and tools of a simulated host. Each mirrors the real script or tool that it is registered for.

The product may use only registered commands; the simulator raises an error for any other. An effect that takes time
has a pause, in which the process can die.
"""

import asyncio
import hashlib
import json
from collections.abc import Awaitable, Callable

from tests.sim.actions import ScriptCall
from tests.sim.history import to_file
from tests.sim.hooks import run_hook
from tests.sim.host import SimHost
from tests.sim.world import World

REFUSED, LOCKED_BY_OTHER = 3, 11
HASH_TRIES, HASH_QUICK_TRIES = 570, 300

SimScript = Callable[[World, SimHost, ScriptCall], Awaitable[int]]


def now_s() -> float:
    return asyncio.get_running_loop().time()


# --- claim, release ---------------------------------------------------------------------------------------


async def take_run_lock(world: World, host: SimHost, call: ScriptCall) -> int:
    disk, host_run_lock, own_run_lock = host.disk, f"{call.state}/claim", f"{call.run_dir}/claim"
    undone = call["undone"]
    is_claimed = disk.is_file(host_run_lock)
    if is_claimed and not any(f'"run":"{run}"' in disk.text(host_run_lock) for run in (call.run, undone or call.run)):
        call.print_line(disk.text(host_run_lock))
        return LOCKED_BY_OTHER
    if is_claimed and f'"run":"{call.run}"' not in disk.text(host_run_lock):
        disk.write(f"{own_run_lock}.before", disk.read(host_run_lock))
    if undone and disk.is_dir(f"{call.state}/{undone}"):
        await _fence(host, call, undone)
    sha256 = disk.sha256(f"{call.run_dir}/plan.json")
    disk.write(
        f"{own_run_lock}.part",
        f'{{"format":1,"run":"{call.run}","attempt":"{call.attempt}","laptop":"{call["laptop"]}",'
        f'"plan_sha256":"{sha256}","taken_at_utc":"2026-11-22T03:10:09Z"}}\n',
        synced=False,
    )
    disk.sync(f"{own_run_lock}.part")
    await call.pause()
    if is_claimed:
        disk.move(f"{own_run_lock}.part", host_run_lock)
    else:
        disk.move(f"{own_run_lock}.part", own_run_lock)
        await call.pause()
        if not disk.link(own_run_lock, host_run_lock):
            return LOCKED_BY_OTHER
    await call.pause()
    disk.write(f"{call.state}/alive", "")
    host.alive_at_s = now_s()
    return 0


async def stop_heartbeat(world: World, host: SimHost, call: ScriptCall) -> int:
    if f'"run":"{call.run}"' in host.disk.text(f"{call.state}/claim"):
        host.disk.remove(f"{call.state}/alive")
    return 0


async def _fence(host: SimHost, call: ScriptCall, undone: str) -> None:
    """Fence the undone run, so that it can change nothing on this host and no laptop can resume it."""
    directory = f"{call.state}/{undone}"
    newest = host.disk.text(f"{directory}/attempt").partition("-")[0]
    if host.disk.text(f"{directory}/undone", call.run) != call.run:
        host.disk.write(f"{call.run_dir}/undone.before", host.disk.read(f"{directory}/undone"))
    host.actions.write_atomically(f"{directory}/undone", f"{call.run}\n")
    await call.pause()
    host.actions.write_atomically(f"{directory}/attempt", f"{int(newest or 0) + 1}-undone\n")
    await call.pause()


async def withdraw(world: World, host: SimHost, call: ScriptCall) -> int:
    disk, lock_path, own_marker = host.disk, f"{call.state}/claim", f"{call.run_dir}/undone"
    for path in disk.files_under(call.run_dir):
        name = path.removeprefix(f"{call.run_dir}/")
        if not name.startswith(("attempt", "plan.json", "steps/", "claim", "undone")):
            disk.remove(path)
    markers = [path for path in disk.files_under(call.state) if path.endswith("/undone") and path != own_marker]
    disk.write(own_marker, f"{call.run}\n")
    for marker in markers:
        if disk.text(marker) == call.run:
            _put_back(host, f"{own_marker}.before", marker)
    if f'"run":"{call.run}"' in disk.text(lock_path):
        disk.remove(f"{call.state}/alive")
        _put_back(host, f"{call.run_dir}/claim.before", lock_path)
    disk.remove(f"{call.run_dir}/claim")
    return 0


def _put_back(host: SimHost, copy: str, path: str) -> None:
    host.disk.remove(path)
    if host.disk.is_file(copy):
        host.disk.move(copy, path)


async def release(world: World, host: SimHost, call: ScriptCall) -> int:
    lock_path = f"{call.state}/claim"
    if f'"run":"{call.run}"' in host.disk.text(lock_path):
        host.disk.move(lock_path, f"{call.run_dir}/claim.released")
        await call.pause()
    host.disk.remove(f"{call.run_dir}/claim")
    host.disk.remove(f"{call.run_dir}/reserve")
    if not host.disk.is_file(lock_path):
        host.disk.remove(f"{call.state}/alive")
    return 0


# --- before the outage ------------------------------------------------------------------------------------


async def take_safety_snapshot(world: World, host: SimHost, call: ScriptCall) -> int:
    path = f"{call.run_dir}/safety.db"
    if host.disk.is_file(path):
        return 0
    if not host.etcd or not world.has_quorum(host):
        return 1
    host.disk.create(f"{path}.part", to_file(host.etcd), synced=False)
    await call.pause()
    host.disk.sync(f"{path}.part")
    host.disk.move(f"{path}.part", path)
    return 0


async def add_hosts(world: World, host: SimHost, call: ScriptCall) -> int:
    return await _write_hosts(host, call, call.run, call["lines"])


async def remove_hosts(world: World, host: SimHost, call: ScriptCall) -> int:
    return await _write_hosts(host, call, call["undone"] or call.run, "")


async def _write_hosts(host: SimHost, call: ScriptCall, run: str, block: str) -> int:
    path = call["hosts"]
    begin, end, directory = f"# orchestrator {run} begin", f"# orchestrator {run} end", f"{call.state}/{run}"
    before = f"{directory}/hosts.before"
    if not host.disk.is_file(before):
        host.disk.write(before, host.disk.read(path))
    lines: list[str] = []
    in_block = False
    for line in host.disk.read(path).decode().splitlines():
        in_block = in_block or line == begin
        if not in_block:
            lines.append(line)
        in_block = in_block and line != end
    if block:
        lines += [begin, block, end]
    new = "".join(f"{line}\n" for line in lines)
    if not block and host.disk.text(before) == new.rstrip("\n"):
        new = host.disk.read(before).decode()
    host.disk.write(f"{directory}/hosts.new", new)
    host.disk.write(f"{path}.kr-{run}", new, synced=False)
    host.disk.sync(f"{path}.kr-{run}")
    await call.pause()
    host.disk.move(f"{path}.kr-{run}", path)
    return 0


# --- stop and hold ----------------------------------------------------------------------------------------


async def hold(world: World, host: SimHost, call: ScriptCall) -> int:
    path = f"{call.state}/hold"
    host.disk.create(f"{path}.part", f"{call.run}\n", synced=False)
    host.disk.sync(f"{path}.part")
    host.disk.move(f"{path}.part", path)
    for unit in call.args:
        await call.pause()
        drop_in = f"{call['folder']}/{unit}.d/50-orchestrator-hold.conf"
        host.disk.write(drop_in, f"[Unit]\nConditionPathExists=!{path}\n", synced=False)
        host.disk.sync(drop_in)
    await call.pause()
    host.units.reload()
    return 0


async def lift(world: World, host: SimHost, call: ScriptCall) -> int:
    path, owner = f"{call.state}/hold", call["undone"] or call.run
    if host.disk.text(path, owner) != owner:
        return 1
    host.disk.remove(path)
    return 0


async def remove_hold(world: World, host: SimHost, call: ScriptCall) -> int:
    for unit in call.args:
        await call.pause()
        host.disk.remove(f"{call['folder']}/{unit}.d/50-orchestrator-hold.conf")
    await call.pause()
    host.units.reload()
    return 0


async def systemctl(world: World, host: SimHost, call: ScriptCall) -> int:
    verb, *units = call.args
    match verb:
        case "stop":
            for unit in units:
                host.units.stop(unit)
                await call.pause()
            host.stop_containers()
        case "start":
            call.starts_services = True
            for unit in units:
                if not unit.startswith("-"):
                    host.units.start(unit, now_s())
        case "reboot":
            world.on_worker_restart(host, call.run)
            host.reboot(now_s(), graceful=True)
        case _:
            raise UnknownCommandError(f"systemctl {verb}")
    return 0


async def start(world: World, host: SimHost, call: ScriptCall) -> int:
    program, *args = call.args
    assert program == "systemctl"
    call.args = tuple(args)
    code = await systemctl(world, host, call)
    host.actions.spawn(_record_first_hash(host, int(call["revision"]), f"{call.run_dir}/witnessed"))
    return code


async def _record_first_hash(host: SimHost, revision: int, path: str) -> None:
    """Wait on the host until the member reports its hash, then record the hash. A power cut kills this process."""
    for tries in range(HASH_TRIES):
        if host.disk.is_file(path):
            return
        if host.etcd and (host.etcd.can_hash(revision) or host.etcd.revision == revision):
            host.disk.create(path, json.dumps(host.etcd.hash_response(revision)))
            return
        await asyncio.sleep(0.2 if tries < HASH_QUICK_TRIES else 2)


async def restart_services(world: World, host: SimHost, call: ScriptCall) -> int:
    for unit in call.args:
        host.units.stop(unit)
        await call.pause()
    host.stop_containers()
    world.on_worker_restart(host, call.run)
    call.starts_services = True
    host.units.start(call.args[0], now_s())
    if call["pods"] or not host.vendor.pods_outlive:
        await call.pause()
        host.pods_since_s = now_s()
    return 0


# --- keep, commit, start ----------------------------------------------------------------------------------


def refuses(host: SimHost, call: ScriptCall, undone: str = "") -> bool:
    """Return True if etcd's data may not be changed. Scripts recheck the hold file and etcd under the lock."""
    if host.disk.text(f"{call.state}/hold") not in (call.run, undone or call.run):
        call.print_line("refused: this host is not held")
        return True
    if host.etcd:
        call.print_line("refused: etcd is running")
        return True
    return False


async def keep(world: World, host: SimHost, call: ScriptCall) -> int:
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
        disk.create(f"{listing}.sums", "\n".join(checksums(host, kept)), synced=False)
        if not disk.is_dir(member):
            disk.remove(f"{kept}.part")
            for path in disk.files_under(kept):
                disk.create(f"{kept}.part{path.removeprefix(kept)}", disk.read(path), synced=False)
                await call.pause()
            disk.move(f"{kept}.part", member)
            await call.pause()
        lines = "".join(f"{disk.stat(path)}\n" for path in disk.files_under(member))
        disk.create(f"{listing}.part", lines, synced=False)
        await call.pause()
        disk.sync(f"{listing}.part", f"{listing}.sums")
        disk.move(f"{listing}.part", listing)
    return 0


def checksums(host: SimHost, directory: str) -> list[str]:
    return [f"{host.disk.sha256(path)}  .{path.removeprefix(directory)}" for path in host.disk.files_under(directory)]


async def schedule(world: World, host: SimHost, call: ScriptCall) -> int:
    sha256, armed = call["sha256"], f"{call['data']}/restore.db"
    if refuses(host, call):
        return REFUSED
    if host.disk.is_file(armed):
        if host.disk.sha256(armed) == sha256:
            return 0
        host.disk.move(armed, f"{armed}.kr-{call.run}-{call.attempt}")
    with host.working_on_data(call.step):
        content = host.disk.read(call["snapshot"])
        host.disk.create(
            armed, content[: len(content) // 2], synced=False
        )  # the vendor does not document that its copy is atomic
        await call.pause()
        host.disk.write(armed, content, synced=False)
        await call.pause()
    return 0


async def disarm(world: World, host: SimHost, call: ScriptCall) -> int:
    data = call["data"]
    if not host.disk.is_file(f"{data}/restore.db"):
        return 0
    if host.etcd is None:
        return 3
    host.disk.move(f"{data}/restore.db", f"{data}/restore.db.kr-{call.run}")
    return 0


async def clear_alarms(world: World, host: SimHost, call: ScriptCall) -> int:
    return 1 if host.etcd is None else 0  # no simulated snapshot has an alarm


# --- small tools ------------------------------------------------------------------------------------------


async def kill_api_server(world: World, host: SimHost, call: ScriptCall) -> int:
    """Kill the API server, which closes its port at the first signal and hangs until the second."""
    if host.api:
        host.api.port_is_open = False
        await call.pause()
    host.api = None
    return 0


async def release_leases(world: World, host: SimHost, call: ScriptCall) -> int:
    """Check that no old control plane is alive. A simulated API server stands for its host's controllers too."""
    if has_late_marker(host, call) or not host.etcd:
        return 0
    for master in world.masters:
        if master.api and master.api.cached_log != host.etcd.log:
            world.checker.report_violation(f"{master.name}: an old controller is alive when the Leases are released")
    return 0


def has_late_marker(host: SimHost, call: ScriptCall) -> bool:
    return any(path.startswith(f"{call.run_dir}/steps/{call['late']}") for path in host.disk.files)


async def kill_etcd(world: World, host: SimHost, call: ScriptCall) -> int:
    """Kill an etcd that Docker has left running."""
    if host.etcd:
        await call.pause()
    host.kill_etcd()
    return 0


async def transfer_leadership(world: World, host: SimHost, call: ScriptCall) -> int:
    """Do nothing: a simulated member does not transfer leadership when it stops."""
    return 0


async def true(world: World, host: SimHost, call: ScriptCall) -> int:
    return 0


async def shell(world: World, host: SimHost, call: ScriptCall) -> int:
    flag, text = call.args
    if flag != "-c" or not text.startswith("exit "):
        raise UnknownCommandError(f"sh {flag} {text}")
    return int(text.removeprefix("exit "))


async def hook(world: World, host: SimHost, call: ScriptCall) -> int:
    return await run_hook(world.checker.hooks, host.name, call)


async def test(world: World, host: SimHost, call: ScriptCall) -> int:
    flag, path = call.args
    if flag != "-s":
        raise UnknownCommandError(f"test {flag}")
    return 0 if host.disk.is_file(path) and host.disk.read(path) else 1


async def stat(world: World, host: SimHost, call: ScriptCall) -> int:
    *flags, path = call.args
    if flags not in (["-c", "%s"], ["-L", "-c", "%s"]):
        raise UnknownCommandError(f"stat {flags}")
    if not host.disk.is_file(path):
        return 1
    call.print_line(str(len(host.disk.read(path))))
    return 0


async def remove(world: World, host: SimHost, call: ScriptCall) -> int:
    flag, *paths = call.args
    if flag != "-f":
        raise UnknownCommandError(f"rm {flag}")
    for path in paths:
        host.disk.remove(path)
    return 0


async def checksum_head(world: World, host: SimHost, call: ScriptCall) -> int:
    path, length = call["path"], call["bytes"]
    if not host.disk.is_file(path):
        return 1
    call.print_line(f"{hashlib.sha256(host.disk.read(path)[: int(length)]).hexdigest()}  -")
    return 0


class UnknownCommandError(AssertionError):
    """Raised for a command that the simulator does not know, and that the product therefore may not use."""


ACTIONS: dict[str, SimScript] = {
    "api/lift.sh": lift,
    "api/leases.sh": release_leases,
    "api/proxy.sh": true,  # no simulated host runs kube-proxy
    "claim/end_heartbeat.sh": stop_heartbeat,
    "claim/take.sh": take_run_lock,
    "claim/withdraw.sh": withdraw,
    "commit/schedule.sh": schedule,
    "env": hook,
    "keep/copy.sh": keep,
    "release/claim.sh": release,
    "release/hold.sh": remove_hold,
    "release/host.sh": release,
    "release/hosts.sh": remove_hosts,
    "resolve/hosts.sh": add_hosts,
    "rm": remove,
    "safeguard/take.sh": take_safety_snapshot,
    "sh": shell,
    "start/disarm.sh": disarm,
    "api/clear-alarms.sh": clear_alarms,
    "start/lift.sh": lift,
    "start/services.sh": start,
    "stop/hold.sh": hold,
    "stop/processes.sh": kill_api_server,
    "down/last.sh": transfer_leadership,
    "down/processes.sh": kill_etcd,
    "systemctl": systemctl,
    "true": true,
}
"""The scripts and tools that change a host, by name."""

TOOLS: dict[str, SimScript] = {"stat": stat, "observe/head.sh": checksum_head, "test": test, "true": true}
