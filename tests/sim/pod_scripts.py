"""The simulated scripts that stop pods, hold a worker's kubelet and restart the worker."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from tests.sim.actions import ScriptCall
from tests.sim.host import STATE, SimHost
from tests.sim.host_scripts import SimScript, now_s, restart_services, systemctl, true
from tests.sim.pods import STATEFUL, STOP_S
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
    known = host.disk.text(f"{STATE}/{call['undone']}/pods") if call["undone"] else call["known"]
    newer = host.pods.running - set(known.split())
    if not host.pods.running:
        return 0
    if not host.disk.is_file(f"{call.run_dir}/pods"):
        host.disk.write(f"{call.run_dir}/pods", " ".join(host.pods.running))
    host.disk.write(f"{call.run_dir}/newer", " ".join(newer))
    if newer & STATEFUL:
        await hold_kubelet(host, call, call.args)
        await stop_pods(host, call, newer & STATEFUL)
    return 0


async def release_kubelet(world: World, host: SimHost, call: ScriptCall) -> int:
    if not host.disk.is_file(KUBELET_HOLD):
        return 0
    if call["limit_s"]:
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


async def restart_worker(world: World, host: SimHost, call: ScriptCall) -> int:
    await _stop_all_pods(world, host, call)
    code = await restart_services(world, host, call)
    host.disk.remove(KUBELET_HOLD)
    return code


async def reboot_worker(world: World, host: SimHost, call: ScriptCall) -> int:
    await _stop_all_pods(world, host, call)
    host.disk.remove(KUBELET_HOLD)
    return await systemctl(world, host, replace(call, args=("reboot",)))


async def are_pods_ready(world: World, host: SimHost, call: ScriptCall) -> int:
    return 0 if not host.vendor.has_pods or host.pods.running == host.pods.wanted else 1


POD_ACTIONS: dict[str, SimScript] = {
    "api/kubelet.sh": release_kubelet,
    "down/workloads.sh": stop_newer_pods,
    "workers/reboot.sh": reboot_worker,
    "workers/restart.sh": restart_worker,
}
POD_PROBES: dict[str, SimScript] = {"workers/are_pods_ready.sh": are_pods_ready, "observe/host_pods.sh": true}
