"""The plan's effects on leaders, and the commands that a result prints for them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from orchestrator.core.leaders.cloudnative_pg import reset_delay_command
from orchestrator.core.leaders.system import FAILOVER_DELAY_S, PostgresSystem
from orchestrator.core.leaders.table import SYSTEMS
from orchestrator.core.model.applications import Applications, Effect, EffectKind
from orchestrator.core.model.leaders import Leader, LeaderAction, LeaderState
from orchestrator.core.text import format_duration, join_names

EFFECT_KINDS = {
    LeaderState.CHANGED: EffectKind.LEADER_CHANGED,
    LeaderState.UNKNOWN: EffectKind.LEADER_UNKNOWN,
    LeaderState.UNCHANGED: EffectKind.LEADER_UNCHANGED,
}
_ACTIONS = {
    LeaderAction.KEPT: "--protect will keep {actual}",
    LeaderAction.FENCED: "it will be fenced, and will reject writes until you run the commands in the result",
    LeaderAction.REVERTED: "the record will be reverted, so revert all of its volumes too",
}


def is_preventable(leader: Leader) -> bool:
    is_at_risk = leader.state is not LeaderState.UNCHANGED and leader.action is LeaderAction.NONE
    return is_at_risk and not leader.obstacle


def describe_leader(leader: Leader) -> str:
    """Return the rest of a sentence that starts with the database."""
    system = SYSTEMS[leader.system]
    if leader.state is LeaderState.UNCHANGED:
        state = f"has an unchanged {system.noun}"
        if leader.action is not LeaderAction.FENCED:
            return state
        state += ", which is not on any reachable host"
    elif leader.state is LeaderState.UNKNOWN:
        state = f"may have changed its {system.noun} (unknown)"
    elif leader.actual == leader.restored:
        state = f"has changed its {system.noun}"
    elif leader.actual:
        state = f"has changed its {system.noun} from {leader.restored or 'none'} to {leader.actual}"
    else:
        state = f"has changed its {system.noun}, and the current one is unknown"
    outcome = _ACTIONS.get(leader.action, system.risk).format(actual=leader.actual)
    if leader.obstacle:
        return f"{state}; {outcome}; --protect cannot keep the {system.noun}, because {leader.obstacle}"
    return f"{state}; {outcome}"


def with_leaders(applications: Applications, leaders: Sequence[Leader], *, is_rollback: bool = False) -> Applications:
    """Put the leaders at the top of the effects. Equal sentences are merged, as for thousands of Longhorn replicas."""
    groups = defaultdict(list)
    for leader in sorted(leaders, key=lambda leader: list(LeaderState).index(leader.state)):
        groups[leader.system, describe_leader(leader)].append(leader)
    effects = []
    for (system, description), group in groups.items():
        first = group[0]
        what = description if len(group) == 1 else f"each {description}"
        if is_rollback and is_preventable(first) and first.state is LeaderState.CHANGED:
            what += "; switch it back before the rollback"
        subject = f"{system} {join_names([leader.name for leader in group])}"
        can_protect = is_preventable(first) and not is_rollback
        effects.append(Effect(kind=EFFECT_KINDS[first.state], subject=subject, what=what, is_preventable=can_protect))
    return applications.model_copy(update={"leaders": tuple(leaders), "effects": (*effects, *applications.effects)})


def leader_commands(leaders: Sequence[Leader]) -> Iterator[tuple[str, str]]:
    """Yield a sentence and a command for each thing that the operator must do after the run."""
    for leader in leaders:
        system = SYSTEMS[leader.system]
        if leader.action is LeaderAction.FENCED and isinstance(system, PostgresSystem):
            rule, compare = system.compare_advice(leader)
            yield f"{leader.subject} is fenced. Repeat this until it shows every instance's timeline. {rule}:", compare
            for instance in leader.instances:
                yield f"Only if you chose {instance}, make it the primary:", system.promote_command(leader, instance)
        if leader.old_failover_delay_s is not None:
            delay = format_duration(FAILOVER_DELAY_S)
            sentence = f"{leader.subject} delays a failover by {delay}. Once {leader.actual} is ready, undo that:"
            yield sentence, reset_delay_command(leader)
