"""Reasons decide what a plan's summary folds, and sentences do not."""

import random
import re
from copy import replace

import pytest

from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.model.applications import Applications, Effect, EffectKind, EffectReason
from orchestrator.core.model.losses import LossReason, PlannedLoss
from orchestrator.core.report.plan.effects import application_lines
from orchestrator.core.report.plan.summary import summary_lines
from tests.support import builders
from tests.unit.core.applications.objects import forecast_input, pod, running, workload
from tests.unit.core.report.busy_cluster import ordinary_plan

PASSING = (
    EffectReason.SERVICE_DOWN,
    EffectReason.ALL_PODS_REPLACED,
    EffectReason.RECREATED,
    EffectReason.SOME_PODS_STOP,
)


def summary(effects):
    plan = replace(builders.plan(), applications=Applications(effects=tuple(effects)))
    _headline, *lines = application_lines(plan, shows_all=False)
    return [text for _, text in lines]


def random_effects(chance):
    chosen = chance.sample(list(EffectReason), chance.randint(1, 25))
    effects = []
    for reason in sorted(chosen, key=list(EffectReason).index):
        count = chance.choice([1, 2, 4, 40])
        effects += [Effect.of(reason, f"Job shop/{reason}-{number}", f"<{reason}>") for number in range(count)]
    return effects


@pytest.mark.parametrize("seed", range(30))
def test_rewording_any_effect_changes_nothing_that_is_folded(seed):
    chance = random.Random(seed)
    effects = random_effects(chance)
    words = ("will", "be", "recreated", "revert", "from", "stop,", "may")
    reworded = [replace(effect, what=f"<{' '.join(chance.choices(words, k=4))}>") for effect in effects]
    uniform = [replace(effect, what="<will be recreated>") for effect in effects]

    def outline(effects):
        return [re.sub("<.*?>", "", line) for line in summary(effects)]

    assert outline(reworded) == outline(uniform) == outline(effects)


@pytest.mark.parametrize("seed", range(30))
def test_no_reason_hides_behind_others(seed):
    effects = random_effects(random.Random(seed))
    lasting = [effect for effect in effects if effect.reason not in PASSING]

    text = "\n".join(summary(effects))

    hidden = [effect for effect in lasting if effect.what not in text]
    assert {effect.kind for effect in hidden} <= {EffectKind.RUNS_AGAIN}
    if hidden:
        assert "more that may run again" in text


@pytest.mark.parametrize("reason", [EffectReason.OLDER_IMAGE, EffectReason.RUN_REPEATS])
@pytest.mark.parametrize("count", [4, 10, 11, 3000])
def test_ten_older_images_and_repeated_runs_have_their_own_sentences(reason, count):
    effects = [Effect.of(reason, f"StatefulSet shop/db{number}", f"gets {number}") for number in range(count)]

    lines = summary(effects)

    assert lines[:10] == [f"{effect.subject}: {effect.what}" for effect in effects[:10]]
    if count > 10:
        assert re.fullmatch(f"and {count - 10:,} more .*; -v lists them", lines[10])
    assert len(lines) == min(count, 11)


def test_an_older_database_is_not_hidden_behind_other_stateful_sets():
    disk = {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}
    snapshot, live, pods = [], [], []
    for name in ("alertmanager", "grafana", "loki", "postgres"):
        snapshot.append(workload("StatefulSet", name, image=f"{name}:16"))
        snapshot.append(pod(f"{name}-0", f"StatefulSet {name}", f"{name}:16", **disk))
        live.append(workload("StatefulSet", name, image=f"{name}:17"))
        pods.append(running(f"{name}-0", uid=f"new-{name}", image=f"{name}:17"))

    lines = summary(forecast_applications(forecast_input(snapshot, live, pods)).applications.effects)

    assert lines[3].startswith("StatefulSet shop/postgres: will revert from image postgres:17 to postgres:16, but its")


def test_an_older_plan_is_not_folded():
    subjects = [f"Deployment shop/web{number}" for number in range(20)]
    effects = [Effect(kind=EffectKind.RETURNS, subject=subject, what="will be recreated") for subject in subjects]

    assert summary(effects) == [f"{subject}: will be recreated" for subject in subjects]


def test_a_reason_of_another_release_is_described():
    effect = Effect(kind=EffectKind.RETURNS, reason="unheard-of", subject="Job shop/pay", what="hums")
    passing = [Effect.of(EffectReason.RECREATED, f"Deployment shop/web{number}", "returns") for number in range(5)]

    assert "Job shop/pay: hums" in summary([*passing, effect])


@pytest.mark.parametrize("what", ["2,809 revisions", "so many changes", "master-1 is excluded: never start it"])
def test_the_reason_of_a_loss_decides_its_line(what):
    plan = ordinary_plan(30, has_quorum=True)

    def lines(reason, after_revision=None):
        loss = PlannedLoss(reason=reason, what=what, after_revision=after_revision)
        return dict(summary_lines(replace(plan, losses=(loss,))))

    assert lines(LossReason.COUNTED_WRITES, 7)["lost"].endswith("01Z: 6 objects deleted, 3 reverted, 0 recreated")
    assert lines(LossReason.UNCOUNTED_WRITES, 7)["lost"] == f"everything since 2026-11-22T01:08:01Z; {what}"
    assert lines(LossReason.EXCLUDED_MASTERS)["excluded"] == what
    assert lines(None)["lost"] == what
