"""The simulated probes that check an undone run and its leftovers."""

from __future__ import annotations

from tests.sim.acts import Call
from tests.sim.history import History
from tests.sim.host import SimHost
from tests.sim.looks import hash_kv, hashkv_round, http, whose
from tests.sim.programs import Program
from tests.sim.undo_acts import is_intact
from tests.sim.world import World
from tests.support.facts_text import fact

SCHEDULES = ("restore.db", "command")


async def observe(world: World, host: SimHost, call: Call) -> int:
    """Print only the run that holds the host. The real script's other facts come from the simulator's fixed views."""
    call.say(fact("hostname", host.name))
    whose(host, call, call["state"])
    return 0


async def made(world: World, host: SimHost, call: Call) -> int:
    state, run, data, kept = (call[name] for name in ("state", "run", "data", "kept"))
    disk, run_dir = host.disk, f"{state}/{run}"
    if disk.text(f"{run_dir}/kept") == "none":
        call.say(fact("kept", "none\n"))
    elif disk.is_file(f"{run_dir}/kept") and disk.is_folder(kept):
        call.say(fact("kept", "whole\n"))
    elif disk.is_file(f"{run_dir}/kept") and not disk.is_folder(call["member"]):
        call.say(fact("missing", "yes\n"))
    if disk.is_file(f"{run_dir}/claim.released"):
        call.say(fact("released", "yes\n"))
    parts = [path for path in disk.below(run_dir) if path.startswith(f"{run_dir}/snapshot.db.part.")]
    paths = [f"{run_dir}/snapshot.db", *parts, kept, f"{kept}.part", f"{data}/restore.db.kr-{run}", *call.args]
    call.say(fact("made", "".join(f"1\t{path}\n" for path in paths if disk.is_file(path) or disk.is_folder(path))))
    return 0


async def unstarted(world: World, host: SimHost, call: Call) -> int:
    steps = call["starts"].rpartition("/")[0]
    begun = [path for path in host.disk.below(steps) if path.endswith("/started")]
    if any(path.startswith(call["starts"]) for path in begun):
        call.say(f"run {call['run']} has begun to start services")
        return 1
    return 0


async def untouched(world: World, host: SimHost, call: Call) -> int:
    data, kept = call["data"], call["kept"]
    if host.disk.is_folder(kept):
        call.say(f"the old data is in {kept}")
        return 1
    return _check_unscheduled(host, data, call)


def _check_unscheduled(host: SimHost, data: str, call: Call) -> int:
    for name in SCHEDULES:
        if host.disk.is_file(f"{data}/{name}"):
            call.say(f"{data}/{name} exists")
            return 1
    return 0


async def unchanged(world: World, host: SimHost, call: Call) -> int:
    kept = call["kept"]
    listing = f"{call['state']}/{call['run']}/kept"
    if not host.disk.is_folder(kept):
        call.say(f"{kept} is gone")
        return 1
    if not is_intact(host, listing, kept):
        call.say(f"{kept} is no longer what was kept")
        return 1
    return 0


async def returned(world: World, host: SimHost, call: Call) -> int:
    data, member = call["data"], call["member"]
    listing = host.disk.text(f"{call['state']}/{call['run']}/returned")
    if not listing:
        call.say("the old data is not back yet")
        return 1
    if (listing != "none") != host.disk.is_folder(member):
        call.say(f"{member} is gone, or should not be there")
        return 1
    return _check_unscheduled(host, data, call)


async def running(world: World, host: SimHost, call: Call) -> int:
    down = [unit for unit in call.args if not host.units.is_active(unit)]
    for unit in down:
        call.say(f"{unit} is inactive")
    return 1 if down else 0


async def agree(world: World, host: SimHost, call: Call) -> int:
    data, member = call["data"], call["member"]
    listing = f"{call['state']}/{call['run']}/returned"
    facts = _member_facts(world, host, host.etcd, call["hash_at"]) if host.etcd else {}
    facts["files"] = "".join(f"{host.disk.stat(path)}\n" for path in host.disk.below(member))
    facts["armed"] = "".join(f"{name}\n" for name in SCHEDULES if host.disk.is_file(f"{data}/{name}"))
    if host.disk.is_file(listing):
        facts["returned"] = host.disk.text(listing)
    call.said += [fact(name, value) for name, value in facts.items()]
    return 0


def _member_facts(world: World, host: SimHost, etcd: History, hash_at: str) -> dict[str, str]:
    if hash_at in ("", "0"):
        hashes = {"hashkv_now": hash_kv(etcd, 0), **({} if hash_at else hashkv_round(etcd))}
    else:
        hashes = {} if hash_at == "none" else {"round": f"{hash_at}\n", "hashkv_round": hash_kv(etcd, int(hash_at))}
    return {
        **hashes,
        "members": http([], f"X-Etcd-Cluster-Id: {etcd.cluster_id}\r\n"),
        "health": http({"health": "true"}) if world.has_quorum(host) else "",
    }


UNDO_LOOKS: dict[str, Program] = {
    "commit/is_returned.sh": returned,
    "commit/is_unstarted.sh": unstarted,
    "commit/is_untouched.sh": untouched,
    "keep/is_unchanged.sh": unchanged,
    "observe/leftovers.sh": made,
    "observe/host.sh": observe,
    "start/is_equal.sh": agree,
    "start/is_running.sh": running,
}
