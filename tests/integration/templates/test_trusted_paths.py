"""Root never runs a binary or writes to a directory if other users can modify any component of its path."""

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

LIBRARY = read_templates()["host/lib/run/is_trusted.sh"]
MASTER = inventory().masters[0]


def passes(host: FakeHost, predicate: str, path: Path | str) -> bool:
    argv = (*host.shell, "-c", f'{LIBRARY}\n{predicate} "$1"', "sh", str(path))
    return subprocess.run(argv, capture_output=True, check=False).returncode == 0


def make_directory(path: Path, mode: int) -> Path:
    path.mkdir()
    path.chmod(mode)
    return path


def observe(host: FakeHost, state: Path) -> HostFacts:
    """Return the recorded master's facts, with this host's facts about its agent and state directory."""
    facts = host.facts("observe/host.sh", state=state, hosts="/absent", agent=host.programs / "kublr", units=("none",))
    return KUBLR.read_host(
        MASTER, recorded("master") | {name: facts[name] for name in facts if name.startswith("open_")}, 0
    )


def run_remedy(remedy: str) -> None:
    """Run the remedy with the test user in place of root."""
    command = remedy.partition("as root: ")[2].replace("chown -h root ", f"chown -h {os.getuid()} ")
    subprocess.run(("sh", "-c", command), check=True)


def test_ordinary_paths_are_trusted(host: FakeHost) -> None:
    (make_directory(host.root / "a b*", 0o755) / "up").symlink_to("../programs/./")
    for path in ("/", "/bin/sh", "/var/lib", host.root / "a b*/up/../state"):
        assert passes(host, "is_trusted", path), path
    assert passes(host, "is_private", make_directory(host.root / "sticky", 0o1777) / "not/there")
    assert not passes(host, "is_private", host.root / "sticky")


def test_link_that_others_can_replace_is_not_trusted(host: FakeHost) -> None:
    (make_directory(host.root / "theirs", 0o777) / "link").symlink_to("/bin/sh")
    (host.root / "ours").symlink_to("theirs/link")
    assert not passes(host, "is_trusted", host.root / "theirs/link")
    assert not passes(host, "is_trusted", host.root / "ours")


def test_unresolvable_path_is_not_trusted(host: FakeHost) -> None:
    (host.root / "loop").symlink_to("loop")
    for path in ("", "sh", "/absent/folder/program", host.root / "loop", "/proc/self/root/../root/bin"):
        assert not passes(host, "is_trusted", path), path


def test_state_directory_below_writable_parent_blocks_until_remedy_runs(host: FakeHost) -> None:
    state = make_directory(make_directory(host.root / "open one", 0o777) / "state", 0o700)
    (finding,) = (item for item in check_host_usable(MASTER, observe(host, state)) if item.name == "state-folder")
    run_remedy(finding.remedy)
    assert not observe(host, state).machine.unsafe_state_paths


def test_agent_writable_by_others_never_runs(host: FakeHost) -> None:
    host.program("kublr", "")
    agent = host.programs / "kublr"
    for path in (host.programs, agent):
        path.chmod(0o777)
    host.hold()
    values = {"snapshot": "/absent", "member": host.member, "data": host.root, "sha256": "0"}
    for result in (
        host.act("safeguard/take.sh", agent=agent),
        host.act("commit/schedule.sh", agent=agent, **values),
        host.look("backup/specification.sh", agent=agent),
    ):
        assert result.returncode == 1
        assert f"others than root can change {agent}" in result.stdout + result.stderr
    (finding,) = observe(host, host.state).unmet_prerequisites
    assert (finding.name, host.calls) == ("agent-program", [])
    run_remedy(finding.remedy)
    assert (observe(host, host.state).unmet_prerequisites, host.calls) == ((), ["kublr validate"])
