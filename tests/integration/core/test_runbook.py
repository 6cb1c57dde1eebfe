"""The runbook is readable, matches the plan, and runs in a real shell."""

import os
import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from markdown_it import MarkdownIt

from orchestrator.adapters.templates import read_templates
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.inventory.declared import HookPlace, Restart, Volumes, VolumesHook
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.call import Exec
from orchestrator.core.model.losses import LossReason, losses_of
from orchestrator.core.model.plan import Evaluator, Phase, Plan, Probe, Query, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.core.report.runbook.files import BEGIN_MARKER, END_MARKER, runbook_hosts
from orchestrator.core.report.runbook.page import runbook_markdown
from orchestrator.core.runs.hooks import are_volumes_in_doubt
from orchestrator.core.runs.markers import parse_action_records
from orchestrator.core.scripts import scripts_used_by
from orchestrator.distros import KUBEADM
from orchestrator.frozen import canonical_json
from tests.support import builders
from tests.support.screens import GOLDEN


def kubeadm_plan() -> Plan:
    """Build a manual-strategy plan for static pods: masters start in turn, and workers restart in batches."""
    tool = (RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", "3.5.21"),)
    views = {name: builders.altered(view, tools=tool, owner="0:0 700 ?") for name, view in builders.masters().items()}
    cluster = builders.inventory(restart=Restart.PODS)
    peer_checking_config = replace(builders.etcd_of(views["master-1"]), checks_peers=True)
    views["master-1"] = builders.altered(views["master-1"], config=peer_checking_config)
    masters = build_masters(cluster, views, builders.RUN)
    strategy = make_strategy("manual", builders.snapshot_facts(), masters, KUBEADM, builders.RUN)
    phases = RestorePlanner(cluster, views, KUBEADM, strategy, builders.RUN, builders.LAPTOP).phases()
    base_plan = builders.plan(cluster, views, strategy="manual")
    return base_plan.model_copy(update={"phases": phases, "files": scripts_used_by(phases, builders.scripts())})


HOOK = VolumesHook(hook=("/opt/volumes", "it's back"), on=HookPlace.LAPTOP)
PLANS = {
    "aided": builders.plan(builders.inventory(3, 2, volumes=Volumes.PAUSE), builders.masters(3, resolving=False)),
    "quorum": builders.plan(builders.inventory(3, 2, volumes=HOOK), builders.masters(3, quorum=True)),
    "kubeadm": kubeadm_plan(),
}


def render_runbook(plan: Plan) -> str:
    return runbook_markdown(plan, read_templates(), "restore.md")


def extract_files_block(page: str) -> str:
    """Extract the block that writes the files, using the same sed command as the runbook."""
    cut = ("sed", "-n", f"/^{BEGIN_MARKER}/,/^{END_MARKER}/p")
    return subprocess.run(cut, input=page, capture_output=True, text=True, check=True).stdout


def shell_blocks(page: str) -> list[str]:
    return re.findall(r"^```sh\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)


def with_state_under(plan: Plan, directory: Path) -> Plan:
    """Return the plan with every host's state directory moved below ``directory``."""
    hosts = [
        host.model_copy(update={"paths": host.paths.model_copy(update={"state": f"{directory}/{host.name}"})})
        for host in plan.inventory.hosts
    ]
    cluster: Inventory = plan.inventory.model_copy(update={"hosts": tuple(hosts)})
    return plan.model_copy(update={"inventory": cluster})


def run_command(directory: Path, *argv: str) -> tuple[int, list[str]]:
    """Run a command in the runbook's directory. Return its exit code and output lines."""
    result = subprocess.run(argv, cwd=directory, capture_output=True, text=True, check=False, timeout=60)
    assert result.stderr == ""
    return result.returncode, result.stdout.splitlines()


def prepare_host(plan: Plan, host: str, name: str = "") -> Path:
    """Write a host's runbook files and return their directory."""
    command = ("sh", "-s", name or host)
    result = subprocess.run(
        command, input=extract_files_block(render_runbook(plan)), capture_output=True, text=True, check=False
    )
    assert (result.stdout, result.stderr) == (f"{host} is ready\n", "")
    return Path(plan.inventory.host(host).paths.state, plan.run, "by-hand")


# --- The page -------------------------------------------------------------------------------------------


@pytest.mark.parametrize("name", PLANS)
def test_page_matches_golden_file(name: str) -> None:
    text = render_runbook(PLANS[name]).partition("\n## The files\n")[0]
    golden = GOLDEN / f"runbook-{name}.md"
    if os.environ.get("UPDATE_GOLDEN"):
        golden.write_text(text)
    assert text == golden.read_text()


@pytest.mark.parametrize("name", PLANS)
def test_every_code_block_is_valid_shell(name: str) -> None:
    code_blocks = shell_blocks(render_runbook(PLANS[name]))
    assert len(code_blocks) > 20
    for text in code_blocks:
        subprocess.run(("bash", "-n"), input=text, text=True, check=True)
        subprocess.run(("sh", "-n"), input=text, text=True, check=True)


@pytest.mark.parametrize("name", PLANS)
@pytest.mark.full
def test_every_step_and_check_on_the_page_has_a_file(name: str, tmp_path: Path) -> None:
    plan = with_state_under(PLANS[name], tmp_path)
    directories = {host: prepare_host(plan, host) for host in runbook_hosts(plan)}
    commands = [
        (host_names, *command)
        for host_names, line in re.findall(r"Type this on ([^\n]*):\n\n```sh\n(\./.*)", render_runbook(plan))
        for command in re.findall(r"\./(step|check) ([^&]*)", line)
    ]
    steps = {
        (host, step)
        for host_names, kind, names in commands
        for host in host_names.split(", ")
        for step in names.split()
    }
    assert steps
    for host_names, kind, names in commands:
        for host in host_names.split(", "):
            assert [name for name in names.split() if not (directories[host] / f"{kind}s" / name).exists()] == []
    planned = {(step.host, step.name) for phase in plan.phases for step in phase.steps if step.act.kind != "reboot"}
    assert planned <= steps


def test_late_processes_are_killed_before_the_check_that_would_wait_for_them(tmp_path: Path) -> None:
    plan = with_state_under(PLANS["kubeadm"], tmp_path)
    typed = shell_blocks(render_runbook(plan))
    _, *markers = typed[typed.index("./check down\n") - 1].split()
    steps = prepare_host(plan, "master-1") / "steps"
    scripts = [(steps / marker).read_text().splitlines()[0].split()[-1] for marker in markers]
    assert scripts == ["stop/processes.sh", "down/processes.sh"]


def test_written_files_match_plan(tmp_path: Path) -> None:
    plan = with_state_under(PLANS["aided"], tmp_path)
    directory = prepare_host(plan, "master-2")
    scripts = {str(path.relative_to(directory / "scripts")): path.read_text() for path in directory.glob("scripts/*/*")}
    assert scripts == plan.files
    assert (directory.parent / "plan.json").read_text() == canonical_json(plan)
    assert directory.stat().st_mode & 0o77 == 0


# --- Running the commands --------------------------------------------------------------------------------


def small_plan(directory: Path, *steps: str, look: str = "true", evaluator: Evaluator = Evaluator.EXIT) -> Plan:
    """Build a plan with one phase on master-1: a step for each shell line in ``steps``, then a barrier."""
    phase_steps = [
        Step(id=f"stop.unit.{number}/master-1", host="master-1", title="x", act=Exec(argv=("sh", "-c", text)))
        for number, text in enumerate(steps)
    ]
    barrier = Probe(looks=(Query(host="master-1", call=Exec(argv=("sh", "-c", look))),), judge=evaluator)
    phase = Phase(name=PhaseName.STOP, title="stop", steps=tuple(phase_steps), barrier=barrier)
    return with_state_under(PLANS["aided"].model_copy(update={"phases": (phase,), "files": {}}), directory)


def test_step_runs_once_and_in_order(tmp_path: Path) -> None:
    directory = prepare_host(small_plan(tmp_path, f"echo a >>{tmp_path}/said", f"echo b >>{tmp_path}/said"), "master-1")
    done = ["master-1 stop.unit.0: done", "master-1 stop.unit.1: done"]
    for _ in range(2):
        assert run_command(directory, "./step", "stop.unit.0", "stop.unit.1") == (0, done)
    assert (tmp_path / "said").read_text() == "a\nb\n"


def test_failed_step_blocks_later_steps_and_can_be_retried(tmp_path: Path) -> None:
    plan = small_plan(tmp_path, f"test -e {tmp_path}/repaired || {{ echo no disk; exit 3; }}", f"touch {tmp_path}/next")
    directory = prepare_host(plan, "master-1")
    result = run_command(directory, "./step", "stop.unit.0", "stop.unit.1")
    assert result == (1, ["ended 3", " no disk", "master-1 stop.unit.0: FAILED"])
    assert not (tmp_path / "next").exists()
    (tmp_path / "repaired").touch()
    assert run_command(directory, "./step", "stop.unit.0", "stop.unit.1")[0] == 0
    assert (tmp_path / "next").exists()


@pytest.mark.parametrize(("name", "step"), [("aided", "volumes.pause"), ("quorum", "volumes.hook")])
def test_volumes_are_in_doubt_between_their_two_typed_steps(name: str, step: str, tmp_path: Path) -> None:
    plan = with_state_under(PLANS[name], tmp_path)
    directory = prepare_host(plan, "master-1")
    typed = re.findall(rf"^\./step ({step}.*)", render_runbook(plan), re.MULTILINE)
    in_doubt = []
    for marker in typed:
        assert run_command(directory, "./step", marker)[0] == 0
        exits = directory.parent.glob("steps/*/*/exit")
        records = parse_action_records("\n".join(f"act {path.parts[-3]} {path.parts[-2]} ended 0" for path in exits))
        in_doubt.append(are_volumes_in_doubt(plan, {"master-1": records}))
    assert in_doubt == [True, False]


def test_newer_attempt_fences_typed_steps(tmp_path: Path) -> None:
    directory = prepare_host(small_plan(tmp_path, f"touch {tmp_path}/wrong"), "master-1")
    (directory.parent / "attempt").write_text("2-5f1c0a\n")
    code, lines = run_command(directory, "./step", "stop.unit.0")
    assert (code, lines[0]) == (1, "attempt 2-5f1c0a has taken over this host: another laptop continues the run")
    assert not (tmp_path / "wrong").exists()


def test_failed_check_prints_reason(tmp_path: Path) -> None:
    look = f"test -e {tmp_path}/quiet || {{ echo etcd is alive; exit 1; }}"
    directory = prepare_host(small_plan(tmp_path, look=look), "master-1")
    assert run_command(directory, "./check", "stop") == (1, ["master-1 stop: NO: etcd is alive"])
    (tmp_path / "quiet").touch()
    assert run_command(directory, "./check", "stop") == (0, ["master-1 stop: yes"])


def test_prepared_host_refuses_another_name(tmp_path: Path) -> None:
    plan = small_plan(tmp_path)
    shared_state = {host.name: f"{tmp_path}/same" for host in plan.inventory.hosts}
    hosts = [
        host.model_copy(update={"paths": host.paths.model_copy(update={"state": shared_state[host.name]})})
        for host in plan.inventory.hosts
    ]
    steps = tuple(Step(id=f"stop.hold/{name}", host=name, title="x", act=Exec(argv=("true",))) for name in plan.masters)
    phases = (plan.phases[0].model_copy(update={"steps": steps}),)
    plan = plan.model_copy(
        update={"inventory": plan.inventory.model_copy(update={"hosts": tuple(hosts)}), "phases": phases}
    )
    prepare_host(plan, "master-1")
    result = subprocess.run(
        ("sh", "-s", "master-2"), input=extract_files_block(render_runbook(plan)), capture_output=True, text=True
    )
    assert (result.returncode, result.stdout) == (1, "this host is not master-2: it was prepared as master-1\n")


# --- The proof -------------------------------------------------------------------------------------------

FACTS = {
    "hashkv": 'HTTP/1.0 200 OK\r\n\r\n{"header":{"revision":48213},"hash":2893040912,"compact_revision":41000}',
    "members": "HTTP/1.0 200 OK\r\nX-Etcd-Cluster-Id: 8d5f1b0c\r\n\r\n[]",
    "health": 'HTTP/1.0 200 OK\r\n\r\n{"health":"true"}',
    "files": "1 20 5 100 /data/member/snap/db\n1 21 5 100 /data/member/wal/0.wal",
    "kept": "1 10 5 100 /data/member/snap/db\n1 11 5 100 /data/member/wal/0.wal",
    "armed": "",
}


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        ({}, "yes, cluster id 8d5f1b0c"),
        ({"hashkv": ""}, "NO: etcd does not respond yet"),
        ({"kept": ""}, "NO: the lists of its old and new files are incomplete"),
        ({"files": FACTS["kept"]}, "NO: it still runs on the data from before the restore"),
        ({"armed": "restore.db"}, "NO: restore.db is still in the data volume"),
        ({"health": ""}, "NO: no quorum yet"),
        ({"hashkv": FACTS["hashkv"].replace("2893040912", "28930409121")}, "NO: its HashKV is not 2893040912: "),
        ({"hashkv": "HTTP/1.0 400 Bad Request\r\n\r\ncompacted", "witnessed": '{"hash":2893040912,"c":1}'}, "yes"),
    ],
)
def test_typed_proof_check_prints_verdict(changed: dict[str, str], expected: str, tmp_path: Path) -> None:
    facts = "".join(f"\nu-u-i-d {name}\n{text}\nu-u-i-d\n" for name, text in (FACTS | changed).items())
    (tmp_path / "facts").write_text(facts, newline="")
    expect = {"hash_kv": "2893040912", "revision": "48213", "compacted_revision": "41000"}
    plan = small_plan(tmp_path, look=f"cat {tmp_path}/facts", evaluator=Evaluator.AGREE)
    barrier = plan.phases[0].barrier
    assert barrier is not None
    verified = plan.phases[0].model_copy(update={"barrier": barrier.model_copy(update={"expect": expect})})
    directory = prepare_host(plan.model_copy(update={"phases": (verified,)}), "master-1")
    assert run_command(directory, "./check", "stop")[1][0].startswith(f"master-1 stop: {expected}")


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize("breakout", ["E\0ND\n;; esac\n}", f"{END_MARKER}\n{BEGIN_MARKER}", "```\n```sh"])
def test_text_reported_by_master_is_never_executed(tmp_path: Path, shell: str, breakout: str) -> None:
    tool, payload = (
        (RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", "3.5.21"),),
        f"0:0 700 ?\n{breakout}\ntouch ran; exit\n",
    )
    views = {name: builders.altered(view, tools=tool, owner="0:0 700 ?") for name, view in builders.masters().items()}
    views["master-3"] = builders.altered(views["master-3"], owner=payload)
    page = render_runbook(with_state_under(builders.plan(views=views, strategy="manual"), tmp_path))
    assert "touch ran" not in page
    for host in ("master-1", "master-3"):
        subprocess.run((shell, "-s", host), input=extract_files_block(page), text=True, cwd=tmp_path, check=True)
    assert not list(tmp_path.rglob("ran"))
    (written,) = tmp_path.glob("master-3/*/by-hand/steps/stage.restore")
    assert payload in written.read_text()


def test_untrusted_text_is_not_rendered_as_markup() -> None:
    markup = "# <img src=x> [a](b) *c* _d_ `e` &amp; ~~f~~ \\<g>\n```\n# h"

    def rendered(text: str) -> list[tuple[str, str]]:
        plan = PLANS["aided"]
        phases = tuple(
            phase.model_copy(
                update={"note": text, "steps": tuple(step.model_copy(update={"title": text}) for step in phase.steps)}
            )
            for phase in plan.phases
        )
        losses = losses_of(LossReason.UNDO, [text])
        page = render_runbook(plan.model_copy(update={"losses": losses, "snapshot_path": text, "phases": phases}))
        tokens = MarkdownIt().enable("strikethrough").parse(page)
        return [(token.type, token.content) for parent in tokens for token in parent.children or [parent]]

    markup_tokens = rendered(markup)
    assert [kind for kind, _ in markup_tokens] == [kind for kind, _ in rendered("plain")]
    assert ("text", " " + " ".join(markup.split())) in markup_tokens
