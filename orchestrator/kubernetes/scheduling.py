"""What a pod requires of its place, from the view `PodScheduling`. Only the scheduler enforces it, and only once."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from orchestrator.kubernetes.outlines import Outline, as_selector

_INTEGER = re.compile(r"0|-?[1-9][0-9]{0,18}")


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
    return any(_matches(toleration, taint) for toleration in pod.spec.tolerations)


def _matches(toleration: Outline, taint: Outline) -> bool:
    """Source: `ToleratesTaint` in k8s.io/api, core/v1/toleration.go. An empty key or effect matches any."""
    if toleration.key not in ("", taint.key) or toleration.effect not in ("", taint.effect):
        return False
    are_numbers = _INTEGER.fullmatch(taint.value) and _INTEGER.fullmatch(toleration.value)
    match toleration.operator:
        case "Exists":
            return True
        case "" | "Equal":
            return bool(taint.value == toleration.value)
        case "Lt" if are_numbers:
            return int(taint.value) < int(toleration.value)
        case "Gt" if are_numbers:
            return int(taint.value) > int(toleration.value)
        case _:
            return False
