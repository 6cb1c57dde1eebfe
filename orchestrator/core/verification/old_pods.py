"""Find the pods that were started before the restore.

Such pods still watch with old revision numbers, which the restored cluster reuses for other changes. This matters only
if the restore does not bump the revision; see `core.checks.bump`. The hosts report ages instead of timestamps, because
their clocks differ.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import to_int
from orchestrator.core.timeouts import MAX_QUERY_SKEW_S, QUERY_S
from orchestrator.errors import suggest_command

RESTART_OLD_PODS = suggest_command("restart-workers", restart="pods")


OldPods = Mapping[str, tuple[str, ...]]
"""The old pods as `NAMESPACE/NAME`, by host."""


@dataclass(frozen=True, slots=True)
class ContainerAges:
    """The ages that one host reports, in seconds.

    Attributes:
        restored_s: How long ago a restore or a rollback started etcd or the API server on this host, or None if that
            has not happened.
        containers: A pair of pod name and age for each container.
    """

    restored_s: int | None
    containers: tuple[tuple[str, int], ...]


def pod_age_queries(plan: Plan) -> dict[str, Script]:
    """Return the query for the container ages, by host.

    The result is empty unless the plan is a restore or a rollback without a revision bump, after which the cluster
    has a quorum.
    """
    if not plan.kind.replaces_data or plan.bump or plan.leaves_no_quorum:
        return {}
    hosts = (*plan.inventory.hosts_to_stop, *plan.inventory.workers)
    return {
        host.name: Script(file="observe/pods.sh", values={"state": host.paths.state}, timeout_s=QUERY_S)
        for host in hosts
    }


def read_ages(text: str) -> ContainerAges:
    facts = parse_facts(text)
    containers = []
    for line in facts.get("pods", "").splitlines():
        age, _, name = line.partition(" ")
        age_s = to_int(age, None)
        if age_s is not None:
            containers.append((name, age_s))
    return ContainerAges(to_int(facts.get("restored", ""), None), tuple(containers))


def find_old_pods(ages_by_host: Mapping[str, ContainerAges]) -> OldPods:
    """Return the old pods. A pod is old if one of its containers started before the first master was restored."""
    restore_ages_s = [ages.restored_s for ages in ages_by_host.values() if ages.restored_s is not None]
    if not restore_ages_s:
        return {}
    # The hosts are not queried at the same moment, so allow a margin. A container that started within this margin
    # cannot have reached the old API servers, which were already down.
    max_age_s = max(restore_ages_s) + MAX_QUERY_SKEW_S
    old = {}
    for host, ages in ages_by_host.items():
        names = {name for name, age_s in ages.containers if age_s > max_age_s}
        if names:
            old[host] = tuple(sorted(names))
    return old
