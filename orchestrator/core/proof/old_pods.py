"""Which pods are older than the restored cluster, and so watch with revisions that it has given to other changes.

They matter only without a revision bump: see `core.checks.bump`. Pure; ages, not times, because hosts' clocks differ.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import to_int
from orchestrator.core.timeouts import ASKED_WITHIN_S, LOOK_S
from orchestrator.errors import suggest_command

END_OLD_PODS = suggest_command("restart-workers", "--restart", "pods")
"""The command that ends them."""

FACTS = {"observe/pods.sh": "pods restored"}

OldPods = Mapping[str, tuple[str, ...]]
"""Pods as `NAMESPACE/NAME` by host."""


@dataclass(frozen=True, slots=True)
class Ages:
    """How many seconds ago a run started etcd or the API server on a host, None if none did; and each container of a
    pod, by the pod's name."""

    restored_s: int | None
    containers: tuple[tuple[str, int], ...]


def looks_at_pods(plan: Plan) -> dict[str, Script]:
    """The look at every host of a run after which old watches are blind; none after another run."""
    if plan.kind not in ("restore", "rollback") or plan.bump:
        return {}
    hosts = (*plan.inventory.stopped, *plan.inventory.workers)
    return {
        host.name: Script(file="observe/pods.sh", values={"state": host.paths.state}, timeout_s=LOOK_S)
        for host in hosts
    }


def read_ages(text: str) -> Ages:
    """Parse the output of `observe/pods.sh`."""
    facts = parse_facts(text)
    lines = (line.partition(" ") for line in facts.get("pods", "").splitlines())
    ages = ((name, to_int(age, None)) for age, _, name in lines)
    containers = tuple((name, age) for name, age in ages if age is not None)
    return Ages(to_int(facts.get("restored", ""), None), containers)


def find_old_pods(answers: Mapping[str, Ages]) -> OldPods:
    """The pods with a container that is older than the first restored master."""
    restored_s = max((it.restored_s for it in answers.values() if it.restored_s is not None), default=None)
    if restored_s is None:
        return {}
    # Hosts are not asked at the same moment. What began that short a time before has found no API server any more.
    old = {
        host: tuple(sorted({name for name, age_s in it.containers if age_s > restored_s + ASKED_WITHIN_S}))
        for host, it in answers.items()
    }
    return {host: names for host, names in old.items() if names}
