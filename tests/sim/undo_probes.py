"""The simulated probes that check an undone run and its leftovers."""

from tests.sim.actions import ScriptCall
from tests.sim.history import MemberHistory
from tests.sim.host import SimHost
from tests.sim.host_scripts import SimScript
from tests.sim.probes import hash_kv, hashkv_round, http_response, report_run_lock
from tests.sim.undo_actions import is_intact
from tests.sim.world import World
from tests.support.facts_text import fact

SCHEDULE_FILES = ("restore.db", "command")


async def observe(world: World, host: SimHost, call: ScriptCall) -> int:
    """Print only the run that holds the host. The real script's other facts come from the simulator's fixed views."""
    call.print_line(fact("hostname", host.name))
    report_run_lock(host, call, call["state"])
    return 0


async def report_leftovers(world: World, host: SimHost, call: ScriptCall) -> int:
    state, run, data, kept = (call[name] for name in ("state", "run", "data", "kept"))
    disk, run_dir = host.disk, f"{state}/{run}"
    if disk.text(f"{run_dir}/kept") == "none":
        call.print_line(fact("kept", "none\n"))
    elif disk.is_file(f"{run_dir}/kept") and disk.is_dir(kept):
        call.print_line(fact("kept", "whole\n"))
    elif disk.is_file(f"{run_dir}/kept") and not disk.is_dir(call["member"]):
        call.print_line(fact("missing", "yes\n"))
    if disk.is_file(f"{run_dir}/claim.released"):
        call.print_line(fact("released", "yes\n"))
    parts = [path for path in disk.files_under(run_dir) if path.startswith(f"{run_dir}/snapshot.db.part.")]
    paths = [f"{run_dir}/snapshot.db", *parts, kept, f"{kept}.part", f"{data}/restore.db.kr-{run}", *call.args]
    call.print_line(fact("made", "".join(f"1\t{path}\n" for path in paths if disk.is_file(path) or disk.is_dir(path))))
    return 0


async def report_stored_data(world: World, host: SimHost, call: ScriptCall) -> int:
    call.print_line(fact("stored_versions", f"clusterVersion{host.data_version}"))
    return 0


async def report_last_words(world: World, host: SimHost, call: ScriptCall) -> int:
    call.print_line(host.last_words)
    return 0


async def is_unstarted(world: World, host: SimHost, call: ScriptCall) -> int:
    steps = call["starts"].rpartition("/")[0]
    begun = [path for path in host.disk.files_under(steps) if path.endswith("/started")]
    if any(path.startswith(call["starts"]) for path in begun):
        call.print_line(f"run {call['run']} has begun to start services")
        return 1
    return 0


async def is_untouched(world: World, host: SimHost, call: ScriptCall) -> int:
    data, kept = call["data"], call["kept"]
    if host.disk.is_dir(kept):
        call.print_line(f"the data from before the restore is in {kept}")
        return 1
    return _check_unscheduled(host, data, call)


def _check_unscheduled(host: SimHost, data: str, call: ScriptCall) -> int:
    for name in SCHEDULE_FILES:
        if host.disk.is_file(f"{data}/{name}"):
            call.print_line(f"{data}/{name} exists")
            return 1
    return 0


async def is_unchanged(world: World, host: SimHost, call: ScriptCall) -> int:
    kept = call["kept"]
    listing = f"{call['state']}/{call['run']}/kept"
    if not host.disk.is_dir(kept):
        call.print_line(f"{kept} is gone")
        return 1
    if not is_intact(host, listing, kept):
        call.print_line(f"{kept} has changed since it was set aside")
        return 1
    return 0


async def is_returned(world: World, host: SimHost, call: ScriptCall) -> int:
    data, member = call["data"], call["member"]
    listing = host.disk.text(f"{call['state']}/{call['run']}/returned")
    if not listing:
        call.print_line("the data from before the restore is not in place yet")
        return 1
    if (listing != "none") != host.disk.is_dir(member):
        call.print_line(f"{member} is gone, or should not be there")
        return 1
    return _check_unscheduled(host, data, call)


async def is_running(world: World, host: SimHost, call: ScriptCall) -> int:
    down = [unit for unit in call.args if not host.units.is_active(unit)]
    for unit in down:
        call.print_line(f"{unit} is inactive")
    return 1 if down else 0


async def report_agreement(world: World, host: SimHost, call: ScriptCall) -> int:
    data, member = call["data"], call["member"]
    listing = f"{call['state']}/{call['run']}/returned"
    facts = _member_facts(world, host, host.etcd, call["hash_at"]) if host.etcd else {"last_words": host.last_words}
    facts["files"] = "".join(f"{host.disk.stat(path)}\n" for path in host.disk.files_under(member))
    facts["armed"] = "".join(f"{name}\n" for name in SCHEDULE_FILES if host.disk.is_file(f"{data}/{name}"))
    if host.disk.is_file(listing):
        facts["returned"] = host.disk.text(listing)
    call.output += [fact(name, value) for name, value in facts.items()]
    return 0


def _member_facts(world: World, host: SimHost, etcd: MemberHistory, hash_at: str) -> dict[str, str]:
    if hash_at in ("", "0"):
        hashes = {"hashkv_now": hash_kv(etcd, 0), **({} if hash_at else hashkv_round(etcd))}
    else:
        hashes = {} if hash_at == "none" else {"round": f"{hash_at}\n", "hashkv_round": hash_kv(etcd, int(hash_at))}
    return {
        **hashes,
        "members": http_response([], f"X-Etcd-Cluster-Id: {etcd.cluster_id}\r\n"),
        "health": http_response({"health": "true"}) if world.has_quorum(host) else "",
    }


UNDO_PROBES: dict[str, SimScript] = {
    "commit/is_returned.sh": is_returned,
    "commit/is_unstarted.sh": is_unstarted,
    "commit/is_untouched.sh": is_untouched,
    "keep/is_unchanged.sh": is_unchanged,
    "observe/leftovers.sh": report_leftovers,
    "observe/last_words.sh": report_last_words,
    "observe/stored_data.sh": report_stored_data,
    "observe/host.sh": observe,
    "start/is_equal.sh": report_agreement,
    "start/is_running.sh": is_running,
}
