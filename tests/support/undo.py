"""A run to undo, and lookups in the phases of its undo."""

from collections.abc import Mapping, Sequence

from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import Phase
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.undo.target import RunLeftovers, UndoTarget
from orchestrator.distros import KUBLR
from tests.support.builders import LAPTOP, inventory, masters, plan

UNDO_RUN = "20261122t040000z-aaaa"
MASTERS = ("master-1", "master-2", "master-3")


def records(*steps: str, state: ActionState = ActionState.ENDED) -> dict[str, Sequence[ActionRecord]]:
    return {host: [ActionRecord(step, 1, state, 0) for step in steps] for host in MASTERS}


def undo_target(
    *steps: str,
    kept: Mapping[str, str] | None = None,
    quorum: bool = False,
    volumes: Volumes = Volumes.NONE,
    resolving: bool = True,
    released: bool = False,
    paths: tuple[tuple[str, int], ...] = (),
) -> UndoTarget:
    """Return a run on three masters in which ``steps`` have started on every master."""
    overrides = frozenset(("quorum-healthy",)) if quorum else frozenset[str]()
    cluster, facts_by_host = inventory(volumes=volumes), masters(quorum=quorum, resolving=resolving)
    return UndoTarget(
        plan=plan(cluster, facts_by_host, overrides=overrides),
        inventory=cluster,
        facts_by_host=facts_by_host,
        distro=KUBLR,
        run=UNDO_RUN,
        laptop=LAPTOP,
        records=records(*steps),
        leftovers={host: RunLeftovers((kept or {}).get(host, "whole"), paths, released) for host in MASTERS},
    )


def phase_names(phases: Sequence[Phase]) -> list[str]:
    return [phase.name.value for phase in phases]


def phase_of(phases: Sequence[Phase], name: PhaseName) -> Phase:
    (match,) = [phase for phase in phases if phase.name is name]
    return match


def step_values(phase: Phase, name: str) -> dict[str, dict[str, str | tuple[str, ...]]]:
    """Return the script values of the steps called ``name``, by host."""
    return {step.host: step.act.values for step in phase.steps if step.name == name and isinstance(step.act, Script)}
