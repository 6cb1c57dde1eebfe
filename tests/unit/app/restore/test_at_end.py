"""`--at end` is recommended where the operator decides, but only if the quorum is lost."""

import shlex
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from harness.next_steps import assert_next_steps, render_after
from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.adapters.templates import read_templates
from orchestrator.app.restore import commands
from orchestrator.app.restore.cost import compute_cost
from orchestrator.app.session.session import Session
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.core.plans.summary import describe_data_loss
from orchestrator.core.report.plan.overview import PlanPreview, subject_lines
from orchestrator.core.report.plan.summary import summary_lines
from orchestrator.core.report.runbook.page import runbook_markdown
from orchestrator.errors import NotConfirmedError
from orchestrator.kubernetes.contents import ContentsReader
from tests.support import builders
from tests.support.builders import REVISION, masters, snapshot_facts

HINT = "would save the writes in 400 log records"
DOWN = builders.plan().model_copy(update={"wal_hint": HINT, "snapshot_path": "a.db"})
HEALTHY = builders.plan(views=masters(quorum=True)).model_copy(update={"wal_hint": HINT})
TYPED = ["plan", "a.db", "-i", "c.yml", "--etcd", "etcd"]
OPTIONS = "-i c.yml --etcd etcd --snapshot a.db"


def replay_facts(**changes):
    reached = {"revision": REVISION, "end_revision": REVISION, "time_utc": None, "end_time_utc": None} | changes
    return ReplayFacts(base="a.db", base_sha256="", base_revision=1, point="end", sources=(), raft_index=9, **reached)


@pytest.fixture
def session():
    return Session(Path("c.yml"), render=render_after(shlex.join(TYPED)))


@pytest.mark.parametrize(
    ("saved", "recommended", "default"),
    [
        (None, f"restore {OPTIONS} --at end", f"restore {OPTIONS}"),
        (Path("a.plan"), f"plan {OPTIONS} --at end -o a.plan", "apply a.plan"),
    ],
)
def test_next_saves_the_writes(saved, recommended, default, session, printed):
    preview = commands._with_commands(PlanPreview(DOWN), session, saved)
    text = printed(print_plan, replace(preview, render=session.render))
    assert f"instead   {HINT}\nnext: orchestrator {recommended}\n  or: orchestrator {default}\n" in text
    assert_next_steps(TYPED, 0, text)


@pytest.mark.parametrize("plan", [HEALTHY, DOWN.model_copy(update={"undoes": "r0"})], ids=["quorum", "take-over"])
def test_end_of_the_wal_is_not_recommended_if_it_may_contain_the_mistake(plan, session):
    assert not commands._with_commands(PlanPreview(plan), session).saving_step


async def test_prompt_names_the_command_that_saves_the_writes(session, capsys):
    with pytest.raises(NotConfirmedError, match="to accept the loss, add --confirm prod-1") as raised:
        await commands.confirm_restore(session, DOWN)
    hint, command = capsys.readouterr().err.splitlines()[-2:]
    assert hint.endswith(HINT)
    assert command.removeprefix("to lose less: ") == session.render(raised.value.next_step)
    assert shlex.split(command)[-2:] == ["--at", "end"]


async def test_lagging_member_is_not_compared_with_the_replay():
    replay = replay_facts(revision=60_000, end_revision=60_000)
    survivor = masters(quorum=True)["master-1"]
    survivor = replace(survivor, member=replace(survivor.member, live=replace(survivor.member.live, has_quorum=False)))
    assert survivor.member.revision and not survivor.member.has_quorum
    cluster, scan = Mock(), Mock(contents=ContentsReader().result(), facts=snapshot_facts())
    cluster.clock.time.return_value = 2e9
    cost = (await compute_cost(cluster, scan, {"master-1": survivor}, replay=replay)).cost
    assert (cost.compared_with, cost.one_history, cost.lost_s) == ("", True, None)


def test_replay_of_another_history_does_not_hide_the_live_writes():
    replay = replay_facts(revision=10**6, end_revision=10**6)
    (loss,) = describe_data_loss(snapshot_facts(), masters(quorum=True), replay, Cost(one_history=False))
    assert "a different history" in loss.describe()


def test_runbook_names_the_way_to_save_the_writes():
    assert f"**instead:** {HINT}" in runbook_markdown(DOWN, read_templates(), "runbook.md")


@pytest.mark.parametrize(
    ("changes", "is_live", "lost"),
    [
        ({}, False, ["nothing in the WAL"]),
        (
            {"end_note": "a gap"},
            False,
            [
                f"everything written after revision {REVISION}; the full amount is unknown",
                "a gap",
            ],
        ),
        ({"end_revision": REVISION + 2}, False, [f"2 later revisions, up to revision {REVISION + 2}, time unknown"]),
        (
            {"end_note": "a gap"},
            True,
            [f"everything written after revision {REVISION}: 2,809 revisions", "a gap"],
        ),
    ],
)
def test_loss_after_a_replay_is_stated_once(changes, is_live, lost):
    replay = replay_facts(**changes)
    described = describe_data_loss(snapshot_facts(), masters(quorum=is_live), replay)
    plan = DOWN.model_copy(update={"replay": replay, "losses": described, "wal_hint": "", "cost": Cost(reason="down")})
    lines = (*subject_lines(plan), *summary_lines(plan))
    labels = [label for label, _ in lines]
    assert [text for _, text in lines[labels.index("lost") : labels.index("outage")]] == lost
    assert "left out" not in dict(lines)
