"""The simulated read-only scripts (probes) and their output."""

import asyncio
import base64
import json
from collections.abc import Iterator
from datetime import UTC, datetime

from harness.kubernetes_objects import lease_bytes, node_bytes
from tests.sim.actions import ScriptCall
from tests.sim.clock import VirtualClock
from tests.sim.history import MemberHistory
from tests.sim.host import SimHost
from tests.sim.host_scripts import TOOLS, SimScript, now_s
from tests.sim.world import World
from tests.support.facts_text import fact

NODE_GRACE_S = 40


def http_response(value: object, headers: str = "") -> str:
    return f"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n{headers}\r\n{json.dumps(value)}"


async def is_claimed(world: World, host: SimHost, call: ScriptCall) -> int:
    text = host.disk.text(f"{call['state']}/claim", "nobody")
    if f'"run":"{call["run"]}"' in text:
        return 0
    call.print_line(f"held by: {text}")
    return 1


async def is_received(world: World, host: SimHost, call: ScriptCall) -> int:
    path, sha256 = call["path"], call["sha256"]
    host.disk.sync(path)
    if host.disk.is_file(path) and host.disk.sha256(path) == sha256:
        return 0
    call.print_line(f"{path} is not that file")
    return 1


async def is_scheduled(world: World, host: SimHost, call: ScriptCall) -> int:
    return 0 if has_lifted(host, call) else await is_received(world, host, call)


def has_lifted(host: SimHost, call: ScriptCall) -> bool:
    """Return True if the run has already lifted the host's hold, and the call accepts that."""
    return bool(call["lifts"]) and any(path.endswith("/started") for path in host.disk.files_under(call["lifts"]))


async def is_resolved(world: World, host: SimHost, call: ScriptCall) -> int:
    entries = {
        (name, words[0])
        for line in host.disk.text("/etc/hosts").splitlines()
        if (words := line.partition("#")[0].split())
        for name in words[1:]
    }
    unresolved = [pair for pair in call.args if tuple(pair.split("=")) not in entries]
    for pair in unresolved:
        call.print_line(f"{pair} does not resolve")
    return 1 if unresolved else 0


async def is_inactive(world: World, host: SimHost, call: ScriptCall) -> int:
    running = [unit for unit in call.args if host.units.is_active(unit)]
    for unit in running:
        call.print_line(f"{unit} is active")
    return 1 if running else 0


async def has_room(world: World, host: SimHost, call: ScriptCall) -> int:
    return 0  # a simulated disk has no size


async def is_quiet(world: World, host: SimHost, call: ScriptCall) -> int:
    if has_lifted(host, call):
        return 0
    return report_live_processes(host, call)


def report_live_processes(host: SimHost, call: ScriptCall) -> int:
    """Print the live processes of the control plane. Return 1 if there are any."""
    if host.api and host.api.port_is_open:
        call.print_line("port 6443 still listens")
    if host.api:
        call.print_line("kube-apiserver (pid 1) is still running")
    return 1 if call.output else 0


async def is_down(world: World, host: SimHost, call: ScriptCall) -> int:
    if host.etcd:
        call.print_line("an etcd still has its database open")
    report_live_processes(host, call)
    await is_inactive(world, host, ScriptCall(call.args, output=call.output))
    return 1 if call.output else 0


async def is_held(world: World, host: SimHost, call: ScriptCall) -> int:
    if host.disk.text(f"{call['state']}/hold") != call["run"]:
        call.print_line("the hold file is gone")
        return 1
    for unit in call.args:
        if not host.disk.is_file(f"{call['folder']}/{unit}.d/50-orchestrator-hold.conf"):
            call.print_line(f"{unit} is not held")
            return 1
    return 0


async def is_set_aside(world: World, host: SimHost, call: ScriptCall) -> int:
    directory = call["kept"]
    listing = f"{call['state']}/{call['run']}/kept"
    if not host.disk.is_file(listing):
        call.print_line("the current data is not set aside yet")
        return 1
    if host.disk.text(listing) == "none" or host.disk.is_dir(directory):
        return 0
    call.print_line(f"{directory} is gone")
    return 1


async def report_verification(world: World, host: SimHost, call: ScriptCall) -> int:
    directory, data, member, revision = f"{call['state']}/{call['run']}", call["data"], call["member"], call["revision"]
    deadline_s = now_s() + (5 if host.disk.files_under(call["starts"]) else 0)
    while not host.etcd and now_s() < deadline_s:
        await asyncio.sleep(0.3)
    etcd = host.etcd
    files = "".join(f"{host.disk.stat(path)}\n" for path in host.disk.files_under(member))
    armed = "".join(f"{name}\n" for name in ("restore.db", "command") if host.disk.is_file(f"{data}/{name}"))
    cluster = f"X-Etcd-Cluster-Id: {etcd.cluster_id}\r\n" if etcd else ""
    hash_at_revision, hash_now = (hash_kv(etcd, requested) if etcd else "" for requested in (int(revision), 0))
    is_refused = bool(etcd) and '"hash":' not in hash_at_revision
    facts = {
        "hashkv": hash_at_revision,
        **(hashkv_round(etcd) if etcd and is_refused else {}),
        "hashkv_now": hash_now if is_refused else hash_at_revision,
        "members": http_response([], cluster) if etcd else "",
        "health": http_response({"health": "true"}) if call["client_url"] and world.has_quorum(host) else "",
        "files": files,
        "kept": host.disk.text(f"{directory}/kept"),
        "armed": armed,
        "witnessed": host.disk.text(f"{directory}/witnessed"),
    }
    if host.last_words:
        facts["last_words"] = host.last_words
    call.output += [fact(name, value) for name, value in facts.items()]
    return 0


def hash_kv(etcd: MemberHistory, revision: int) -> str:
    """Return etcd's HTTP response. Revision 0 means the newest; etcd rejects a compacted or future revision."""
    if revision and not etcd.can_hash(revision):
        return "HTTP/1.0 400 Bad Request\r\n\r\nmvcc: required revision has been compacted, or is a future revision"
    return http_response(etcd.hash_response(revision or etcd.revision))


def hashkv_round(etcd: MemberHistory) -> dict[str, str]:
    """Return the facts that templates/host/lib/etcd/hashkv.sh prints for a round revision."""
    revision = etcd.revision - etcd.revision % 100
    return {"round": f"{revision}\n", "hashkv_round": hash_kv(etcd, revision)}


async def is_api_ready(world: World, host: SimHost, call: ScriptCall) -> int:
    if world.api_ready(host):
        return 0
    call.print_line("the API server is not ready")
    return 1


async def is_restarted(world: World, host: SimHost, call: ScriptCall) -> int:
    how = call["how"]
    markers = [path for path in host.disk.files_under(call["restarts"]) if path.endswith("/started")]
    if not markers:
        call.print_line("not restarted yet")
        return 1
    boot, began = host.disk.text(markers[-1]).split()
    clock = VirtualClock()
    at_s = host.booted_at_s if how == "reboot" else host.units.since.get(call["kubelet"])
    since = None if at_s is None else int(clock.time() - clock.monotonic() + at_s)
    if since is None or (since < int(began) and (how != "reboot" or boot == str(host.actions.boot))):
        call.print_line("not restarted yet")
        return 1
    if how == "pods" and clock.time() - clock.monotonic() + host.pods_since_s < int(began):
        call.print_line("a pod is not restarted yet")
        return 1
    call.print_line(str(since))
    return 0


async def report_node_lease(world: World, host: SimHost, call: ScriptCall) -> int:
    node = call["node"]
    if not host.etcd or not world.has_quorum(host):
        return 0
    renewed = host.etcd.latest_value(f"leases/{node}")
    objects: dict[str, bytes] = {}
    if renewed:
        at_utc = datetime.fromtimestamp(int(renewed), UTC)
        is_ready = VirtualClock().time() - int(renewed) < NODE_GRACE_S
        objects = {"leases": lease_bytes(node, node, at_utc), "minions": node_bytes(node, is_ready, at_utc)}
    for name in ("leases", "minions"):
        kvs = [{"key": "", "value": base64.b64encode(objects[name]).decode()}] if name in objects else []
        call.print_line(fact(name, http_response({"header": {"revision": str(host.etcd.revision)}, "kvs": kvs})))
    return 0


def _started_steps(host: SimHost, state: str) -> Iterator[tuple[str, str, str]]:
    """Yield the run, the name and the starting time of each step."""
    for path in host.disk.files_under(state):
        if path.endswith("/started"):
            run, _, step, *_ = path.removeprefix(f"{state}/").split("/")
            yield run, step, host.disk.text(path).rpartition(" ")[2]


def list_changes(host: SimHost, state: str) -> str:
    changing = ("api.proven", "commit.", "release.unkeep", "release.old-files")
    return "".join(f"{run} {step}\n" for run, step, _ in _started_steps(host, state) if step.startswith(changing))


def report_run_lock(host: SimHost, call: ScriptCall, state: str) -> None:
    """Print what `run_facts.sh` prints: the run that holds the host, and the attempts that the host knows."""
    disk = host.disk
    if not disk.is_dir(state):
        return
    if disk.is_file(f"{state}/hold"):
        call.print_line(fact("hold", disk.text(f"{state}/hold")))
    attempts = [
        path
        for path in disk.files_under(state)
        if path.endswith("/attempt") and path.count("/") == state.count("/") + 2
    ]
    call.print_line(fact("attempts", "".join(f"{path.split('/')[-2]} {disk.text(path)}\n" for path in attempts)))
    call.print_line(fact("changes", list_changes(host, state)))
    if disk.is_file(f"{state}/claim"):
        silent_s = int(VirtualClock().monotonic() - host.alive_at_s)
        call.print_line(fact("claim", disk.text(f"{state}/claim")))
        call.print_line(fact("silent_s", str(silent_s) if disk.is_file(f"{state}/alive") else "ended"))


async def report_run(world: World, host: SimHost, call: ScriptCall) -> int:
    state, run = call["state"], call["run"]
    disk = host.disk
    report_run_lock(host, call, state)
    if not run:
        locks = (f"{name} {time}\n" for name, step, time in _started_steps(host, state) if step == "claim.take")
        call.print_line(fact("locked_at", "".join(locks)))
    if not run and disk.is_file(f"{state}/claim"):
        run = json.loads(disk.text(f"{state}/claim"))["run"]
    run_dir = f"{state}/{run}"
    if not run or not disk.is_dir(run_dir):
        return 0
    call.print_line(fact("run", run))
    records = host.actions.records(run)
    lines = (
        f"act {record.step} {record.attempt} {record.state} {'-' if record.exit_code is None else record.exit_code}\n"
        for record in records
    )
    call.print_line(fact("acts", "".join(lines)))
    if disk.is_file(f"{run_dir}/undone"):
        call.print_line(fact("undone", disk.text(f"{run_dir}/undone")))
    if disk.is_file(f"{run_dir}/plan.json"):
        call.print_line(fact("plan_sha256", disk.sha256(f"{run_dir}/plan.json")))
    return 0


PROBES: dict[str, SimScript] = TOOLS | {
    "api/is_ready.sh": is_api_ready,
    "claim/is_ours.sh": is_claimed,
    "commit/is_scheduled.sh": is_scheduled,
    "keep/is_set_aside.sh": is_set_aside,
    "observe/run.sh": report_run,
    "resolve/is_resolved.sh": is_resolved,
    "safeguard/has_room.sh": has_room,
    "stage/is_received.sh": is_received,
    "start/is_restored.sh": report_verification,
    "stop/is_held.sh": is_held,
    "stop/is_inactive.sh": is_inactive,
    "stop/is_quiet.sh": is_quiet,
    "down/is_down.sh": is_down,
    "workers/is_node_ready.sh": report_node_lease,
    "workers/is_restarted.sh": is_restarted,
}
"""The read-only scripts, by name."""
