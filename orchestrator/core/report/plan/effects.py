"""The summary's lines about the applications. They name every kind of harm, and do not grow with the cluster.

Effects are alike if they have the same kind, and their sentences begin with the same words. Each group of alike
effects gets one line, which names or counts the others. Only a disruption that ends by itself may be merely counted.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from orchestrator.core.leaders.wording import EFFECT_KINDS, leader_effects
from orchestrator.core.model.applications import Applications, Effect, EffectKind, describe_subject
from orchestrator.core.model.leaders import Leader, LeaderAction, LeaderState
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.output import Lines, labelled
from orchestrator.core.text import MAX_LISTED, name_first

USUAL_EFFECTS = 3
"""The summary describes this many effects, and more only if more different harms remain."""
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
"""No rollback undoes these, so the summary names more of their objects."""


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


def describe_worst(effects: Sequence[Effect], remark: str = "", usual_count: int = USUAL_EFFECTS) -> list[str]:
    """Return the lines for effects that are sorted worst first."""
    groups = _group_alike(effects)
    counts = _share_lines(groups, usual_count)
    shown = []
    unnamed: Counter[EffectKind] = Counter()
    lines = []
    for group, count in zip(groups, counts, strict=True):
        others = group[count:]
        kind = group[0].kind
        if kind in _DISRUPTIONS or not others:
            shown += group[:count]
            unnamed[kind] += len(others)
            continue
        # This line must end with the others, so it cannot take in another effect on its object.
        lines += describe_effects(shown, remark)
        shown = []
        lines += describe_effects(group[:count], remark)
        lines[-1] += f"; likewise {_name_others(others)}"
    lines += describe_effects(shown, remark)
    if rest := [f"{count:,} {_DISRUPTIONS[kind]}" for kind, count in unnamed.items() if count]:
        lines.append(f"and {unnamed.total():,} more: {', '.join(rest)}")
    return lines


def _group_alike(effects: Iterable[Effect]) -> list[list[Effect]]:
    """Keep the effects on leaders apart, because each database needs a decision of its own."""
    groups: dict[object, list[Effect]] = {}
    for effect in effects:
        key: object = (effect.kind, effect.is_preventable, *effect.what.split()[:_OPENING_WORDS])
        if effect.kind in EFFECT_KINDS.values():
            key = effect
        groups.setdefault(key, []).append(effect)
    return list(groups.values())


def _share_lines(groups: Sequence[Sequence[Effect]], usual_count: int) -> list[int]:
    """Return how many effects of each group to describe. The groups take turns for the spare lines."""
    counts = [0 if group[0].kind in _DISRUPTIONS else 1 for group in groups]
    for turn in range(usual_count):
        for index, group in enumerate(groups):
            has_room = sum(counts) < usual_count
            if has_room and counts[index] == turn < len(group):
                counts[index] += 1
    return counts


def _name_others(effects: Sequence[Effect]) -> str:
    subjects = [describe_subject(effect.subject) for effect in effects]
    if effects[0].kind in _DATA_LOSSES:
        return name_first(subjects, MAX_LISTED)
    return name_first(subjects)
