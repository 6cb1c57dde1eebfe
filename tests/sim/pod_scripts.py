"""The simulated scripts that stop pods, hold a worker's kubelet and restart the worker."""

import asyncio
import json
from base64 import b64encode
from collections.abc import Sequence
from dataclasses import replace

from tests.sim.actions import ScriptCall
from tests.sim.history import RESTORED
from tests.sim.host import STATE, SimHost
from tests.sim.host_scripts import SimScript, now_s, restart_services, systemctl, true
from tests.sim.pods import STATEFUL, STOP_S
from tests.sim.probes import http_response
from tests.sim.units import KUBELET
from tests.sim.world import World

KUBELET_HOLD = f"{STATE}/kubelet.hold"


async def hold_kubelet(host: SimHost, call: ScriptCall, units: Sequence[str]) -> None:
    host.disk.write(KUBELET_HOLD, " ".join(units))
    await call.pause()
    for unit in units:
        host.units.stop(unit)


async def stop_pods(host: SimHost, call: ScriptCall, pods: set[str]) -> None:
    if pods:
        await call.pause()
        await asyncio.sleep(STOP_S)
        host.pods.running = host.pods.running - pods


async def stop_newer_pods(world: World, host: SimHost, call: ScriptCall) -> int:
    if {"api.kubelet", "workers.restart"} & {record.step for record in host.actions.records(call.run)}:
        return 0
    known = host.disk.text(f"{STATE}/{call['undone']}/pods") or call["known"]
    newer = host.pods.running - set(known.split())
    if not host.pods.running:
        return 0
    if not host.disk.is_file(f"{call.run_dir}/pods"):
        host.disk.write(f"{call.run_dir}/pods", " ".join(host.pods.running))
    host.disk.write(f"{call.run_dir}/newer", "" if known == "unknown" else " ".join(newer))
    if newer & STATEFUL:
        await hold_kubelet(host, call, call.args)
        await stop_pods(host, call, newer & STATEFUL)
    return 0


async def release_kubelet(world: World, host: SimHost, call: ScriptCall) -> int:
    if not host.disk.is_file(KUBELET_HOLD):
        return 0
    deadline_s = now_s() + 30
    while call["limit_s"] and not world.reaches_api(host) and now_s() < deadline_s:
        await asyncio.sleep(1)
    if call["limit_s"] and world.reaches_api(host):
        await stop_pods(host, call, host.pods.running & set(host.disk.text(f"{call.run_dir}/newer").split()))
    call.starts_services = True
    host.units.start(host.disk.text(KUBELET_HOLD).split()[0], now_s())
    await call.pause()
    host.disk.remove(KUBELET_HOLD)
    return 0


async def _stop_all_pods(world: World, host: SimHost, call: ScriptCall) -> None:
    """Stop the pods that the end of Docker would kill."""
    if host.pods.running:
        await hold_kubelet(host, call, call["kubelet_units"].split())
        await stop_pods(host, call, host.pods.running)
    for violation in host.pods.kill(host.pods.running):
        world.checker.report_violation(violation)


async def _await_newer_pods(world: World, host: SimHost, call: ScriptCall) -> None:
    newer = host.pods.running - world.pod_records.bound(RESTORED, host.name)
    deadline_s = now_s() + int(call["patience_s"]) + STOP_S
    while newer & host.pods.mounted and host.units.is_active(KUBELET) and now_s() < deadline_s:
        await asyncio.sleep(1)


def _check_way_back(world: World, host: SimHost) -> None:
    if not world.reaches_api(host):
        world.checker.report_violation(f"{host.name} restarts although it reaches no API server")


async def is_api_reachable(world: World, host: SimHost, call: ScriptCall) -> int:
    if world.reaches_api(host):
        return 0
    call.print_line("no connection")
    return 1


async def restart_worker(world: World, host: SimHost, call: ScriptCall) -> int:
    _check_way_back(world, host)
    if call["patience_s"]:
        await _await_newer_pods(world, host, call)
    await _stop_all_pods(world, host, call)
    code = await restart_services(world, host, call)
    host.disk.remove(KUBELET_HOLD)
    return code


async def reboot_worker(world: World, host: SimHost, call: ScriptCall) -> int:
    _check_way_back(world, host)
    await _stop_all_pods(world, host, call)
    host.disk.remove(KUBELET_HOLD)
    return await systemctl(world, host, replace(call, args=("reboot",)))


async def are_pods_ready(world: World, host: SimHost, call: ScriptCall) -> int:
    return 0 if not host.vendor.has_pods or host.pods.running == host.pods.wanted else 1


async def record_replaced_pods(world: World, host: SimHost, call: ScriptCall) -> int:
    if not host.etcd:
        return 0
    pairs = []
    if world.pod_records.was_ledger_replaced:
        owner = {"kind": "StatefulSet", "controller": True}
        pod = {"metadata": {"uid": "ledger-2", "ownerReferences": [owner]}, "spec": {"nodeName": "worker-1"}}
        key = b64encode(b"/registry/pods/shop/ledger").decode()
        revision = json.loads(call["request"])["min_create_revision"]
        pairs.append({"key": key, "value": b64encode(json.dumps(pod).encode()).decode(), "create_revision": revision})
    await call.pause()
    host.disk.write(f"{call.run_dir}/replaced", http_response({"header": {"revision": 1}, "kvs": pairs}))
    return 0


async def list_or_release_parked(world: World, host: SimHost, call: ScriptCall) -> int:
    if not (host.pods_run and host.api and host.api.port_is_open):
        return 0
    if not world.has_quorum(host):
        if host.log != RESTORED and not call.args:  # an API server that was never stopped lists from its cache
            call.print_line("unready")
            call.print_line("end")
        return 0
    if call.args and not call["attempt"]:
        world.checker.report_violation("a release ignores the lock-out")
    elif call.args and host.actions.newest_attempt(call["run"]) != call["attempt"]:
        return 1
    records = world.pod_records
    parked = records.parked if host.log == RESTORED else records.parked_before
    if call.args and records.binding_s:
        await asyncio.sleep(records.binding_s)
    for uid in () if call.args else parked:
        call.print_line(uid)
    for item in call.args:
        uid = item.split("/")[2]
        if records.refuses_bindings:
            call.print_line(f"{uid} 500 failed calling webhook")
            continue
        call.print_line(f"{uid} {201 if uid in parked else 409}")
        if uid in records.parked and any("db-new" in worker.pods.mounted for worker in world.workers):
            world.checker.report_violation(f"{uid} is released while its rival is mounted")
        parked.discard(uid)
    call.print_line("end")
    return 0


async def await_gone_pods(world: World, host: SimHost, call: ScriptCall) -> int:
    deadline_s = now_s() + int(call["seconds"])
    while host.pods.mounted.issuperset(call.args) and now_s() < deadline_s:
        await asyncio.sleep(1)
    if host.responds:
        for line in (*set(call.args) - host.pods.mounted, "end"):
            call.print_line(line)
    return 0


POD_ACTIONS: dict[str, SimScript] = {
    "api/kubelet.sh": release_kubelet,
    "down/replaced.sh": record_replaced_pods,
    "down/workloads.sh": stop_newer_pods,
    "workers/reboot.sh": reboot_worker,
    "workers/restart.sh": restart_worker,
}
POD_PROBES: dict[str, SimScript] = {
    "api/gone_pods.sh": await_gone_pods,
    "api/parked.sh": list_or_release_parked,
    "observe/host_pods.sh": true,
    "observe/nodes.sh": true,
    "workers/are_pods_ready.sh": are_pods_ready,
    "workers/is_api_reachable.sh": is_api_reachable,
}
