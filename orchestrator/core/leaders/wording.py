"""The plan's effects on leaders, and the commands that a result prints for them."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from copy import replace

from orchestrator.core.inventory.kubectl import KubectlCommand
from orchestrator.core.leaders.cloudnative_pg import reset_delay_command
from orchestrator.core.leaders.system import FAILOVER_DELAY_S, PostgresSystem
from orchestrator.core.leaders.table import SYSTEMS
from orchestrator.core.model.applications import Applications, Effect, EffectKind
from orchestrator.core.model.leaders import Leader, LeaderAction, LeaderState
from orchestrator.core.text import format_duration, join_names
from orchestrator.errors import NextStep, suggest_external

EFFECT_KINDS = {
    LeaderState.CHANGED: EffectKind.LEADER_CHANGED,
    LeaderState.UNKNOWN: EffectKind.LEADER_UNKNOWN,
    LeaderState.UNCHANGED: EffectKind.LEADER_UNCHANGED,
}
_ACTIONS = {
    LeaderAction.KEPT: "{actual} will stay the primary",
    LeaderAction.FENCED: "it will be fenced, and will reject writes until you run the commands in the result",
    LeaderAction.REVERTED: "the record will be reverted, so revert all of its volumes too",
}
_RESTART = (
    "the primary's pod must restart, and a failover will be delayed until it is ready; "
    "open sessions can prolong that outage by minutes"
)


def describe_leader(leader: Leader) -> str:
    """Return the rest of a sentence that starts with the database."""
    if leader.must_restart:
        return f"{_describe_state(leader)}; {_RESTART}"
    return _describe_state(leader)


def _describe_state(leader: Leader) -> str:
    system = SYSTEMS[leader.system]
    if leader.state is LeaderState.UNCHANGED:
        state = f"has an unchanged {system.noun}"
        if leader.action is not LeaderAction.FENCED:
            return state
        state += ", which is not on any reachable host"
    elif leader.is_disputed:
        state = f"may have changed its {system.noun}: the hosts and the live objects disagree"
    elif leader.state is LeaderState.UNKNOWN:
        state = f"may have changed its {system.noun} (unknown)"
    elif leader.actual == leader.restored:
        state = f"has a {system.noun} of the same name, but with other data"
    elif leader.actual:
        state = f"has changed its {system.noun} from {leader.restored or 'none'} to {leader.actual}"
    else:
        state = f"has changed its {system.noun}, and the current one is unknown"
    outcome = _ACTIONS.get(leader.action, system.risk).format(actual=leader.actual)
    if leader.obstacle:
        return f"{state}; {outcome}; the {system.noun} cannot be kept, because {leader.obstacle}"
    return f"{state}; {outcome}"


def with_leaders(applications: Applications, leaders: Sequence[Leader], *, is_rollback: bool = False) -> Applications:
    effects = (*leader_effects(leaders, is_rollback=is_rollback), *applications.effects)
    return replace(applications, leaders=tuple(leaders), effects=effects)


def with_unedited_leaders(rollback: Applications, leaders: Sequence[Leader]) -> Applications:
    """Replace the leaders of a plain rollback, which cannot delay a failover."""
    others = tuple(effect for effect in rollback.effects if effect.kind not in EFFECT_KINDS.values())
    undelayed = [replace(leader, old_failover_delay_s=None, must_restart=False) for leader in leaders]
    return with_leaders(replace(rollback, effects=others), undelayed, is_rollback=True)


def leader_effects(leaders: Sequence[Leader], *, is_rollback: bool = False) -> list[Effect]:
    """Return the databases first. Equal sentences are merged, as for thousands of Longhorn replicas."""
    groups = defaultdict(list)
    for leader in sorted(leaders, key=lambda leader: (not leader.is_database, list(LeaderState).index(leader.state))):
        groups[leader.system, describe_leader(leader)].append(leader)
    effects = []
    for (system, description), group in groups.items():
        first = group[0]
        what = description if len(group) == 1 else f"each {description}"
        if is_rollback and first.is_at_risk and not first.obstacle and first.state is LeaderState.CHANGED:
            what += "; switch it back before the rollback"
        subject = f"{system} {join_names([leader.name for leader in group])}"
        effects.append(Effect(kind=EFFECT_KINDS[first.state], subject=subject, what=what))
    return effects


def first_release_step(leaders: Sequence[Leader], kubectl: KubectlCommand) -> NextStep | None:
    """Return the command that compares the instances of the first fenced database."""
    for _, command in leader_commands([leader for leader in leaders if leader.action is LeaderAction.FENCED], kubectl):
        return suggest_external(command)
    return None


def leader_commands(
    leaders: Sequence[Leader], kubectl: KubectlCommand, reset: Collection[str] = ()
) -> Iterator[tuple[str, str]]:
    """Yield a sentence and a command for each thing left to the operator. The run has ``reset`` these delays."""
    for leader in leaders:
        system = SYSTEMS[leader.system]
        if leader.action is LeaderAction.FENCED and isinstance(system, PostgresSystem):
            rule, compare = system.compare_advice(leader, kubectl)
            yield f"{leader.subject} is fenced. Repeat this until it shows every instance's timeline. {rule}:", compare
            for instance in leader.instances:
                yield (
                    f"Only if you chose {instance}, make it the primary:",
                    system.promote_command(leader, instance, kubectl),
                )
        if leader.old_failover_delay_s is not None and leader.name not in reset:
            delay = format_duration(FAILOVER_DELAY_S)
            sentence = f"{leader.subject} delays a failover by {delay}. Once {leader.actual} is ready, undo that:"
            yield sentence, reset_delay_command(leader, kubectl)
