"""The scenario of one chaos run, generated from a seed: which faults happen when, and how the operator recovers."""

import random
from collections.abc import Sequence
from dataclasses import dataclass

from harness.lab.hosts import Host
from harness.real.layout import Layout
from tests.e2e.real.faults import KILLS, LAPTOP, LASTING, Fault

PHASES = ("stage", "stop", "down", "keep", "commit", "start", "api", "workers")
"""The phases in which faults can happen. Before these, nothing has changed on any host."""
RECOVERY_COMMANDS = ("resume", "resume", "abort", "rollback")
"""What the operator tries first after a failure."""
RUNS_PER_LAYOUT = 3
"""The number of consecutive runs on one layout. Switching layouts means building a new cluster."""
_LONGEST_S = 45.0


@dataclass(frozen=True, slots=True)
class ChaosScenario:
    """One chaos scenario. ``strategy`` is the value of `restore --strategy`; only Kublr has a choice."""

    number: int
    layout: Layout
    faults: tuple[Fault, ...]
    recovery: str
    strategy: str


def generate_scenario(seed: int, number: int, layouts: Sequence[Layout]) -> ChaosScenario:
    """Generate the scenario for this seed and run number, deterministically."""
    rng = random.Random(f"{seed}/{number}")
    layout = layouts[(number - 1) // RUNS_PER_LAYOUT % len(layouts)]
    hosts = list(layout.hosts.control)
    rng.shuffle(hosts)
    faults = [_fault(rng, layout, hosts) for _ in range(rng.randint(1, 3))]
    faults.sort(key=lambda fault: (PHASES.index(fault.phase), fault.after_s))
    strategy = rng.choice(("aided", "manual"))
    return ChaosScenario(
        number=number,
        layout=layout,
        faults=tuple(faults),
        recovery=rng.choice(RECOVERY_COMMANDS),
        strategy=strategy if layout.distribution == "kublr" else "manual",
    )


def _fault(rng: random.Random, layout: Layout, hosts: list[Host]) -> Fault:
    """Generate a fault for the next host. Each host gets at most one, so that no fault cuts another short."""
    phase, after_s = rng.choice(PHASES), rng.uniform(0, 3)
    host = hosts.pop()
    kind = rng.choice((LAPTOP, *LASTING, *_possible_kills(layout, host)))
    if kind == LAPTOP:
        return Fault(kind, "", phase, after_s)
    return Fault(kind, host.name, phase, after_s, rng.uniform(5, _LONGEST_S) if kind in LASTING else 0.0)


def _possible_kills(layout: Layout, host: Host) -> list[str]:
    """Return the kill faults whose target process runs on this host."""
    runs = {"etcd"} if host in layout.hosts.masters else set()
    if host in layout.hosts.servers:
        runs |= {"kubelet", "containerd", "kube-apiserver"}
    return [kind for kind, program in KILLS.items() if program in runs]
