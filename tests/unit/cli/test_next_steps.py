"""How a suggestion becomes a command. `harness/next_steps.py` checks those that other tests provoke."""

import ast
import re
from dataclasses import replace

import pytest

from harness.next_steps import all_commands, assert_next_steps, choices_of, render_after
from orchestrator.cli.choices import Choices, apply_step, options_of, render, render_remedy
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.plan import PlanKind, ToolFile
from orchestrator.core.model.rebuild import Rebuild
from orchestrator.core.report.runs.result import CompletedRun, next_command
from orchestrator.core.runs.choices import with_choices_of
from orchestrator.core.runs.result import RunResult
from orchestrator.core.verification.old_pods import pod_age_queries
from orchestrator.errors import (
    Exactly,
    HaltedError,
    RefusedError,
    suggest_command,
    suggest_external,
    suggest_point,
    suggest_retry,
    suggest_variant,
)
from tests.support import builders
from tests.unit.source import SOURCES, calls_of, modules_with, nodes_of

COMMANDS = all_commands()


AWKWARD = ("a b", "it's", "$HOME;*", "--json", "a=b")
NUMBERS = ("jobs", "on", "keep", "keep_days", "bump_revision")
VALIDATED = {"host_timeout": "90s", "limit_rate": "1M", "strategy": "manual", "restart": "pods", "override": "unhashed"}


def every_option(name, text):
    """Return a change to each option of a command."""
    changes = {}
    for key, option in options_of(name).items():
        value = "3" if key in NUMBERS else VALIDATED.get(key, text)
        if option.metavar == "sudo-log":  # the only name that this `--override` takes
            value = option.metavar
        changes[key] = True if option.is_flag or option.count else value
    changes.pop("protect", None)  # no suggestion has it
    return changes


def shortest_variant(name):
    """Return a suggestion that has only the command's required arguments and options."""
    required = [one.name for one in COMMANDS[name].params if one.param_type_name == "argument" and one.required]
    arguments = ["check" if argument == "action" else argument for argument in required]
    options = {key: "end" for key, option in options_of(name).items() if option.required}
    return suggest_variant(name, *arguments, **options)


@pytest.mark.parametrize("name", COMMANDS)
def test_rendered_line_parses_back_to_the_same_choices(name):
    required = [one.name for one in COMMANDS[name].params if one.param_type_name == "argument" and one.required]
    for text in AWKWARD:
        arguments = ["check" if argument == "action" else text for argument in required]
        step = suggest_command(name, *arguments, **every_option(name, text))
        step = step.with_options(undo=None)  # it excludes --at
        parsed = choices_of(render(step, Choices()).removeprefix("orchestrator "))
        assert parsed == apply_step(step, Choices())
        assert choices_of(render(suggest_retry(), parsed).removeprefix("orchestrator ")) == parsed


def test_suggested_commands_have_their_options():
    """This also reaches the suggestions that no test provokes."""
    calls = [call for _, _, call in (*calls_of("suggest_command"), *calls_of("suggest_variant"))]
    assert len(calls) >= 30
    for call in (call for call in calls if isinstance(call.args[0], ast.Constant)):
        name, *arguments = (word.value for word in call.args if isinstance(word, ast.Constant))
        assert {option.arg for option in call.keywords if option.arg} <= options_of(name).keys(), ast.unparse(call)
        assert not any(argument.startswith("-") for argument in arguments), ast.unparse(call)
    known = {option for name in COMMANDS for option in options_of(name)}
    assert {option.arg for _, _, call in calls_of("suggest_retry") for option in call.keywords} <= known


def test_abort_suggests_the_plan_with_every_choice_of_its_restore():
    tool = ToolFile(path="/bin/etcdutl", sha256="0" * 64, size_bytes=1, version="3.5.9")
    chosen = {"snapshot_path": "a.db", "overrides": ("unhashed",), "strategy": "manual", "tool": tool}
    restore = builders.plan().model_copy(update=chosen)
    abort = builders.plan().model_copy(update={"kind": PlanKind.ABORT, "undoes": restore.run})
    step = next_command(with_choices_of(restore, abort), RunResult(), IN_RUNBOOK)
    assert render_after("abort -i c.yml --host-timeout 5m --confirm c")(step) == (
        "orchestrator plan -i c.yml --host-timeout 5m --snapshot a.db --override unhashed "
        "--strategy manual --etcdutl /bin/etcdutl"
    )


def test_rollback_of_a_rebuild_suggests_the_rebuild_and_no_restart():
    rebuild = Rebuild(archive="a.tar.age", taken_at_utc="")
    restore = builders.plan().model_copy(update={"snapshot_path": "a.db", "rebuild": rebuild})
    undo = {"kind": PlanKind.ROLLBACK, "snapshot": None, "undoes": restore.run, "identity_path": "/key"}
    rollback = with_choices_of(restore, builders.plan().model_copy(update=undo))
    rollback = rollback.model_copy(update={"overrides": ("old-quorum",)})
    step = next_command(rollback, RunResult(old_pods={"worker-1": ("shop/web",)}), IN_RUNBOOK)
    assert render_after("rollback -i c.yml --override old-quorum")(step) == (
        "orchestrator restore -i c.yml --snapshot a.db --with-secrets --identity /key"
    )
    assert "keep running" in dict(CompletedRun(rollback, RunResult(), 1).lines())["applications"]
    assert pod_age_queries(rollback) == {}


@pytest.mark.parametrize(
    ("typed", "step", "expected"),
    [
        ("fleet check f --scheduler=a", suggest_retry(scheduler="b"), "fleet check f --scheduler b"),
        ("runs --host-timeout 90 -q", suggest_retry(host_timeout="450"), "runs -q --host-timeout 450"),
        ("abort --destroyed a", suggest_retry(destroyed=["b"]), "abort --destroyed a --destroyed b"),
        ("restore -- a.db", suggest_retry(confirm="c"), "restore --snapshot a.db --confirm c"),
        ("salvage --to a.db", suggest_point(7), ""),
        ("recover --undo 3-4", suggest_point(7), ""),
        ("snapshot ls m1:/a.db", suggest_retry(host_timeout="450"), ""),
        ("check --json a.db -i c.yml", suggest_command("check", snapshot="a.db"), ""),
        ("check", suggest_retry(), ""),
        ("check", suggest_command("check", compare_data=True), "check -i c.yml --compare-data"),
        ("plan /dev/fd/63", suggest_command("restore", snapshot="/dev/fd/63"), ""),
        (
            "restore a.db --identity=k --without a --without b --gone g",
            suggest_command("resume", "r1", without=["b"]),
            "resume -i c.yml r1 --identity k --without a --without b",
        ),
        ("recover --undo 3-4 --wal w", suggest_command("changes"), "changes -i c.yml --wal w"),
        (
            "changes --host-timeout 5m",
            suggest_command("recover", undo="3-4"),
            "recover -i c.yml --host-timeout 5m --undo 3-4",
        ),
        (
            "check a.db --override unhashed --take-over r1 --compare-data --json",
            suggest_variant("restore", override=["quorum-healthy"]),
            "restore -i c.yml --take-over r1 --snapshot a.db --override unhashed --override quorum-healthy",
        ),
        (
            "restore a.db --at end --wal w -n --confirm c --destroyed a",
            suggest_variant("restore", at="7", wal=Exactly(("/w",))),
            "restore -i c.yml --snapshot a.db --at 7 --wal /w",
        ),
        ("plan a.db --at end", suggest_variant("plan", at=None), "plan -i c.yml --snapshot a.db"),
    ],
)
def test_command_after_a_lasting_error(typed, step, expected):
    line = render_remedy(RefusedError("no", step), choices_of(typed), "c.yml")
    assert line.removeprefix("orchestrator ") == expected
    assert_next_steps(typed.split(), 3, f"next: {line}")


def test_passing_error_suggests_the_same_command():
    for error in (HaltedError("no", suggest_retry()), RefusedError("no", suggest_retry(), is_lasting=False)):
        assert render_remedy(error, choices_of("resume r1")) == "orchestrator resume r1"


def test_inventory_is_the_typed_one_or_not_needed():
    assert render(suggest_command("resume", "r1"), Choices()) == ""
    assert render(suggest_command("backup list", "d"), Choices()) == "orchestrator backup list d"
    assert render_after("status --inventory=a")(suggest_command("runs")) == "orchestrator runs -i a"


@pytest.mark.parametrize(
    ("line", "fault"),
    [
        ("status -i c.yml --at 7", "No such option"),
        ("resume -i c.yml r1 (again)", "extra argument"),
        ("check -i c.yml --gone a --gone a", "it repeats"),
        ("recover -i c.yml --identity k --at end --undo 3", "both"),
        ("status", "lacks {'inventory'}"),
        ("check -i c.yml --snapshot a.db", "lacks {'identity'}"),
        ("restore --identity k --snapshot a.db -i c.yml", "same way again"),
    ],
)
def test_bad_suggestion_fails_a_test(line, fault):
    with pytest.raises(AssertionError, match=fault):
        assert_next_steps(["restore", "a.db", "-i", "c.yml", "--identity", "k", "-q"], 3, f"next: orchestrator {line}")


@pytest.mark.parametrize(
    "screen",
    [
        "error: then `orchestrator resume r1` checks again",
        "press Ctrl-C twice, then run orchestrator resume r1",
        "if you trust it: orchestrator resume r1",
        "next: ssh host true && orchestrator resume r1",
        "  orchestrator resume r1 && echo -i c.yml",
        '  "choices": {\n    "first": "orchestrator resume r1"\n  }',
    ],
)
def test_bad_command_fails_a_test_wherever_it_stands(screen):
    typed = ["restore", "a.db", "-i", "c.yml"]
    assert_next_steps(typed, 10, screen.replace("resume r1", "resume r1 -i c.yml"))
    with pytest.raises(AssertionError, match="lacks"):
        assert_next_steps(typed, 10, screen)


def test_next_steps_are_built_only_by_factories():
    assert set(modules_with(r"NextStep\(")) <= {"errors.py"}


def test_commands_mentioned_in_messages_exist():
    named = [words for text in SOURCES.values() for words in re.findall(r"`orchestrator ([a-z][a-z -]*)", text)]
    assert len(named) >= 3
    assert [
        words for words in named if not any(f"{words.strip()} ".startswith(f"{known} ") for known in COMMANDS)
    ] == []


def test_values_are_quoted():
    assert (
        render(suggest_command("resume", "r1"), Choices(), "my cluster.yml")
        == "orchestrator resume -i 'my cluster.yml' r1"
    )
    assert render(suggest_external("${EDITOR:-vi}", "+3", "a b.yml"), Choices()) == "${EDITOR:-vi} +3 'a b.yml'"


def test_no_text_has_a_placeholder_for_the_inventory():
    texts = [
        node.value
        for module in modules_with("INVENTORY|-i FILE")
        for node in nodes_of(module)
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
    ]
    assert [text for text in texts if re.search(r"(?<!ORCHESTRATOR_)(?<!ANSIBLE_)INVENTORY|-i FILE", text)] == []


@pytest.mark.parametrize(
    ("typed", "command", "is_kept"),
    [("check", "check", True), ("check", "restore", False), ("restore", "check", False), ("restore", "restore", True)],
)
def test_require_healthy_carries_over_only_with_its_meaning(typed, command, is_kept):
    line = render_after(f"{typed} -i a.yml --require-healthy")(suggest_variant(command))
    assert ("--require-healthy" in line) == is_kept


@pytest.mark.parametrize("name", [name for name in COMMANDS if "override" in options_of(name)])
def test_variant_keeps_only_the_overrides_that_its_command_accepts(name):
    typed = choices_of("recover -i c.yml --override unproven-value --override clock --override sudo-log")
    suggested = choices_of(render(shortest_variant(name), typed).removeprefix("orchestrator "))
    assert suggested.overrides("unproven-value") == (name == "recover")
    assert suggested.overrides("sudo-log") == (name != "salvage")


@pytest.mark.parametrize("name", COMMANDS)
def test_variant_accepts_the_options_of_every_other_command(name):
    for other in COMMANDS:
        step = suggest_command(other, **every_option(other, "end")).with_options(undo=None)
        typed = apply_step(step, Choices())
        line = render(shortest_variant(name), typed, "c.yml")
        assert choices_of(line.removeprefix("orchestrator ")).command == name, other


def test_command_after_one_on_a_host_names_the_default_inventory():
    step = replace(suggest_external("ssh", "host"), commands=("true",), then=(suggest_command("check"),))
    assert render(step, choices_of("put-back --from latest"), "a.yml") == "ssh host true && orchestrator check -i a.yml"
