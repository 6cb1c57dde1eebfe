"""Commands that a new operator is likely to type, run in a real shell.

Other files cover `next:` lines (`test_next_steps.py`), failures with `--json` (`test_json_errors.py`) and unknown
names (`test_before_login.py`). Commands that need a cluster run against the demo.
"""

import gzip
import os
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.command_tree import needed
from tools.docs.markdown import ROOT

SNAPSHOT = (ROOT / "tests/fuzz/corpus/kubernetes.db").read_bytes()
TIMEOUT_S = 300
REDIRECTIONS = ("| true", ">&- 2>&-")
"""A closed pipe, as with `| head -1`, and closed streams, as under cron."""
INVENTORY = """\
format: 1
cluster: prod-1
distribution: kublr
masters: {hosts: {master-1: {address: 127.0.0.1, port: 1}}}
"""


@dataclass(frozen=True)
class CommandResult:
    code: int
    out: str
    err: str

    def line(self, label: str) -> str:
        """Return the rest of the stderr line that starts with ``label``."""
        match = re.search(rf"^{label}: (.*)$", self.err, re.MULTILINE)
        return match[1] if match else ""


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with an inventory and a backup that is plain, compressed and encrypted."""
    root = tmp_path_factory.mktemp("evening")
    (root / "orchestrator.yml").write_text(INVENTORY)
    (root / "a.db").write_bytes(SNAPSHOT)
    (root / "a.db.gz").write_bytes(gzip.compress(SNAPSHOT))
    (root / "a.db.gpg").write_bytes(b"\x85\x01\x0c" + bytes(100))
    return root


def run_in_bash(line: str, directory: Path, **variables: str) -> CommandResult:
    """Run a command line in bash. The exit code is that of the pipeline's first command."""
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    inherited = {name: value for name, value in os.environ.items() if name not in ("COLUMNS", "ORCHESTRATOR_INVENTORY")}
    process = subprocess.run(
        ["bash", "-c", f"{line}\nexit ${{PIPESTATUS[0]}}"],
        cwd=directory,
        env={**inherited, "PATH": path, "HOME": str(directory), **variables},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
        timeout=TIMEOUT_S,
    )
    return CommandResult(process.returncode, process.stdout, process.stderr)


def test_compressed_backup_is_verified(directory: Path) -> None:
    """`adapters/stores/test_compressed_snapshots.py` has every format."""
    result = run_in_bash("orchestrator snapshot verify a.db.gz", directory)
    assert (result.code, result.out.splitlines()[0].split()) == (0, ["result", "intact"]), result


@pytest.mark.parametrize(
    "line",
    [
        "orchestrator snapshot verify <(zcat a.db.gz)",
        "orchestrator snapshot verify - < <(zcat a.db.gz)",
        "orchestrator snapshot verify /dev/stdin < a.db.gz",
        "mkfifo pipe; zcat a.db.gz >pipe & orchestrator snapshot verify pipe",
    ],
)
def test_backup_from_pipe_is_verified(line: str, directory: Path) -> None:
    result = run_in_bash(line, directory)
    assert (result.code, result.out.splitlines()[0].split()) == (0, ["result", "intact"]), result


@pytest.mark.parametrize(
    ("line", "code", "error", "following"),
    [
        (
            "snapshot verify a.db.gpg",
            64,
            "a.db.gpg is encrypted: decrypt it first, with `gpg --decrypt`",
            "sh -c 'umask 077; cat ./a.db.gpg | gpg --decrypt > decoded-1.db'",
        ),
        ("snapshot verify /dev/zero", 64, "/dev/zero is a device: specify a file or a pipe", ""),
        ("snapshot verify -", 64, "- is a device: specify a file or a pipe", ""),
        ("snapshot verify .", 64, ". is a directory: specify a file in it", "orchestrator backup list ."),
        ("snapshot verify b.db", 64, "cannot read the snapshot b.db: no such file", "ls -l ."),
        ("finsh", 64, "No such command 'finsh'.", "orchestrator --help"),
        ("plan --sumary", 64, "No such option: --sumary (Possible options: --summary)", "orchestrator plan --help"),
        ("plan", 64, "Missing option '--snapshot'.", "orchestrator plan --help"),
        ("schema foo", 64, "unknown schema 'foo' (expected one of: backup, ", "orchestrator schema --help"),
        (
            "restore --snapshot a.db --override quorum-healthy --override nonsense",
            64,
            "Invalid value for '--override': 'nonsense' is not a check that can be overridden; known: ",
            "orchestrator restore --help",
        ),
    ],
)
def test_usage_error_is_reported_in_two_lines(
    line: str, code: int, error: str, following: str, directory: Path
) -> None:
    result = run_in_bash(f"orchestrator {line}", directory)
    assert (result.code, result.line("next"), result.out) == (code, following, ""), result
    assert result.line("error").startswith(error), result


@pytest.mark.parametrize("ending", REDIRECTIONS)
@pytest.mark.parametrize("path", ["restore", "snapshot verify"])
def test_closed_pipe_or_stream_does_not_change_exit_code(path: str, ending: str, directory: Path) -> None:
    """All commands share their streams and their exit. `test_json_errors.py` makes each of them fail."""
    line = " ".join(["orchestrator", path, *needed(path.split(), "missing"), "--json"])
    result = run_in_bash(f"{line} {ending}", directory)
    assert (result.code, "Traceback" in result.err) == (64, False), result


def test_output_is_not_truncated_or_padded_without_terminal(directory: Path) -> None:
    """COLUMNS is ignored, because an operator might copy a truncated path into a command that deletes it."""
    narrow, wide = (
        run_in_bash("orchestrator snapshot inspect a.db", directory, COLUMNS=width) for width in ("40", "200")
    )
    age = re.compile(r"\w+ ago")  # the age may change between the two runs
    assert age.sub("", narrow.out) == age.sub("", wide.out)
    assert re.search(r"^ *sha256 +[0-9a-f]{64}$", narrow.out, re.MULTILINE)
    assert re.findall(r" +$", narrow.out, re.MULTILINE) == []


def test_no_text_suggests_installing_unrelated_pypi_package() -> None:
    """`orchestrator` on PyPI is an unrelated project, which would get access to the keys of all masters."""
    pages = [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md"), *(ROOT / "orchestrator").rglob("*.py")]
    install = r"\b(?:pipx? (?:install|run|inject)|uvx|uv tool install) (?:-\S+ )*['\"]?orchestrator\b"
    assert [str(page) for page in pages if re.search(install, page.read_text(encoding="utf-8"))] == []
