"""What operators typed in their first evening with the program, and what must come: in a shell, as they typed it.

Other kinds of mistakes have files of their own: `next:` lines (`test_next_steps.py`), failures under `--json`
(`test_json_errors.py`), names that nobody knows (`test_before_login.py`). What needs a cluster is typed in the demo:
`tools/demo/test_newcomer.py`.
"""

from __future__ import annotations

import bz2
import gzip
import io
import lzma
import os
import re
import subprocess
import sys
import tarfile
import zipfile
from dataclasses import dataclass
from itertools import cycle
from pathlib import Path

import pytest

from orchestrator.adapters.zstandard import zstd
from tests.unit.cli.typed import commands, needed
from tools.docs.markdown import ROOT

SNAPSHOT = (ROOT / "tests/fuzz/corpus/kubernetes.db").read_bytes()
ENDLESS_S = 300
ENDS = ("| true", ">&- 2>&-")
"""As in `| head -1`, and as cron closes the streams."""
INVENTORY = """\
format: 1
cluster: prod-1
distribution: kublr
masters: {hosts: {master-1: {address: 127.0.0.1, port: 1}}}
"""


@dataclass(frozen=True)
class Ended:
    code: int
    out: str
    err: str

    def line(self, label: str) -> str:
        """The rest of the line on standard error that begins with this label."""
        found = re.search(rf"^{label}: (.*)$", self.err, re.MULTILINE)
        return found[1] if found else ""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An operator's folder: an inventory, and one backup in every form in which people keep them."""
    made = tmp_path_factory.mktemp("evening")
    (made / "orchestrator.yml").write_text(INVENTORY)
    (made / "a.db").write_bytes(SNAPSHOT)
    for ending, packing in {"gz": gzip, "bz2": bz2, "xz": lzma, "zst": zstd}.items():
        (made / f"a.db.{ending}").write_bytes(packing.compress(SNAPSHOT))
    with zipfile.ZipFile(made / "a.zip", "w") as archive:
        archive.writestr("a.db", SNAPSHOT)
    with tarfile.open(made / "a.tar.gz", "w:gz") as packed:
        entry = tarfile.TarInfo("backup/a.db")
        entry.size = len(SNAPSHOT)
        packed.addfile(entry, io.BytesIO(SNAPSHOT))
    (made / "a.db.gpg").write_bytes(b"\x85\x01\x0c" + bytes(100))
    return made


def typed(line: str, folder: Path, **variables: str) -> Ended:
    """Type a line in bash. The exit code is that of the first program of a pipe."""
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    known = {name: it for name, it in os.environ.items() if name not in ("COLUMNS", "ORCHESTRATOR_INVENTORY")}
    done = subprocess.run(
        ["bash", "-c", f"{line}\nexit ${{PIPESTATUS[0]}}"],
        cwd=folder,
        env={**known, "PATH": path, "HOME": str(folder), **variables},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
        timeout=ENDLESS_S,
    )
    return Ended(done.returncode, done.stdout, done.stderr)


@pytest.mark.parametrize("file", ["a.db", "a.db.gz", "a.db.bz2", "a.db.xz", "a.db.zst", "a.zip", "a.tar.gz"])
def test_a_packed_backup_is_a_good_one(file: str, folder: Path) -> None:
    ended = typed(f"orchestrator snapshot verify {file}", folder)
    assert (ended.code, ended.out.splitlines()[0].split()) == (0, ["result", "intact"]), ended


@pytest.mark.parametrize(
    "line",
    [
        "orchestrator snapshot verify <(zcat a.db.gz)",
        "orchestrator snapshot verify - < <(zcat a.db.gz)",
        "orchestrator snapshot verify /dev/stdin < a.db.gz",
        "mkfifo pipe; zcat a.db.gz >pipe & orchestrator snapshot verify pipe",
    ],
)
def test_a_backup_from_a_pipe_is_a_good_one(line: str, folder: Path) -> None:
    ended = typed(line, folder)
    assert (ended.code, ended.out.splitlines()[0].split()) == (0, ["result", "intact"]), ended


@pytest.mark.parametrize(
    ("line", "code", "error", "following"),
    [
        ("snapshot verify a.db.gpg", 64, "a.db.gpg is encrypted: decrypt it first, with `gpg --decrypt`", ""),
        ("snapshot verify /dev/zero", 64, "/dev/zero is a device: name a file or a pipe", ""),
        ("snapshot verify -", 64, "- is a device: name a file or a pipe", ""),
        ("snapshot verify .", 64, ". is a folder: name a file in it", "orchestrator backup list ."),
        ("snapshot verify b.db", 64, "cannot read the snapshot b.db: no such file", "ls -l b.db"),
        ("finsh", 64, "No such command 'finsh'.", "orchestrator --help"),
        ("plan --sumary", 64, "No such option: --sumary (Possible options: --summary)", "orchestrator plan --help"),
        ("plan", 64, "Missing option '--snapshot'.", "orchestrator plan --help"),
        ("schema foo", 64, "unknown schema 'foo' (expected one of: backup, ", "orchestrator schema --help"),
        (
            "restore --snapshot a.db --override quorum-healthy --override nonsense",
            64,
            "Invalid value for '--override': no check 'nonsense' can be overridden; known: ",
            "orchestrator restore --help",
        ),
        ("restore --snapshot a.db --confirm Prod-1", 5, "not confirmed: the cluster is prod-1, not 'Prod-1'", ""),
    ],
)
def test_a_mistake_is_told_in_two_lines(line: str, code: int, error: str, following: str, folder: Path) -> None:
    ended = typed(f"orchestrator {line}", folder)
    assert (ended.code, ended.line("next"), ended.out) == (code, following, ""), ended
    assert ended.line("error").startswith(error), ended


@pytest.mark.parametrize(("path", "ending"), [(" ".join(path), end) for (path, _), end in zip(commands(), cycle(ENDS))])
def test_a_reader_that_leaves_or_a_closed_stream_changes_no_exit_code(path: str, ending: str, folder: Path) -> None:
    """Here with a failure, which every command has. One command after the other takes the next ending."""
    line = " ".join(["orchestrator", path, *needed(path.split(), "missing"), "--json"])
    ended = typed(f"{line} {ending}", folder)
    assert (ended.code, "Traceback" in ended.err) == (64, False), ended


def test_nothing_is_cut_or_padded_off_a_terminal(folder: Path) -> None:
    """Whatever COLUMNS says: half a path beside the word `remove` would be copied."""
    narrow, wide = (typed("orchestrator snapshot inspect a.db", folder, COLUMNS=width) for width in ("40", "200"))
    age = re.compile(r"\w+ ago")  # a minute may end between the two
    assert age.sub("", narrow.out) == age.sub("", wide.out)
    assert re.search(r"^ *sha256 +[0-9a-f]{64}$", narrow.out, re.MULTILINE)
    assert re.findall(r" +$", narrow.out, re.MULTILINE) == []


def test_no_text_names_the_package_of_a_stranger() -> None:
    """`orchestrator` on PyPI is another project's. Whoever installs it gives it the keys to all masters."""
    pages = [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md"), *(ROOT / "orchestrator").rglob("*.py")]
    install = r"\b(?:pipx? (?:install|run|inject)|uvx|uv tool install) (?:-\S+ )*['\"]?orchestrator\b"
    assert [str(it) for it in pages if re.search(install, it.read_text(encoding="utf-8"))] == []
