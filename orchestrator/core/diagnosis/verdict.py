"""Decide the next step from a cluster's state.

These rules hold for every state:

1. "Fine" needs a yes from every observation.
2. Replacing data needs evidence that it is damaged, that it is not part of the cluster, or that its machine is lost.
3. The smallest remedy wins: a repair, then `join`, then a restore.
4. The newest data of this cluster wins.
5. Every step makes progress, towards a healthy cluster or a question that only the operator can answer.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from enum import StrEnum

from orchestrator.core.diagnosis.state import Cause, ClusterState, Data, Member, Outlook, Service, ServiceKind, Source


class Remedy(StrEnum):
    NONE = "none"
    CONTINUE_RUN = "continue-run"
    REPAIR = "repair"
    FREE_SPACE = "free-space"
    DISARM = "disarm"
    COMPARE_DATA = "compare-data"
    BACK_UP = "back-up"
    REMOVE_MEMBER = "remove-member"
    JOIN = "join"
    RESTORE = "restore"


class Question(StrEnum):
    """What only the operator can find out or provide."""

    IS_MACHINE_LOST = "is-machine-lost"
    WHAT_IS_THE_CAUSE = "what-is-the-cause"
    WHICH_CLUSTER = "which-cluster"
    WHICH_HOST = "which-host"
    WHICH_NEW_MACHINE = "which-new-machine"
    WHERE_IS_A_BACKUP = "where-is-a-backup"
    HOW_TO_LOG_IN = "how-to-log-in"
    DOES_THE_REST_WORK = "does-the-rest-work"


@dataclass(frozen=True, slots=True)
class Verdict:
    """The next step.

    Attributes:
        hosts: The hosts that the step is about. For a restore, those that it leaves out.
        if_lost: The verdict if the operator answers that the machines are lost.
    """

    step: Remedy | Question
    hosts: tuple[str, ...] = ()
    cause: Cause | None = None
    source: Source | None = None
    if_lost: Verdict | None = None


def decide(state: ClusterState) -> Verdict:
    if state.open_run:
        return Verdict(Remedy.CONTINUE_RUN)
    if state.rivals:
        return Verdict(Question.WHICH_CLUSTER)
    # Every other step may restart a member, which then loses what it serves from deleted files.
    if _detached(state) and not state.has_fresh_backup:
        return Verdict(Remedy.BACK_UP, _detached(state))
    # Expired certificates make sound members look dead, and a restore does not renew them.
    certificates = [service for service in state.services if service.kind is ServiceKind.CERTIFICATES]
    if renewal := next(_repairs(certificates), None):
        return renewal
    return next(_steps_with_quorum(state) if state.has_quorum else _steps_without_quorum(state))


def _steps_with_quorum(state: ClusterState) -> Iterator[Verdict]:
    """Yield what there is to do, most urgent first."""
    if _detached(state) and len(state.voters) == 1:
        yield _restore(state)
    yield from _undo_loss(state)
    kept = [member for member in state.members if not member.needs_new_data]
    yield from _repairs(kept)
    if "NOSPACE" in (state.alarms or ()):
        yield Verdict(Remedy.FREE_SPACE)
    yield from _replace_members(state)
    yield from _resolve_corruption(state)
    yield from _repairs(state.services)
    yield from _ask_about_members(state, kept)
    if lost := _hosts(member for member in state.members if member.is_lost):
        yield Verdict(Question.WHICH_NEW_MACHINE, lost)
    yield from _unexplained(state.services)
    yield Verdict(Remedy.NONE if _is_all_confirmed(state) else Question.DOES_THE_REST_WORK)


def _steps_without_quorum(state: ClusterState) -> Iterator[Verdict]:
    kept = [member for member in state.voters if not member.needs_new_data]
    if len(kept) >= state.majority:
        yield from _repairs(kept)
        yield from _ask_about_members(state, kept)
        yield Verdict(Question.WHAT_IS_THE_CAUSE, _hosts(kept))
    else:
        # A restore would fail on the same fault, or miss the data that the fault hides.
        yield from _repairs(member for member in kept if member.fault and member.fault.outlook is not Outlook.STOPPED)
        yield _restore(state)


def _hosts(members: Iterable[Member]) -> tuple[str, ...]:
    return tuple(member.host for member in members)


def _repairs(parts: Iterable[Member | Service]) -> Iterator[Verdict]:
    return (Verdict(Remedy.REPAIR, (part.host,), part.fault) for part in parts if part.fault and part.fault.has_repair)


def _unexplained(parts: Iterable[Member | Service]) -> Iterator[Verdict]:
    return (Verdict(Question.WHAT_IS_THE_CAUSE, (part.host,), part.fault) for part in parts if part.fault)


def _ask_about_members(state: ClusterState, members: list[Member]) -> Iterator[Verdict]:
    if sum(bool(member.reachable) for member in members) >= state.majority:
        yield from _unexplained(members)
    yield from _ask_about_unseen(state)
    yield from _unexplained(members)


def _ask_about_unseen(state: ClusterState) -> Iterator[Verdict]:
    unseen = [member for member in state.members if not (member.reachable or member.is_lost)]
    if alive := _hosts(member for member in unseen if member.in_inventory and not member.is_silent):
        yield Verdict(Question.HOW_TO_LOG_IN, alive)
    if silent := _hosts(member for member in unseen if member.is_silent):
        members = tuple(replace(member, is_lost=member.is_lost or member.is_silent) for member in state.members)
        yield Verdict(Question.IS_MACHINE_LOST, silent, if_lost=decide(replace(state, members=members)))
    if strangers := _hosts(member for member in unseen if not member.in_inventory):
        yield Verdict(Question.WHICH_HOST, strangers)


def _detached(state: ClusterState) -> tuple[str, ...]:
    return _hosts(member for member in state.serving if member.data is Data.ABSENT)


def _undo_loss(state: ClusterState) -> Iterator[Verdict]:
    if state.loss and state.loss.repair:
        yield Verdict(Remedy.REPAIR, (state.loss.finding.host,), state.loss.repair)
    elif state.loss or has_no_agreed_data(state):
        yield _restore(state)


def has_no_agreed_data(state: ClusterState) -> bool:
    """Return whether the members' data differs, and no majority shows which is right."""
    return state.data_agrees is False and not any(member.data is Data.DIVERGED for member in state.members)


def _replace_members(state: ClusterState) -> Iterator[Verdict]:
    """Etcd adds a member only if it hears every voter and has no learner, so other broken ones must leave first."""
    broken = [member for member in state.members if member.needs_new_data]
    yield from (Verdict(Remedy.REMOVE_MEMBER, (member.host,)) for member in broken if not member.in_inventory)
    down = [member for member in state.members if member.is_listed and not member.serves]
    if not all(member.needs_new_data for member in down):
        return
    joinable = [member for member in broken if member.reachable]
    if member := min(joinable, key=lambda member: member not in down, default=None):
        yield from (Verdict(Remedy.REMOVE_MEMBER, (other.host,)) for other in down if other is not member)
        yield Verdict(Remedy.JOIN, (member.host,))


def _resolve_corruption(state: ClusterState) -> Iterator[Verdict]:
    if "CORRUPT" in (state.alarms or ()) and all(member.serves for member in state.voters):
        yield Verdict(Remedy.DISARM if state.data_agrees else Remedy.COMPARE_DATA)


def _restore(state: ClusterState) -> Verdict:
    """Advise a restore, but first ask about unseen masters: they may have the newest data."""
    if question := next(_ask_about_unseen(state), None):
        return question
    masters = [member for member in state.members if member.in_inventory]
    left_out = _hosts(member for member in masters if member.is_lost or not member.configured)
    if len(left_out) == len(masters):
        return Verdict(Question.WHICH_NEW_MACHINE, left_out)
    source = state.named or state.newest_source
    return Verdict(Remedy.RESTORE, left_out, source=source) if source else Verdict(Question.WHERE_IS_A_BACKUP)


def _is_all_confirmed(state: ClusterState) -> bool:
    return (
        all(member.serves and member.reaches_peers and member.data is Data.SOUND for member in state.members)
        and all(service.works for service in state.services)
        and state.alarms == frozenset()
        and state.data_agrees is True
    )
