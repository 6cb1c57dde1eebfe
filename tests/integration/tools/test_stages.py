"""`make e2e-full` repeats only what a change can affect, and `make release` needs every stage."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from tools import stages

TEST = "import os\n{imports}\ndef test_{name}(): assert '{name}' != os.environ['BROKEN']\n"


@pytest.fixture
def root(tmp_path):
    files = {
        **{f"{package}/__init__.py": "" for package in ("tools", "tests", "tests/support", "tests/a", "tests/b")},
        "orchestrator/product.py": "",
        "tests/support/shared.py": "",
        "tests/a/test_a.py": TEST.format(name="a", imports="import tests.support.shared"),
        "tests/b/test_b.py": TEST.format(name="b", imports="PAGE = 'docs/page.md'"),
        "docs/page.md": "",
        "pytest.ini": "",
        ".gitignore": "__pycache__",
        stages.LINES: "",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    for name in ("tools/stages.py", "tests/support/resume.py"):
        shutil.copy(stages.ROOT / name, tmp_path / name)
    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    return tmp_path


def test_a_second_run_has_only_the_failed_and_the_affected_tests(root):
    def run(broken="", **variables):
        argv = [sys.executable, "-m", "pytest", "-v", "-p", "tests.support.resume", "tests"]
        variables |= {"BROKEN": broken, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        ended = subprocess.run(argv, cwd=root, env=os.environ | variables, capture_output=True, text=True, check=False)
        assert ended.returncode == bool(broken), ended.stdout
        return "".join(re.findall(r"::test_(.) [PF]", ended.stdout))

    assert run(broken="b") == "ab"
    (root / "orchestrator/product.py").write_text("changed")
    assert run() == "ba"
    assert run() == ""
    (root / "tests/support/shared.py").write_text("changed = 1")
    assert run() == "a"
    (root / "docs/page.md").write_text("changed")
    assert run() == "b"
    assert run(CNPG="older") == "ab"


def test_a_release_needs_each_stage_on_its_code_or_a_reason(root, capsys):
    def is_accepted():
        return stages.main("check", ["full-a", "full-b"], root) == 0

    stages.main("record", ["full-a", "0", stages.code_hash(root)], root)
    stages.main("record", ["full-b", "2", stages.code_hash(root)], root)
    stages.main("order", ["full-a", "full-b"], root)
    assert capsys.readouterr().out == "full-b full-a\n"
    assert not is_accepted()
    stages.main("record", ["full-b", "0", stages.code_hash(root)], root)
    assert is_accepted()

    (root / "orchestrator/product.py").write_text("changed")
    assert not is_accepted()
    reason = re.findall(r"`(not repeated.*)`", capsys.readouterr().err)[-1]
    lines = root / stages.LINES
    lines.write_text(lines.read_text().replace("\n", f" {reason}\n"))
    assert is_accepted()
    (root / "orchestrator/product.py").write_text("changed again")
    assert not is_accepted()
