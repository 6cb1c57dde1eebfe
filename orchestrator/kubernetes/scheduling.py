"""What a pod requires of its place, from the view `PodScheduling`. Only the scheduler enforces it, and only once."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from orchestrator.kubernetes.outlines import Outline, as_selector


@dataclass(frozen=True, slots=True)
class PodRule:
    """The pods that a required affinity, anti-affinity or spread is about.

    Attributes:
        selector: None selects no pod.
        namespaces: None if a selector chooses them, so that it may be any.
    """

    selector: Mapping[str, Any] | None
    namespaces: frozenset[str] | None


def required_rules(pod: Outline, namespace: str) -> list[PodRule]:
    affinity = pod.spec.affinity
    rules = []
    for kind in (affinity.podAffinity, affinity.podAntiAffinity):
        for term in kind.requiredDuringSchedulingIgnoredDuringExecution:
            namespaces = None if term.HasField("namespaceSelector") else frozenset(term.namespaces or [namespace])
            rules.append(PodRule(_selector_of(term), namespaces))
    spreads = [spread for spread in pod.spec.topologySpreadConstraints if spread.whenUnsatisfiable != "ScheduleAnyway"]
    rules += [PodRule(_selector_of(spread), frozenset([namespace])) for spread in spreads]
    return rules


def _selector_of(rule: Outline) -> Mapping[str, Any] | None:
    return as_selector(rule.labelSelector) if rule.HasField("labelSelector") else None


def is_declared_barrier(taint: Outline) -> bool:
    """Return whether a taint keeps pods away, and stays. The node controller soon corrects its own taints."""
    return taint.effect in ("NoSchedule", "NoExecute") and not taint.key.startswith("node.kubernetes.io/")


def tolerates(pod: Outline, taint: Outline) -> bool:
    """Go by the taint's key and effect. An empty field of a toleration matches any."""
    return any(one.key in ("", taint.key) and one.effect in ("", taint.effect) for one in pod.spec.tolerations)
