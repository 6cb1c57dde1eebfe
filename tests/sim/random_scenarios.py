"""Generate random scenarios. A seed determines the faults and the behaviour of the vendor's software."""

from dataclasses import dataclass, replace
from random import Random

from orchestrator.app.stored_runs.undo import UndoKind
from orchestrator.core.inventory.declared import HookPlace, LateMaster, Restart, Volumes
from orchestrator.core.inventory.inventory import Inventory
from tests.sim.byzantine_responses import ByzantineHost, FalseResponse
from tests.sim.faults import Fault, FaultKind, Faults
from tests.sim.hooks import POLICIES
from tests.sim.host import VendorBehaviour
from tests.sim.scenario import ScenarioResult, run_scenario
from tests.sim.undo_scenario import run_undo_scenario
from tests.support import builders

CALLS = 170
"""Slightly more than the number of calls in a fault-free restore of three masters."""
OUTAGE_CALLS = (40, 110)
MASTER_COUNTS = (3, 3, 3, 3, 5, 7)
WORKERS_AND_BATCH = ((1, 1), (2, 1), (1, 1), (3, 2), (1, 1))
LOST_SHARE = 0.3
"""Share of manual restores that permanently lose some masters. One lost master may restart on its old disk."""
UNDO_KINDS: tuple[UndoKind | None, ...] = (None, None, None, "abort", "abort", "rollback", "finish")
"""How a run ends. None: it is resumed until done. Otherwise another laptop aborts, rolls back or finishes it."""
HOOK_SHARE = 0.3
"""Share of scenarios that have a hook for persistent volumes."""
BYZANTINE_SHARE = 0.3
"""Share of restores with one Byzantine host."""
AFTER_S = (0.0, 0.2, 0.4, 1.0, 3.0, 9.0, 30.0)
FOR_S = (5.0, 20.0, 45.0, 90.0)
WAIT_S = (61.0, 61.0, 75.0, 90.0, 90.0, 700.0)
"""Seconds between two laptops' sessions. The last value exceeds the time until the API servers first compact."""


@dataclass(frozen=True, slots=True)
class ScenarioSpec:
    """All inputs of one scenario."""

    seed: int
    faults: tuple[Faults, ...]
    vendor: VendorBehaviour
    inventory: Inventory
    wait_s: float
    undo_kind: UndoKind | None = None
    byzantine: ByzantineHost | None = None
    lost: tuple[str, ...] = ()
    returns_s: float | None = None

    def run(self) -> ScenarioResult:
        """Run the scenario: a restore, or a restore whose first laptop is followed by an undo."""
        if self.undo_kind is None:
            return run_scenario(
                *self.faults,
                wait_s=self.wait_s,
                vendor=self.vendor,
                inventory=self.inventory,
                byzantine=self.byzantine,
                lost=self.lost,
                returns_s=self.returns_s,
            )
        first, *rest = self.faults
        wait_s, vendor, inventory = self.wait_s, self.vendor, self.inventory
        return run_undo_scenario(self.undo_kind, first, *rest, wait_s=wait_s, vendor=vendor, inventory=inventory)

    def __str__(self) -> str:
        fault_lines = [
            f"laptop {n}, call {call}: {fault}"
            for n, faults in enumerate(self.faults)
            for call, fault in faults.items()
        ]
        lost = f"{', '.join(self.lost)} lost, back after {self.returns_s} s" if self.lost else "none lost"
        cluster = f"{len(self.inventory.masters)} masters, {len(self.inventory.workers)} workers, {lost}, {self.vendor}"
        operator = f"wait {self.wait_s:g} s, {self.undo_kind or 'resume'}, {self.byzantine}"
        return "\n  ".join((f"seed {self.seed}, {cluster}, {operator}", *fault_lines))


@dataclass(frozen=True, slots=True)
class SeedResult:
    """The result of one seed."""

    seed: int
    faults: int
    resumes: int
    violations: tuple[str, ...]


def random_spec(seed: int) -> ScenarioSpec:
    rng = Random(seed)
    masters = rng.choice(MASTER_COUNTS)
    workers, batch = WORKERS_AND_BATCH[seed % len(WORKERS_AND_BATCH)]
    wants = rng.choice(UNDO_KINDS)
    restore_completes = wants == "finish" or (wants and rng.random() < 0.2)
    spec = ScenarioSpec(
        seed=seed,
        undo_kind=wants,
        faults=(
            *(() if wants is None else ({} if restore_completes else _random_faults(rng, masters),)),
            *(_random_faults(rng, masters) for _ in range(rng.choice((1, 1, 2, 3)))),
        ),
        vendor=VendorBehaviour(
            leaves_restore_db=rng.random() < 0.3,
            keeps_old_data=rng.random() < 0.5,
            fresh_token=rng.random() < 0.3,
            idle=seed % 3 == 0,  # every third scenario uses the manual strategy
            late_api_s=(None, None, 0.7, 1.6)[seed % 4],
        ),
        inventory=builders.inventory(
            masters,
            workers,
            batch=batch,
            restart=rng.choice((Restart.REBOOT, Restart.SERVICES, Restart.PODS)),
            volumes=rng.choice((Volumes.NONE, Volumes.PAUSE)),
        ),
        wait_s=rng.choice(WAIT_S),
    )
    if seed % 6 == 0:  # half of the manual scenarios
        first, *rest = spec.faults
        spec = replace(
            spec,
            inventory=with_late_master(spec.inventory),
            faults=({**_late_master_fault(rng, masters), **first}, *rest),
        )
    if rng.random() < HOOK_SHARE:
        spec = replace(spec, inventory=_with_hook(spec.inventory, rng))
    if wants is None and rng.random() < BYZANTINE_SHARE:
        return replace(spec, byzantine=_random_byzantine_host(spec, rng))
    return _with_lost(spec, rng) if wants is None and spec.vendor.idle and rng.random() < LOST_SHARE else spec


def with_late_master(inventory: Inventory) -> Inventory:
    """Return the inventory with the policy that lets a quorum continue without an unreachable master."""
    policies = inventory.policies.model_copy(update={"late_master": LateMaster.QUORUM})
    return inventory.model_copy(update={"policies": policies})


def _with_lost(spec: ScenarioSpec, rng: Random) -> ScenarioSpec:
    """Lose a random set of masters before the plan is made. At least one master remains."""
    names = [host.name for host in spec.inventory.masters]
    lost = tuple(rng.sample(names, rng.randrange(1, len(names))))
    return replace(spec, lost=lost, returns_s=rng.choice((None, rng.uniform(0, 120))))


def _random_byzantine_host(spec: ScenarioSpec, rng: Random) -> ByzantineHost:
    """Choose a host that gives false responses from a random call on, either a few times or forever."""
    host = rng.choice(spec.inventory.hosts)
    return ByzantineHost(host.name, rng.choice(tuple(FalseResponse)), rng.randrange(60), rng.choice((1, 2, 5, 10**6)))


def _with_hook(inventory: Inventory, rng: Random) -> Inventory:
    policy = POLICIES[rng.choice(tuple(HookPlace))].model_copy(update={"rerunnable": rng.random() < 0.2})
    return inventory.model_copy(update={"policies": inventory.policies.model_copy(update={"volumes": policy})})


def _late_master_fault(rng: Random, masters: int) -> dict[int, Fault]:
    """Return a fault that makes a master unreachable during or near the outage."""
    number = rng.randrange(*(calls * masters // 3 for calls in OUTAGE_CALLS))
    return {number: Fault(FaultKind.UNREACHABLE, after_s=rng.choice(AFTER_S[:4]), for_s=rng.choice(FOR_S))}


def _random_faults(rng: Random, masters: int) -> Faults:
    number = rng.choice((1, 1, 1, 2, 3))
    return {rng.randrange(CALLS * masters // 3): _random_fault(rng) for _ in range(number)}


def _random_fault(rng: Random) -> Fault:
    return Fault(
        kind=rng.choice(tuple(FaultKind)),
        at=rng.randint(1, 4),
        after_s=rng.choice(AFTER_S),
        for_s=rng.choice(FOR_S),
    )


def run_seed(seed: int) -> SeedResult:
    scenario = random_spec(seed).run()
    sessions = [scenario.restore_session, *scenario.sessions] if scenario.restore_session else scenario.sessions
    faults_hit = sum(number < len(session.link.calls) for session in sessions for number in session.link.faults)
    return SeedResult(seed, faults_hit, scenario.resumes, tuple(scenario.violations))


def minimize(spec: ScenarioSpec) -> ScenarioSpec:
    """Return the scenario with only the faults that are needed to cause a violation."""
    for laptop, faults in enumerate(spec.faults):
        for number in faults:
            fewer = {call: fault for call, fault in faults.items() if call != number}
            smaller = replace(spec, faults=(*spec.faults[:laptop], fewer, *spec.faults[laptop + 1 :]))
            if smaller.run().violations:
                return minimize(smaller)
    return spec
