"""Rendering of host scripts, and selection of the scripts that a plan uses."""

import hashlib

import pytest

from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.plan import Phase, Probe, Query, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.scripts import Scripts, scripts_used_by
from tests.support.builders import plan, scripts

TEXTS = {name: f"# {name}" for name in ("act.sh", "asked.sh", "needed.sh", "seen.sh", "spare.sh")}


def probe(file: str) -> Probe:
    return Probe(looks=(Query(host="m", call=Script(file=file)), Query(host="m", call=Exec(argv=("true",)))))


def test_plan_includes_exactly_the_scripts_it_uses() -> None:
    steps = (
        Step(id="keep.a/m", host="m", title="a", act=Script(file="act.sh"), done_if=probe("seen.sh")),
        Step(id="keep.b/m", host="m", title="b", act=Exec(argv=("true",))),
    )
    phase = Phase(
        name=PhaseName.KEEP, title="keep", steps=steps, requires=probe("needed.sh"), barrier=probe("asked.sh")
    )
    assert set(scripts_used_by([phase], TEXTS)) == set(TEXTS) - {"spare.sh"}
    assert scripts_used_by([phase], TEXTS)["act.sh"] == "# act.sh"
    assert scripts_used_by([], TEXTS) == {}


def test_missing_script_raises() -> None:
    with pytest.raises(KeyError):
        scripts_used_by([Phase(name=PhaseName.KEEP, title="keep", barrier=probe("absent.sh"))], TEXTS)


def test_only_templates_in_host_directory_are_scripts() -> None:
    templates = {"host/a.sh": 'one\n{% include "b.sh" %}', "b.sh": "two\n"}
    assert Scripts(templates) == {"a.sh": "one\ntwo\n"}


def test_missing_include_raises() -> None:
    with pytest.raises(KeyError, match="missing"):
        dict(Scripts({"host/a.sh": '{% include "missing.sh" %}'}))


def test_shipped_scripts_are_fully_rendered() -> None:
    assert all("{%" not in text and "{{" not in text.replace("{{.Names}}", "") for text in scripts().values())
    assert set(plan().files) < set(scripts())
    for name, text in plan().files.items():
        assert text == scripts()[name]


def test_released_script_is_genuine_only_under_its_own_name() -> None:
    released_text = "echo an earlier text\n"
    sums = f"{hashlib.sha256(released_text.encode()).hexdigest()}  stop/hold.sh\n"
    library = Scripts({"host/stop/hold.sh": "echo today\n", "released/0.1.0.sha256": sums})
    assert library.is_genuine("stop/hold.sh", released_text)
    assert not library.is_genuine("stop/hold.sh", f"{released_text}rm -rf /\n")
    assert not library.is_genuine("keep/copy.sh", released_text)
