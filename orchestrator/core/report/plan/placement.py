"""Sentences about the Nodes and pods that stay where they are. There may be thousands, so each kind has one line."""

from collections.abc import Iterator

from orchestrator.core.model.applications import WriteKind
from orchestrator.core.model.placement import Placement
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import join_names, pluralize, printable


def placement_lines(plan: Plan, *, shows_all: bool = True) -> tuple[str, ...]:
    """Without ``shows_all``, omit what keeps running."""
    placement = plan.placement
    if placement is None:
        return ()
    kept = _describe_kept(placement) if shows_all else ()
    return tuple(map(printable, (*kept, *_describe_others(placement))))


def _describe_kept(placement: Placement) -> Iterator[str]:
    if nodes := placement.kept_nodes:
        yield f"{pluralize(len(nodes), 'newer Node')} will stay in the cluster: {join_names(nodes)}"
    if pods := placement.kept_pods:
        yield f"{pluralize(len(pods), 'pod')} that only moved or restarted will stay in place: {join_names(pods)}"
    if removed := placement.written(WriteKind.REMOVE_POD):
        yield f"{pluralize(len(removed), 'pod')} of deleted Nodes will be recreated at once: {join_names(removed)}"


def _describe_others(placement: Placement) -> Iterator[str]:
    if placement.why_no_pods:
        yield f"pods that have only moved will restart on their old Nodes, because {placement.why_no_pods}"
    if left := placement.left_nodes:
        yield f"{pluralize(len(left), 'deleted Node')} will stay NotReady unless kubelet still runs: {join_names(left)}"
