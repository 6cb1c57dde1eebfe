"""The summary's lines about the applications. They name every kind of harm, and do not grow with the cluster.

Effects are alike if they have the same kind, and their sentences begin with the same words. Each group of alike
effects gets one line, which names or counts the others. Only a disruption that ends by itself may be merely counted.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from orchestrator.core.leaders.wording import EFFECT_KINDS, leader_effects
from orchestrator.core.model.applications import LASTING_DISRUPTIONS, Applications, Effect, EffectKind, describe_subject
from orchestrator.core.model.leaders import Leader, LeaderAction, LeaderState
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.output import Lines, labelled
from orchestrator.core.text import MAX_LISTED, name_first

MAX_FULL_EFFECTS = 3
"""More effects than this are grouped."""
_OPENING_WORDS = 3
_DISRUPTIONS = {
    EffectKind.SERVICE_DOWN: "without endpoints for a while",
    EffectKind.ALL_REPLICAS_STOP: "down until a pod is ready",
    EffectKind.RETURNS: "recreated",
    EffectKind.SOME_REPLICAS_STOP: "losing some pods",
}
"""What ends by itself, with the words that follow its count."""
_DATA_LOSSES = (
    EffectKind.DISK_DELETED,
    EffectKind.NAMESPACE_DELETED,
    EffectKind.DELETION_RESUMES,
    EffectKind.DISK_UNRESERVED,
    EffectKind.EMPTY_DISK,
    EffectKind.DISK_ORPHANED,
)
"""No rollback undoes these, so the summary describes and names more of them."""


def application_lines(plan: Plan, *, shows_all: bool) -> Lines:
    applications = plan.applications
    if applications is None:
        return ()
    headline = "the pods from before the restore will replace the newer ones"
    if plan.restores_snapshot:
        headline = _headline(applications)
    effects = describe_effects(applications.effects) if shows_all else _describe_worst(applications)
    return labelled("applications", (headline, *effects, *applications.unknown))


def _headline(applications: Applications) -> str:
    if not (applications.effects or applications.unaffected):
        return "the workloads were not examined" if applications.unknown else "the snapshot has no workloads"
    counts = f"{_count_affected(applications):,} affected, {applications.unaffected:,} unaffected"
    return f"{counts}, as far as is known" if applications.unknown else counts


def _count_affected(applications: Applications) -> int:
    """Count leaders separately, because one effect may list several, or only report that they are unchanged."""
    subjects = {effect.subject for effect in applications.effects if effect.kind not in EFFECT_KINDS.values()}
    subjects.update(leader.subject for leader in applications.leaders or () if _has_new_role(leader))
    return len(subjects)


def _has_new_role(leader: Leader) -> bool:
    return leader.state is not LeaderState.UNCHANGED or leader.action is LeaderAction.FENCED


def describe_effects(effects: Iterable[Effect], remark: str = "") -> list[str]:
    """Return one line for each object, in the place of its worst effect. The ``remark`` follows the object."""
    grouped: dict[str, list[str]] = {}
    for effect in effects:
        grouped.setdefault(describe_subject(effect.subject), []).append(_describe(effect))
    return [f"{subject}{remark}: {'; '.join(texts)}" for subject, texts in grouped.items()]


def _describe(effect: Effect) -> str:
    return f"{effect.what} (because of --no-protect)" if effect.is_preventable else effect.what


def _describe_worst(applications: Applications) -> list[str]:
    untouched = [leader for leader in applications.leaders or () if not (_has_new_role(leader) or leader.must_restart)]
    harmless = leader_effects(untouched)
    return describe_worst([effect for effect in applications.effects if effect not in harmless])


def describe_worst(effects: Sequence[Effect], remark: str = "") -> list[str]:
    """Return the lines for effects that are sorted worst first."""
    if len(effects) <= MAX_FULL_EFFECTS:
        return describe_effects(effects, remark)
    lines = []
    for group in _group_alike(effect for effect in effects if not _ends_by_itself(effect)):
        count = MAX_FULL_EFFECTS if group[0].kind in _DATA_LOSSES else 1
        lines += describe_effects(group[:count], remark)
        if others := group[count:]:
            lines[-1] += f"; likewise {_name_others(others)}"
    if disruptions := list(filter(_ends_by_itself, effects)):
        lines.append(_describe_disruptions(disruptions))
    return lines


def _ends_by_itself(effect: Effect) -> bool:
    return effect.kind in _DISRUPTIONS and not effect.what.startswith(LASTING_DISRUPTIONS)


def _describe_disruptions(effects: Sequence[Effect]) -> str:
    """Name an object for the worst kind, and count the other kinds."""
    worst = effects[0].kind
    subjects = [effect.subject for effect in effects if effect.kind is worst]
    counts = Counter(effect.kind for effect in effects if effect.kind is not worst)
    others = [f"{count:,} {_DISRUPTIONS[kind]}" for kind, count in counts.items()]
    return "; ".join((f"{name_first(subjects)}: {_DISRUPTIONS[worst]}", *others))


def _group_alike(effects: Iterable[Effect]) -> list[list[Effect]]:
    """Keep the effects on leaders apart, because each database needs a decision of its own."""
    groups: dict[object, list[Effect]] = {}
    for effect in effects:
        key: object = (effect.kind, effect.is_preventable, *effect.what.split()[:_OPENING_WORDS])
        if effect.kind in EFFECT_KINDS.values():
            key = effect
        groups.setdefault(key, []).append(effect)
    return list(groups.values())


def _name_others(effects: Sequence[Effect]) -> str:
    subjects = [describe_subject(effect.subject) for effect in effects]
    if effects[0].kind in _DATA_LOSSES:
        return name_first(subjects, MAX_LISTED)
    return name_first(subjects)
