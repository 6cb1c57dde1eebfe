"""The summary's lines about the applications. They name every kind of harm, and do not grow with the cluster.

The effects are folded by their kinds and reasons, never by their sentences:

    effects                                   described            the others are
    on leaders, or of an older plan           all
    older images, repeated runs               ten of each kind     counted
    losses of data                            three of a reason    named, up to ten
    disruptions that end by themselves        none                 counted, after one name
    any other                                 one of a reason      counted, after one name
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from orchestrator.core.leaders.wording import EFFECT_KINDS, leader_effects
from orchestrator.core.model.applications import Applications, Effect, EffectKind, EffectReason, describe_subject
from orchestrator.core.model.leaders import Leader, LeaderAction, LeaderState
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.output import Lines, labelled
from orchestrator.core.text import MAX_LISTED, and_more, join_names

MAX_FULL_EFFECTS = 3
"""More effects than this are folded."""
_DISRUPTIONS: dict[str | None, str] = {
    EffectReason.SERVICE_DOWN: "without endpoints for a while",
    EffectReason.ALL_PODS_REPLACED: "down until a pod is ready",
    EffectReason.RECREATED: "recreated",
    EffectReason.SOME_PODS_STOP: "losing some pods",
}
"""What ends by itself, with the words that follow its count."""
_INDIVIDUAL = {
    EffectKind.OLDER_IMAGE: "with an older image on their current volumes",
    EffectKind.RUNS_AGAIN: "that may run again",
}
"""One of these cannot stand for another, such as Grafana for PostgreSQL. The words follow the count of the rest."""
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


def describe_worst(effects: Sequence[Effect], remark: str = "", where: str = "-v lists them") -> list[str]:
    """Return the lines for effects that are sorted worst first. ``where`` says where the counted ones are."""
    if len(effects) <= MAX_FULL_EFFECTS:
        return describe_effects(effects, remark)
    lines = []
    for group in _group_alike(effect for effect in effects if effect.reason not in _DISRUPTIONS):
        lines += _describe_group(group, remark, where)
    if disruptions := [effect for effect in effects if effect.reason in _DISRUPTIONS]:
        lines.append(_describe_disruptions(disruptions))
    return lines


def _group_alike(effects: Iterable[Effect]) -> list[list[Effect]]:
    groups: dict[object, list[Effect]] = {}
    for effect in effects:
        key: object = (effect.reason, effect.is_preventable)
        if effect.reason is None:
            key = effect
        elif effect.kind in _INDIVIDUAL:
            key = effect.kind
        groups.setdefault(key, []).append(effect)
    return list(groups.values())


def _describe_group(group: Sequence[Effect], remark: str, where: str) -> list[str]:
    kind = group[0].kind
    if kind in _INDIVIDUAL:
        lines = describe_effects(group, remark)
        if others := lines[MAX_LISTED:]:
            return [*lines[:MAX_LISTED], f"{and_more(len(others))} {_INDIVIDUAL[kind]}; {where}"]
        return lines
    described, named = (MAX_FULL_EFFECTS, MAX_LISTED) if kind in _DATA_LOSSES else (1, 1)
    lines = describe_effects(group[:described], remark)
    if others := [describe_subject(effect.subject) for effect in group[described:]]:
        lines[-1] += f"; likewise {join_names(others, named)}"
    return lines


def _describe_disruptions(effects: Sequence[Effect]) -> str:
    """Name an object for the worst reason, and count the other reasons."""
    worst = effects[0].reason
    subjects = [effect.subject for effect in effects if effect.reason == worst]
    counts = Counter(effect.reason for effect in effects if effect.reason != worst)
    others = [f"{count:,} {_DISRUPTIONS[reason]}" for reason, count in counts.items()]
    return "; ".join((f"{join_names(subjects, 1)}: {_DISRUPTIONS[worst]}", *others))
