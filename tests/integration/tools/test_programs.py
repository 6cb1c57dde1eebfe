"""Which programs the demo and the tests take, in a copy of the tools on a machine without a package manager."""

import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.programs.packages import describe_missing
from harness.programs.upstream import AGE, ETCD, PINS, SHELLCHECK, SITE_VARIABLE, Release
from tests.support.release_site import publish, serve

TOOLS = Path(__file__).parents[3] / "tools"


@dataclass
class Machine:
    root: Path
    url: str

    def run(self, *argv: str, **variables: str) -> subprocess.CompletedProcess[str]:
        variables |= {"PATH": str(self.root / "bin"), SITE_VARIABLE: self.url}
        return subprocess.run(argv, cwd=self.root, env=variables, capture_output=True, text=True, check=False)

    def provide(self, *names: str) -> subprocess.CompletedProcess[str]:
        # Some systems have every program in /usr/sbin too.
        code = (
            "from harness import programs\n"
            "programs.search_path = lambda: str(programs.UNPACKED)\n"
            "import harness.programs.__main__"
        )
        return self.run(sys.executable, "-c", code, *names)

    def publish(self, release: Release, version: str = "1.0.0") -> str:
        return publish(self.root / "site", release, install(self.root / "built", version, *release.programs))

    def pin(self, *lines: str) -> None:
        (self.root / "harness/programs" / PINS.name).write_text("".join(lines))


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    root = tmp_path / "my clone"
    shutil.copytree(PINS.parent, root / "harness/programs", ignore=shutil.ignore_patterns("__pycache__"))
    (root / "harness/__init__.py").touch()
    with serve(root / "site") as url:
        yield Machine(root, url)


def install(directory: Path, version: str, *names: str) -> list[Path]:
    directory.mkdir(exist_ok=True)
    for name in names:
        (directory / name).write_text(f"#!/bin/sh\necho '{name} Version: {version}'\n")
        (directory / name).chmod(0o755)
    return [directory / name for name in names]


@pytest.mark.parametrize(
    ("version", "names", "needs_etcdutl", "is_taken"),
    [
        ("3.6.4", ETCD.programs, True, True),
        ("3.4.30", ("etcd", "etcdctl"), True, False),
        ("3.4.30", ("etcd", "etcdctl"), False, True),
        ("3.3.25", ("etcd", "etcdctl"), False, False),
        ("broken", ETCD.programs, True, False),
    ],
)
def test_only_a_suitable_etcd_is_taken_from_path(
    machine: Machine, version: str, names: tuple[str, ...], needs_etcdutl: bool, is_taken: bool
) -> None:
    install(machine.root / "bin", version, *names)
    code = f"from harness.programs import find_etcd; print(find_etcd({needs_etcdutl=}))"
    assert machine.run(sys.executable, "-c", code).stdout == f"{machine.root / 'bin' if is_taken else None}\n"


def test_release_archives_are_downloaded_once(machine: Machine) -> None:
    machine.pin(*map(machine.publish, (ETCD, AGE, SHELLCHECK)))
    assert machine.provide("etcd", "age-keygen", "shellcheck").returncode == 0
    for program in (f"upstream/etcd-{ETCD.version}/etcdutl", "programs/bin/age-keygen", "programs/bin/shellcheck"):
        assert machine.run(f".cache/{program}").stdout == f"{Path(program).name} Version: 1.0.0\n"
    assert machine.provide("etcd", "age", "shellcheck").stderr == ""


def test_changed_absent_and_unpinned_archives_are_refused_in_one_message(machine: Machine) -> None:
    machine.pin(machine.publish(ETCD), f"{'0' * 64}  {AGE.archive}\n")
    machine.publish(ETCD, "6.6.6")
    machine.publish(SHELLCHECK)
    result = machine.provide("etcd", "age", "shellcheck", "dash")
    assert result.returncode == 1
    assert "error: these programs are missing: age, dash, etcd, shellcheck\n" in result.stderr
    for reason in ("not the pinned", "Error 404", "no sha256 is pinned", "apt-get is not", "go is not", "nor conda"):
        assert result.stderr.count(reason) == 1
    assert not (machine.root / ".cache/upstream").exists()


@pytest.mark.parametrize(
    ("systems", "command"),
    [
        (["ubuntu", "debian"], "apt-get install openssh-client shellcheck"),
        (["rocky", "rhel", "centos", "fedora"], "dnf install ShellCheck openssh-clients"),
        (["manjaro", "arch"], "pacman -S openssh shellcheck"),
        (["nixos"], "install what Debian calls openssh-client shellcheck"),
    ],
)
def test_install_command_fits_the_system(systems: list[str], command: str) -> None:
    assert describe_missing(["ssh", "ssh-add", "shellcheck"], [], systems).endswith(command)


def test_old_python_is_passed_over_unless_it_was_asked_for(machine: Machine) -> None:
    old, new = install(machine.root / "bin", "3.15.0", "python3", "python3.15")
    old.write_text("#!/bin/sh\nexit 1\n")
    new.write_text('#!/bin/sh\n[ "$1" = -c ] || echo "3.15 $*"\n')
    create = ("/bin/sh", str(TOOLS / "venv.sh"), "create", "venv")
    assert machine.run(*create).stdout == "3.15 -m venv --clear venv\n"
    assert "error: Python 3.15 or newer is needed; tried: python3\n" in machine.run(*create, PYTHON="python3").stderr
