"""The story of one chaos run: which faults happen when, and which way leads out. Drawn from a seed; pure."""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass

from tests.e2e.lab.hosts import Host
from tests.e2e.real.faults import KILLS, LAPTOP, LASTING, Fault
from tests.e2e.real.layout import Layout

PHASES = ("stage", "stop", "down", "keep", "commit", "start", "api", "workers")
"""Before, nothing has changed on a host."""
WAYS = ("resume", "resume", "abort", "rollback")
"""What the operator tries first after a failure."""
ON_EACH = 3
"""Runs on one layout before the next one's turn: another layout is another cluster."""
_LONGEST_S = 45.0


@dataclass(frozen=True, slots=True)
class Story:
    """``strategy`` is the option of `restore`; only Kublr has a choice."""

    number: int
    layout: Layout
    faults: tuple[Fault, ...]
    way: str
    strategy: str


def draw(seed: int, number: int, layouts: Sequence[Layout]) -> Story:
    """The story of that number, always the same."""
    chance = random.Random(f"{seed}/{number}")
    layout = layouts[(number - 1) // ON_EACH % len(layouts)]
    hosts = list(layout.hosts.control)
    chance.shuffle(hosts)
    faults = [_fault(chance, layout, hosts) for _ in range(chance.randint(1, 3))]
    faults.sort(key=lambda fault: (PHASES.index(fault.phase), fault.after_s))
    strategy = chance.choice(("aided", "manual"))
    return Story(
        number=number,
        layout=layout,
        faults=tuple(faults),
        way=chance.choice(WAYS),
        strategy=strategy if layout.distribution == "kublr" else "manual",
    )


def _fault(chance: random.Random, layout: Layout, hosts: list[Host]) -> Fault:
    """One fault on the next of the hosts: each host has one at most, so that none cuts another short."""
    phase, after_s = chance.choice(PHASES), chance.uniform(0, 3)
    host = hosts.pop()
    kind = chance.choice((LAPTOP, *LASTING, *_programs(layout, host)))
    if kind == LAPTOP:
        return Fault(kind, "", phase, after_s)
    return Fault(kind, host.name, phase, after_s, chance.uniform(5, _LONGEST_S) if kind in LASTING else 0.0)


def _programs(layout: Layout, host: Host) -> list[str]:
    """The kills that end something on this host."""
    runs = {"etcd"} if host in layout.hosts.masters else set()
    if host in layout.hosts.servers:
        runs |= {"kubelet", "containerd", "kube-apiserver"}
    return [kind for kind, program in KILLS.items() if program in runs]
