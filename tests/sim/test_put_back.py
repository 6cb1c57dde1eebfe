"""Interrupt `put-back` at every call: the masters end up with either all new files or all old ones."""

import asyncio
from dataclasses import replace
from functools import cache

import pytest

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.errors import OrchestratorError
from tests.sim import laptop, put_back
from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import OBSERVED, RUN, SimDistro, make_world
from tests.sim.conftest import Sampler
from tests.sim.faults import CRASHES, CallRecord, Fault, FaultKind, Faults
from tests.sim.host import STATE
from tests.sim.laptop import LaptopSession, never_started, restore, resume, undo_run
from tests.sim.put_back import OLD, PATHS, archive_content, make_put_back_plan
from tests.sim.scenario import LATE_ACTIONS_S, TAKEOVER_AFTER_S
from tests.sim.world import World

FAULTS = [
    *(Fault(fault_kind, at=2, after_s=3) for fault_kind in CRASHES),
    Fault(FaultKind.FULL, at=2),
    Fault(FaultKind.REBOOTS, after_s=0.4),
]
NEW = {path: archive_content(path) for path in PATHS}
MAX_LAPTOPS = 6


class StoppedServicesDistro(SimDistro):
    """Masters whose services are stopped, as `put-back` requires."""

    def read_host(self, host: Host, facts: dict[str, str], clock_offset_s: float) -> HostFacts:
        view = super().read_host(host, facts, clock_offset_s)
        return replace(view, machine=replace(view.machine, units=dict.fromkeys(view.machine.units, "inactive")))


@pytest.fixture(autouse=True)
def _services_are_stopped(monkeypatch: pytest.MonkeyPatch) -> None:
    stopped = StoppedServicesDistro(
        OBSERVED.etcd, OBSERVED.control, OBSERVED.new_master_instructions, OBSERVED.default_units
    )
    monkeypatch.setattr(laptop, "OBSERVED", stopped)


def run_put_back(recovery: str, faults: Faults) -> tuple[list[CallRecord], list[str]]:
    """Run `put-back` with these faults, then resume or abort it from other laptops.

    Return the first laptop's calls and the final violations.
    """

    async def main() -> tuple[list[CallRecord], list[str]]:
        world = make_world()
        world.start_ticking()
        for host in world.masters:
            for path, text in OLD.items():
                host.disk.write(path, text)
        first = session = await restore(world, make_put_back_plan(), faults)
        undo = ""
        for _ in range(MAX_LAPTOPS):
            if session.is_done or (session.error and never_started(session.error)):
                break
            await asyncio.sleep(TAKEOVER_AFTER_S)
            session = await resume(world, undo or RUN) if recovery == "resume" or undo else await abort(world)
            undo = session.run or undo
        await asyncio.sleep(LATE_ACTIONS_S)
        return first.link.calls, [*world.checker.violations, *check_masters(world, session, is_undone=bool(undo))]

    return run_in_virtual_time(main())


async def abort(world: World) -> LaptopSession:
    return await undo_run(world, "abort", RUN)


def check_masters(world: World, session: LaptopSession, *, is_undone: bool) -> list[str]:
    """Return the violations in the masters' final state."""
    if not session.is_done:
        return [] if session.error and never_started(session.error) else [f"the run never finishes: {session.error}"]
    violations = []
    for host in world.masters:
        expected = OLD if is_undone or host.name == "master-2" else NEW
        actual = {path: host.disk.text(path) for path in PATHS if host.disk.is_file(path)}
        violations += [f"{host.name} has {actual}"] if actual != expected else []
        violations += [f"{host.name}: {path} is left" for path in host.disk.files_under(f"{STATE}/{RUN}/files")]
        violations += [
            f"{host.name}: {path} is left" for path in host.disk.files_under("/etc/kubernetes") if ".part" in path
        ]
        violations += [f"{host.name} is still claimed"] if host.disk.is_file(f"{STATE}/claim") else []
    return violations


@cache
def calls() -> list[CallRecord]:
    """Return the calls of a run without faults."""
    recorded, violations = run_put_back("resume", {})
    assert violations == []
    return recorded


@pytest.mark.parametrize("recovery", ["resume", "abort"])
@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: str(fault.kind))
def test_files_are_all_new_or_all_old(recovery: str, fault: Fault, sample: Sampler) -> None:
    for number in sample(range(len(calls())), 7, FAULTS.index(fault)):
        assert run_put_back(recovery, {number: fault})[1] == [], calls()[number]


def test_undo_that_skips_old_files_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    async def do_nothing(*_: object) -> int:
        return 0

    last = max(number for number, call in enumerate(calls()) if call.name == "commit.files")
    monkeypatch.setitem(put_back.PUT_BACK_ACTIONS, "commit/old-files.sh", do_nothing)
    monkeypatch.setitem(put_back.PUT_BACK_PROBES, "commit/is_old_files.sh", do_nothing)
    assert [text for text in run_put_back("abort", {last: Fault(FaultKind.DONE)})[1] if " has " in text]


def test_abort_needs_the_same_units_stopped_as_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(laptop, "OBSERVED", OBSERVED)

    before_release = len(calls()) - 3

    async def main() -> OrchestratorError | None:
        world = make_world()
        await restore(world, make_put_back_plan(), {before_release: Fault(FaultKind.DONE)})
        await asyncio.sleep(TAKEOVER_AFTER_S)
        return (await abort(world)).error

    error = run_in_virtual_time(main())
    assert error is not None
    assert error.message.startswith("master-1, master-3: ")
    assert "systemctl stop kublr.service;" in error.message
