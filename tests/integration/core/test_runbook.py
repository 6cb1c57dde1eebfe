"""The runbook: readable, true to the plan, and carried out by a real shell."""

from __future__ import annotations

import os
import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from markdown_it import MarkdownIt

from orchestrator.adapters.templates import read_templates
from orchestrator.core.hosts.etcd_tools import Tool, ToolPlace
from orchestrator.core.inventory.declared import HookPlace, Restart, Volumes, VolumesHook
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.call import Exec
from orchestrator.core.model.plan import Judge, Look, Phase, Plan, Probe, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import masters_of
from orchestrator.core.plans.restore import Restore, strategy_of
from orchestrator.core.report.runbook import runbook
from orchestrator.core.report.runbook_files import BEGIN, END, hosts_of
from orchestrator.core.scripts import used_by
from orchestrator.distros import KUBEADM
from orchestrator.etcd.frozen import canonical_json
from tests.support import builders
from tests.support.screens import GOLDEN


def kubeadm_plan() -> Plan:
    """The manual strategy on static pods, which start in turn; the containers of workers end in batches."""
    tool = (Tool(ToolPlace.HOST, "/usr/bin/etcdutl", "3.5.21"),)
    views = {name: builders.altered(view, tools=tool, owner="0:0 700 ?") for name, view in builders.masters().items()}
    cluster = builders.inventory(restart=Restart.PODS)
    checking = replace(builders.etcd_of(views["master-1"]), checks_peers=True)
    views["master-1"] = builders.altered(views["master-1"], config=checking)
    masters = masters_of(cluster, views, builders.RUN)
    way = strategy_of("manual", builders.snapshot_facts(), masters, KUBEADM, builders.RUN)
    phases = Restore(cluster, views, KUBEADM, way, builders.RUN, builders.LAPTOP).phases()
    made = builders.plan(cluster, views, strategy="manual")
    return made.model_copy(update={"phases": phases, "files": used_by(phases, builders.scripts())})


HOOK = VolumesHook(hook=("/opt/volumes", "it's back"), on=HookPlace.LAPTOP)
PLANS = {
    "aided": builders.plan(builders.inventory(3, 2, volumes=Volumes.PAUSE), builders.masters(3, resolving=False)),
    "quorum": builders.plan(builders.inventory(3, 2, volumes=HOOK), builders.masters(3, quorum=True)),
    "kubeadm": kubeadm_plan(),
}


def page_of(plan: Plan) -> str:
    return runbook(plan, read_templates(), "restore.md")


def block_of(page: str) -> str:
    """The files, as the command of the runbook cuts them out."""
    cut = ("sed", "-n", f"/^{BEGIN}/,/^{END}/p")
    return subprocess.run(cut, input=page, capture_output=True, text=True, check=True).stdout


def blocks(page: str) -> list[str]:
    return re.findall(r"^```sh\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)


def in_folder(plan: Plan, folder: Path) -> Plan:
    """The plan for hosts whose state is below that folder."""
    hosts = [
        host.model_copy(update={"paths": host.paths.model_copy(update={"state": f"{folder}/{host.name}"})})
        for host in plan.inventory.hosts
    ]
    cluster: Inventory = plan.inventory.model_copy(update={"hosts": tuple(hosts)})
    return plan.model_copy(update={"inventory": cluster})


def typed(folder: Path, *words: str) -> tuple[int, list[str]]:
    """Type a command in the folder of a runbook's files; return its exit status and what it printed."""
    said = subprocess.run(words, cwd=folder, capture_output=True, text=True, check=False, timeout=60)
    assert said.stderr == ""
    return said.returncode, said.stdout.splitlines()


def prepare(plan: Plan, host: str, name: str = "") -> Path:
    """Write the files of a host, and return their folder."""
    command = ("sh", "-s", name or host)
    said = subprocess.run(command, input=block_of(page_of(plan)), capture_output=True, text=True, check=False)
    assert (said.stdout, said.stderr) == (f"{host} is ready\n", "")
    return Path(plan.inventory.host(host).paths.state, plan.run, "by-hand")


# --- The page -------------------------------------------------------------------------------------------


@pytest.mark.parametrize("name", PLANS)
def test_page(name: str) -> None:
    text = page_of(PLANS[name]).partition("\n## The files\n")[0]
    golden = GOLDEN / f"runbook-{name}.md"
    if os.environ.get("UPDATE_GOLDEN"):
        golden.write_text(text)
    assert text == golden.read_text()


@pytest.mark.parametrize("name", PLANS)
def test_every_command_is_shell(name: str) -> None:
    found = blocks(page_of(PLANS[name]))
    assert len(found) > 20
    for text in found:
        subprocess.run(("bash", "-n"), input=text, text=True, check=True)
        subprocess.run(("sh", "-n"), input=text, text=True, check=True)


@pytest.mark.parametrize("name", PLANS)
def test_every_step_and_check_that_is_typed_is_in_the_files(name: str, tmp_path: Path) -> None:
    plan = in_folder(PLANS[name], tmp_path)
    folders = {host: prepare(plan, host) for host in hosts_of(plan)}
    commands = re.findall(r"Type this on ([^\n]*):\n\n```sh\n\./(step|check) ([^&\n]*)", page_of(plan))
    steps = {(host, step) for where, kind, names in commands for host in where.split(", ") for step in names.split()}
    assert steps
    for where, kind, names in commands:
        for host in where.split(", "):
            assert [name for name in names.split() if not (folders[host] / f"{kind}s" / name).exists()] == []
    planned = {(step.host, step.name) for phase in plan.phases for step in phase.steps if step.act.kind != "reboot"}
    assert planned <= steps


def test_files_are_those_of_the_plan(tmp_path: Path) -> None:
    plan = in_folder(PLANS["aided"], tmp_path)
    folder = prepare(plan, "master-2")
    scripts = {str(it.relative_to(folder / "scripts")): it.read_text() for it in folder.glob("scripts/*/*")}
    assert scripts == plan.files
    assert (folder.parent / "plan.json").read_text() == canonical_json(plan)
    assert folder.stat().st_mode & 0o77 == 0


# --- What a person types ---------------------------------------------------------------------------------


def small_plan(folder: Path, *steps: str, look: str = "true", judge: Judge = Judge.EXIT) -> Plan:
    """One phase on master-1 with a step for each of these shell lines, and a barrier."""
    acts = [
        Step(id=f"stop.unit.{number}/master-1", host="master-1", title="x", act=Exec(argv=("sh", "-c", text)))
        for number, text in enumerate(steps)
    ]
    barrier = Probe(looks=(Look(host="master-1", call=Exec(argv=("sh", "-c", look))),), judge=judge)
    phase = Phase(name=PhaseName.STOP, title="stop", steps=tuple(acts), barrier=barrier)
    return in_folder(PLANS["aided"].model_copy(update={"phases": (phase,), "files": {}}), folder)


def test_step_runs_once_and_in_order(tmp_path: Path) -> None:
    folder = prepare(small_plan(tmp_path, f"echo a >>{tmp_path}/said", f"echo b >>{tmp_path}/said"), "master-1")
    done = ["master-1 stop.unit.0: done", "master-1 stop.unit.1: done"]
    for _ in range(2):
        assert typed(folder, "./step", "stop.unit.0", "stop.unit.1") == (0, done)
    assert (tmp_path / "said").read_text() == "a\nb\n"


def test_failed_step_stops_the_others_and_can_be_repeated(tmp_path: Path) -> None:
    plan = small_plan(tmp_path, f"test -e {tmp_path}/repaired || {{ echo no disk; exit 3; }}", f"touch {tmp_path}/next")
    folder = prepare(plan, "master-1")
    said = typed(folder, "./step", "stop.unit.0", "stop.unit.1")
    assert said == (1, ["ended 3", " no disk", "master-1 stop.unit.0: FAILED"])
    assert not (tmp_path / "next").exists()
    (tmp_path / "repaired").touch()
    assert typed(folder, "./step", "stop.unit.0", "stop.unit.1")[0] == 0
    assert (tmp_path / "next").exists()


def test_laptop_that_takes_over_stops_the_typist(tmp_path: Path) -> None:
    folder = prepare(small_plan(tmp_path, f"touch {tmp_path}/wrong"), "master-1")
    (folder.parent / "attempt").write_text("2-5f1c0a\n")
    code, said = typed(folder, "./step", "stop.unit.0")
    assert (code, said[0]) == (1, "attempt 2-5f1c0a has taken over this host: another laptop continues the run")
    assert not (tmp_path / "wrong").exists()


def test_check_says_no_with_its_reason(tmp_path: Path) -> None:
    look = f"test -e {tmp_path}/quiet || {{ echo etcd is alive; exit 1; }}"
    folder = prepare(small_plan(tmp_path, look=look), "master-1")
    assert typed(folder, "./check", "stop") == (1, ["master-1 stop: NO: etcd is alive"])
    (tmp_path / "quiet").touch()
    assert typed(folder, "./check", "stop") == (0, ["master-1 stop: yes"])


def test_host_is_not_prepared_as_another(tmp_path: Path) -> None:
    plan = small_plan(tmp_path)
    same = {host.name: f"{tmp_path}/same" for host in plan.inventory.hosts}
    hosts = [
        it.model_copy(update={"paths": it.paths.model_copy(update={"state": same[it.name]})})
        for it in plan.inventory.hosts
    ]
    steps = tuple(Step(id=f"stop.hold/{name}", host=name, title="x", act=Exec(argv=("true",))) for name in plan.masters)
    phases = (plan.phases[0].model_copy(update={"steps": steps}),)
    plan = plan.model_copy(
        update={"inventory": plan.inventory.model_copy(update={"hosts": tuple(hosts)}), "phases": phases}
    )
    prepare(plan, "master-1")
    said = subprocess.run(("sh", "-s", "master-2"), input=block_of(page_of(plan)), capture_output=True, text=True)
    assert (said.returncode, said.stdout) == (1, "this host is not master-2: it was prepared as master-1\n")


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
    ("changed", "said"),
    [
        ({}, "yes, cluster id 8d5f1b0c"),
        ({"hashkv": ""}, "NO: etcd does not answer yet"),
        ({"kept": ""}, "NO: the lists of its old and new files are not complete"),
        ({"files": FACTS["kept"]}, "NO: it still runs on the old data"),
        ({"armed": "restore.db"}, "NO: restore.db is still in the data volume"),
        ({"health": ""}, "NO: no quorum yet"),
        ({"hashkv": FACTS["hashkv"].replace("2893040912", "28930409121")}, "NO: its HashKV is not 2893040912: "),
        ({"hashkv": "HTTP/1.0 400 Bad Request\r\n\r\ncompacted", "witnessed": '{"hash":2893040912,"c":1}'}, "yes"),
    ],
)
def test_proof_by_hand(changed: dict[str, str], said: str, tmp_path: Path) -> None:
    facts = "".join(f"\nu-u-i-d {name}\n{text}\nu-u-i-d\n" for name, text in (FACTS | changed).items())
    (tmp_path / "facts").write_text(facts, newline="")
    expect = {"hash_kv": "2893040912", "revision": "48213", "compacted_revision": "41000"}
    plan = small_plan(tmp_path, look=f"cat {tmp_path}/facts", judge=Judge.AGREE)
    barrier = plan.phases[0].barrier
    assert barrier is not None
    proven = plan.phases[0].model_copy(update={"barrier": barrier.model_copy(update={"expect": expect})})
    folder = prepare(plan.model_copy(update={"phases": (proven,)}), "master-1")
    assert typed(folder, "./check", "stop")[1][0].startswith(f"master-1 stop: {said}")


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize("way_out", ["E\0ND\n;; esac\n}", f"{END}\n{BEGIN}", "```\n```sh"])
def test_words_of_one_master_run_on_no_host(tmp_path: Path, shell: str, way_out: str) -> None:
    tool, words = (Tool(ToolPlace.HOST, "/usr/bin/etcdutl", "3.5.21"),), f"0:0 700 ?\n{way_out}\ntouch ran; exit\n"
    views = {name: builders.altered(view, tools=tool, owner="0:0 700 ?") for name, view in builders.masters().items()}
    views["master-3"] = builders.altered(views["master-3"], owner=words)
    page = page_of(in_folder(builders.plan(views=views, strategy="manual"), tmp_path))
    assert "touch ran" not in page
    for host in ("master-1", "master-3"):
        subprocess.run((shell, "-s", host), input=block_of(page), text=True, cwd=tmp_path, check=True)
    assert not list(tmp_path.rglob("ran"))
    (written,) = tmp_path.glob("master-3/*/by-hand/steps/stage.restore")
    assert words in written.read_text()


def test_foreign_text_is_no_markup() -> None:
    words = "# <img src=x> [a](b) *c* _d_ `e` &amp; ~~f~~ \\<g>\n```\n# h"

    def rendered(text: str) -> list[tuple[str, str]]:
        plan = PLANS["aided"]
        phases = tuple(
            phase.model_copy(
                update={"note": text, "steps": tuple(step.model_copy(update={"title": text}) for step in phase.steps)}
            )
            for phase in plan.phases
        )
        page = page_of(plan.model_copy(update={"lost": (text,), "snapshot_path": text, "phases": phases}))
        tokens = MarkdownIt().enable("strikethrough").parse(page)
        return [(token.type, token.content) for parent in tokens for token in parent.children or [parent]]

    marked = rendered(words)
    assert [kind for kind, _ in marked] == [kind for kind, _ in rendered("plain")]
    assert ("text", " " + " ".join(words.split())) in marked
