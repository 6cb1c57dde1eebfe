"""Run one scenario: interrupt a restore, resume it until it is done, and check the final state of the cluster."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace

from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from tests.sim.byzantine_responses import ByzantineHost
from tests.sim.clock import VirtualClock, run_in_virtual_time
from tests.sim.cluster import HOSTS, INVENTORY, RUN, SNAPSHOT, make_plan, make_world
from tests.sim.faults import CallRecord, Faults
from tests.sim.history import RESTORED
from tests.sim.host import RESTORE_DB, STATE, SimHost, VendorBehaviour
from tests.sim.invariants import is_restored
from tests.sim.laptop import LaptopSession, confirm_hook_if_asked, never_started, parked_in_status, restore, resume
from tests.sim.units import ALL, UNIT_DIR
from tests.sim.world import World

TAKEOVER_AFTER_S = 61.0
"""Seconds without a heartbeat after which another laptop may take over a run."""
MAX_LAPTOPS = 8
LATE_ACTIONS_S, POWER_CUT_S = 150.0, 60.0


@dataclass(slots=True)
class ScenarioResult:
    """The result of each laptop's session, the violations, and what the run has left on the hosts."""

    sessions: list[LaptopSession] = field(default_factory=list)
    violations: list[str] = field(default_factory=list)
    leftovers: dict[str, tuple[str, ...]] = field(default_factory=dict)
    commands: int = 0
    lost: tuple[str, ...] = ()
    restore_session: LaptopSession | None = None  # the restore's session, if the scenario tests an undo
    operation: str = ""

    @property
    def calls(self) -> list[CallRecord]:
        """Return the calls of the first laptop."""
        return self.sessions[0].link.calls

    @property
    def resumes(self) -> int:
        return len(self.sessions) - 1

    @property
    def is_done(self) -> bool:
        return self.sessions[-1].is_done

    @property
    def errors(self) -> list[str]:
        """Return each laptop's error type, or an empty string if the laptop crashed or succeeded."""
        return [type(session.error).__name__ if session.error else "" for session in self.sessions]


def run_scenario(
    *faults: Faults,
    wait_s: float = TAKEOVER_AFTER_S,
    vendor: VendorBehaviour | None = None,
    inventory: Inventory = INVENTORY,
    during_pause: Callable[[World], None] | None = None,
    max_laptops: int = MAX_LAPTOPS,
    between: Callable[[World], None] | None = None,
    pause_s: float = 300.0,
    hook_exit_codes: Sequence[int] = (),
    lost: Sequence[str] = (),
    returns_s: float | None = None,
    byzantine: ByzantineHost | None = None,
) -> ScenarioResult:
    """Run a whole scenario in virtual time. The n-th laptop gets the n-th set of faults; further laptops get none.

    ``during_pause`` is called while the operator restores the persistent volumes, and ``between`` after each laptop
    that leaves the run incomplete. ``hook_exit_codes`` holds the exit statuses of the first hooks. ``lost`` names
    masters that are gone before the plan is made; the first of them starts on its old disk ``returns_s`` seconds later.
    With a ``byzantine`` host the run may fail, but its last error must name that host.
    """

    async def main() -> ScenarioResult:
        world = make_world(vendor, inventory)
        world.during_pause, world.pause_s = during_pause, pause_s
        world.checker.hooks.exit_codes += hook_exit_codes
        if byzantine:
            world.byzantine, world.checker.byzantine = replace(byzantine), byzantine.name
            world.checker.watch(world.masters)
        for name in lost:
            world.lose(name)
        world.inventory = world.inventory.leave_out(lost)
        if returns_s is not None:
            asyncio.get_running_loop().call_later(returns_s, world.bring_back, lost[0])
        world.start_ticking()
        scenario = ScenarioResult()
        run = await _run_until_done(world, scenario, faults, wait_s, max_laptops, between)
        await check_final_state(world, scenario, run)
        return scenario

    return run_in_virtual_time(main())


async def _run_until_done(
    world: World,
    scenario: ScenarioResult,
    faults: Sequence[Faults],
    wait_s: float,
    max_laptops: int,
    between: Callable[[World], None] | None,
) -> str:
    """Run one laptop after another until the run is done, and return its id. A run that never started gets a new id."""
    run, has_begun = RUN, False
    for number in range(max_laptops):
        laptop_faults = faults[number] if number < len(faults) else {}
        vendor = world.masters[0].vendor
        plan = make_plan(world.inventory, run, manual=vendor.idle, parks=vendor.parks)
        answers = await confirm_hook_if_asked(world, run, scenario.sessions[-1]) if scenario.sessions else frozenset()
        session = await (
            resume(world, run, laptop_faults, answers) if has_begun else restore(world, plan, laptop_faults)
        )
        scenario.sessions.append(session)
        if session.is_done:
            break
        await check_parked_pods_are_named(world, run)
        if between:
            between(world)
        has_begun = True
        if session.error and never_started(session.error):
            run, has_begun = f"{RUN}{number}", False
        await asyncio.sleep(wait_s)
    return run


async def check_parked_pods_are_named(world: World, run: str) -> None:
    if world.pod_records.parked and any(master.log == RESTORED for master in world.masters):
        named = await parked_in_status(world, run)
        for pod in world.pod_records.parked - named:
            world.checker.report_violation(f"{pod} is parked, and `status` does not say so")


async def check_final_state(world: World, scenario: ScenarioResult, run: str) -> None:
    """Check the cluster after all late actions have finished, and again after a power cut on all masters."""
    scenario.commands = world.checker.commands
    if not scenario.is_done:
        error = scenario.sessions[-1].error
        scenario.violations = [
            *world.checker.violations,
            *([] if names_byzantine_host(world, scenario) else [f"the run never finishes: {error}"]),
        ]
        return
    await asyncio.sleep(LATE_ACTIONS_S)
    scenario.leftovers = leftovers(world, run)
    hosts = [host for host in world.hosts.values() if host.name not in world.lost]
    violations = [
        problem for host in hosts for problem in (*_check_part_files(host, run), *check_host_released(host))
    ] + check_restored(world)
    violations += [problem for host in hosts if not host.is_master for problem in check_watches(world, host)]
    violations += [f"{pod} is left parked" for pod in world.pod_records.parked]
    scenario.lost = tuple(world.lost)
    violations += await check_power_cut(world)
    violations += [f"after a power cut: {problem}" for problem in check_restored(world)]
    scenario.violations = [
        *world.checker.violations,
        *(problem for problem in violations if not world.checker.concerns_byzantine_host(problem)),
    ]


def names_byzantine_host(world: World, scenario: ScenarioResult) -> bool:
    """Return True if the last error names the Byzantine host. Errors that say the run never started are skipped."""
    errors = [session.error for session in scenario.sessions if session.error and not never_started(session.error)]
    return world.byzantine is not None and bool(errors) and world.byzantine.name in errors[-1].message


async def check_power_cut(world: World) -> list[str]:
    """Reboot all masters at once. Return a violation for each master that loses acknowledged writes."""
    before = next(host for host in world.masters if not world.checker.is_byzantine(host.name)).member_data()
    for host in world.masters:
        host.reboot(asyncio.get_running_loop().time())
    await asyncio.sleep(POWER_CUT_S)
    histories = ((host.name, host.member_data()) for host in world.masters)
    return [
        f"{name}: a power cut after the run loses acknowledged writes"
        for name, after in histories
        if before and after and not after.extends(before)
    ]


def _check_part_files(host: SimHost, run: str) -> list[str]:
    """Return a violation for each part file that a completed restore has left on a host."""
    return [f"{host.name}: {path} is left behind" for path in _files_of_run(host, run) if ".part" in path]


def check_host_released(host: SimHost) -> list[str]:
    """Return violations for what a completed run may not leave: files outside its directory, and stopped units."""
    paths = [path for path in host.disk.files if path.startswith((f"{UNIT_DIR}/", "/etc/hosts."))]
    paths += [
        path for name in ("hold", "kubelet.hold", "claim", "alive") if host.disk.is_file(path := f"{STATE}/{name}")
    ]
    violations = [f"{host.name}: {path} is left behind" for path in paths]
    violations += [f"{host.name}: {unit} is left stopped" for unit in ALL if not host.units.is_active(unit)]
    return (
        violations
        if host.disk.text("/etc/hosts") == HOSTS.strip()
        else [*violations, f"{host.name}: its hosts file is changed"]
    )


def check_watches(world: World, worker: SimHost) -> list[str]:
    """Return a violation if a worker's pods predate the restore, although the policy restarts them."""
    markers = [(host, path) for host in world.masters for path in host.disk.files if "/start.lift/" in path]
    starts = [int(host.disk.text(path).split()[1]) for host, path in markers if path.endswith("/started")]
    clock = VirtualClock()
    since_s = clock.time() - clock.monotonic() + worker.pods_since_s
    restarts_pods = world.inventory.policies.workers.restart in (Restart.REBOOT, Restart.PODS)
    return [f"{worker.name}: its pods keep stale watches"] if restarts_pods and starts and since_s < min(starts) else []


def check_serving(world: World, host: SimHost) -> list[str]:
    return [] if world.api_ready(host) else [f"{host.name} does not serve"]


def check_restored(world: World) -> list[str]:
    violations = []
    for host in world.masters:
        if not is_restored(host.member_data(), SNAPSHOT):
            violations.append(f"{host.name} is not restored")
        violations += check_serving(world, host)
        if host.disk.is_file(RESTORE_DB):
            violations.append(f"{host.name}: restore.db is still armed")
    return violations


def leftovers(world: World, run: str) -> dict[str, tuple[str, ...]]:
    """Return what a run leaves on each host, without the parts that depend on the attempt or on timing."""
    return {host.name: (*_stable_files(host, run), *_host_state(host)) for host in world.hosts.values()}


def _stable_files(host: SimHost, run: str) -> list[str]:
    known_to_differ = ("/steps/", "/member/", "restore.db.kr-", "/witnessed")  # a reboot kills the hash recorder
    paths = _files_of_run(host, run)
    return sorted(path.replace(run, "RUN") for path in paths if not any(part in path for part in known_to_differ))


def _files_of_run(host: SimHost, run: str) -> list[str]:
    """Return the files that belong to no other run. A run that never started leaves its plan in its own directory."""
    return [path for path in host.disk.files if RUN not in path or f"{run}/" in path]


def _host_state(host: SimHost) -> list[str]:
    hosts_file = host.disk.text("/etc/hosts")
    return [*(f"{unit} runs" for unit in sorted(host.units.since)), f"hosts file: {hosts_file}"]
