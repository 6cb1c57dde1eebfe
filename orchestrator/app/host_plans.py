"""Reads the plan of a run from the masters. `core/plans/agreed.py` decides which one counts."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Mapping

from orchestrator.app.cluster import Cluster
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.stored_plan import parse_plan
from orchestrator.core.text import printable
from orchestrator.engine.host_file import read_bytes
from orchestrator.errors import HaltedError
from orchestrator.etcd.weight import TOO_HEAVY, WEIGHT_MAX, model_weight
from orchestrator.formats import FormatError
from orchestrator.ports import HostError

_BYTES_MAX = 32 << 20
"""A plan grows with the cluster's workers and volumes."""


async def read_plans(cluster: Cluster, run: str, sha256s: Mapping[str, str]) -> dict[str, Plan | None]:
    """The plan of each master, given the sha256 that it told; None for a plan that cannot be read.

    Half of the masters together are trusted with a large plan. Fewer may have made one up to fill the memory: it may
    not be much heavier than that of the others. Raises HaltedError if no master has any.
    """
    plans: dict[str, Plan | None] = dict.fromkeys(sha256s.values())
    errors: list[HaltedError] = []
    holders, most_weight = Counter(sha256s.values()), WEIGHT_MAX
    answering = sum(host.name in cluster.remotes for host in cluster.inventory.masters)
    for name, sha256 in sorted(sha256s.items(), key=lambda told: -holders[told[1]]):
        if plans[sha256]:
            continue
        path = f"{cluster.inventory.host(name).paths.state}/{run}/plan.json"
        try:
            text = await read_bytes(cluster.remotes[name], path, _BYTES_MAX)
            if hashlib.sha256(text).hexdigest() != sha256:
                continue
            if 2 * holders[sha256] >= answering:
                most_weight = max(most_weight, 2 * model_weight(text))
            elif model_weight(text) > most_weight:
                errors.append(HaltedError(f"{name}: cannot read {path}: {TOO_HEAVY}"))
                continue
            plans[sha256] = _parse(text, run)
        except HostError:
            continue
        except HaltedError as error:
            errors.append(error)
    if not any(plans.values()):
        unknown = HaltedError(f"no master has the plan of run {run}: the run has not begun; make a new plan")
        raise errors[0] if errors else unknown
    return {name: plans[sha256] for name, sha256 in sha256s.items()}


def _parse(text: bytes, run: str) -> Plan:
    """Parse a plan from a host. Raises HaltedError."""
    try:
        plan = parse_plan(text)
    except FormatError as error:
        raise HaltedError(f"the plan of run {run} is {printable(str(error))}") from error
    if plan.run != run:
        raise HaltedError(f"the plan in the folder of run {run} is not its own")
    return plan
