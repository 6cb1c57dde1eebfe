"""Root runs no program, and writes to no folder, that others can change anywhere on the way to it."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from orchestrator.adapters.templates import read_templates
from orchestrator.core.checks.hosts import check_host_usable
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.distros import KUBLR
from tests.integration.templates.host import FakeHost
from tests.support.builders import inventory
from tests.unit.distros.recordings import recorded

pytestmark = pytest.mark.every_shell

LIBRARY = read_templates()["host/lib/is_trusted.sh"]
MASTER = inventory().masters[0]


def holds(host: FakeHost, question: str, path: Path | str) -> bool:
    argv = (*host.shell, "-c", f'{LIBRARY}\n{question} "$1"', "sh", str(path))
    return subprocess.run(argv, capture_output=True, check=False).returncode == 0


def folder(path: Path, mode: int) -> Path:
    path.mkdir()
    path.chmod(mode)
    return path


def observed(host: FakeHost, state: Path) -> HostFacts:
    """The recorded master, with what this host says about its agent and its state folder."""
    facts = host.facts("observe/host.sh", state=state, hosts="/absent", agent=host.programs / "kublr", units=("none",))
    return KUBLR.read_host(MASTER, recorded("master") | {it: facts[it] for it in facts if it.startswith("open_")}, 0)


def follow(remedy: str) -> None:
    """Run the remedy. The tests' own user stands for root."""
    command = remedy.partition("as root: ")[2].replace("chown -h root ", f"chown -h {os.getuid()} ")
    subprocess.run(("sh", "-c", command), check=True)


def test_ordinary_paths_are_trusted(host: FakeHost) -> None:
    (folder(host.root / "a b*", 0o755) / "up").symlink_to("../programs/./")
    for path in ("/", "/bin/sh", "/var/lib", host.root / "a b*/up/../state"):
        assert holds(host, "is_trusted", path), path
    assert holds(host, "is_private", folder(host.root / "sticky", 0o1777) / "not/there")
    assert not holds(host, "is_private", host.root / "sticky")


def test_link_that_others_can_replace_is_not_trusted(host: FakeHost) -> None:
    (folder(host.root / "theirs", 0o777) / "link").symlink_to("/bin/sh")
    (host.root / "ours").symlink_to("theirs/link")
    assert not holds(host, "is_trusted", host.root / "theirs/link")
    assert not holds(host, "is_trusted", host.root / "ours")


def test_path_that_leads_nowhere_is_not_trusted(host: FakeHost) -> None:
    (host.root / "loop").symlink_to("loop")
    for path in ("", "sh", "/absent/folder/program", host.root / "loop", "/proc/self/root/../root/bin"):
        assert not holds(host, "is_trusted", path), path


def test_state_folder_below_an_open_one_blocks_until_the_remedy_has_run(host: FakeHost) -> None:
    state = folder(folder(host.root / "open one", 0o777) / "state", 0o700)
    (found,) = (it for it in check_host_usable(MASTER, observed(host, state)) if it.name == "state-folder")
    follow(found.remedy)
    assert not observed(host, state).machine.unsafe_state_paths


def test_agent_that_others_can_change_never_runs(host: FakeHost) -> None:
    host.program("kublr", "")
    agent = host.programs / "kublr"
    for path in (host.programs, agent):
        path.chmod(0o777)
    host.hold()
    values = {"snapshot": "/absent", "member": host.member, "data": host.root, "sha256": "0"}
    for ended in (
        host.act("safeguard/take.sh", agent=agent),
        host.act("commit/schedule.sh", agent=agent, **values),
        host.look("backup/specification.sh", agent=agent),
    ):
        assert ended.returncode == 1
        assert f"others than root can change {agent}" in ended.stdout + ended.stderr
    (found,) = observed(host, host.state).unmet_prerequisites
    assert (found.name, host.calls) == ("agent-program", [])
    follow(found.remedy)
    assert (observed(host, host.state).unmet_prerequisites, host.calls) == ((), ["kublr validate"])
