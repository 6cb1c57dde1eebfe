"""Parsing step names, and checking that plans use only the names in `StepName`."""

import re
from pathlib import Path

import pytest

from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.model.plan import StrategyName
from orchestrator.core.model.step_name import PhaseName, StepName, step_name, step_name_with_part, step_phase
from tests.support.builders import altered, masters, plan

PLANS = Path(__file__).parents[4] / "orchestrator" / "core" / "plans"


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("stop.hold", StepName.STOP_HOLD),
        ("down.unit.docker.socket", StepName.DOWN_UNIT),
        ("release.remove.3", StepName.RELEASE_REMOVE),
        ("volumes.hook.begun", StepName.VOLUMES_HOOK),
        ("commit.set-timer", StepName.COMMIT_SET_TIMER),
        ("stop.kublr", StepName.STOP_UNIT),
        ("stop", None),
        ("", None),
    ],
)
def test_name_is_parsed_without_its_part(text: str, name: StepName | None) -> None:
    assert step_name(text) is name


def test_part_distinguishes_steps_of_same_name() -> None:
    name = step_name_with_part(StepName.DOWN_UNIT, "docker.socket")
    assert (name, step_name(name)) == ("down.unit.docker.socket", StepName.DOWN_UNIT)


def test_phase_is_known_even_for_unknown_verb() -> None:
    assert (step_phase("stop.something"), step_phase("stopped.unit")) == (PhaseName.STOP, None)


def test_every_name_has_a_phase() -> None:
    assert all(step_phase(name) for name in StepName)


def test_hold_alone_starts_no_outage() -> None:
    outage = {name for name in StepName if name.starts_outage}
    assert outage == {name for name in StepName if name.startswith(("stop.", "down."))} - {StepName.STOP_HOLD}


@pytest.mark.parametrize("strategy", ["aided", "manual"])
def test_every_planned_step_has_known_name(strategy: StrategyName) -> None:
    tool = RestoreTool(ToolLocation.HOST, "/usr/local/bin/etcdutl", "3.5.21")
    restore = plan(views={name: altered(facts, tools=(tool,)) for name, facts in masters().items()}, strategy=strategy)
    assert [step.id for phase in restore.phases for step in phase.steps if step_name(step.name) is None] == []


def test_planners_contain_no_literal_step_names() -> None:
    names = re.compile(rf"[\"'/](?:{'|'.join(phase for phase in PhaseName)})\.(?!sh\b)[a-z]")
    literals = [
        f"{path.name}: {line.strip()}"
        for path in PLANS.rglob("*.py")
        for line in path.read_text().splitlines()
        if names.search(line)
    ]
    assert literals == []
