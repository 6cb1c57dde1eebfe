"""The release's man pages and completions match the CLI, and groff and the shells can read them."""

import io
import shutil
import subprocess
import tarfile

import pytest

from tools.docs import share
from tools.docs.commands import all_commands, flags

pytestmark = pytest.mark.full

FILES = share.files(1_700_000_000)
PAGES = {name: text for name, text in FILES.items() if name.endswith(".1")}


def render(text: str) -> str:
    """Render a man page, and fail if groff warns about an unknown request."""
    result = subprocess.run(("groff", "-man", "-ww", "-Tascii", "-P-cbou"), input=text, capture_output=True, text=True)
    assert result.stderr == ""
    return result.stdout


@pytest.mark.parametrize("name", sorted(all_commands()))
def test_page_has_every_option(name: str) -> None:
    text = render(PAGES[f"share/man/man1/orchestrator-{name.replace(' ', '-')}.1"])
    assert [flag for flag in flags(all_commands()[name]) if flag not in text] == []
    assert f"orchestrator {name}" in text
    assert "EXAMPLE" in text


def test_main_page_has_every_command_and_exit_status() -> None:
    text = PAGES["share/man/man1/orchestrator.1"].replace("\\-", "-")
    assert [name for name in all_commands() if f"\\fB{name}\\fR" not in text] == []
    assert "\\fB20\\fR" in text


@pytest.mark.parametrize("shell", sorted(share.COMPLETIONS))
def test_shell_reads_its_completion(shell: str) -> None:
    text = FILES[share.COMPLETIONS[shell]]
    assert "_ORCHESTRATOR_COMPLETE" in text
    assert text.startswith("#compdef orchestrator\n") is (shell == "zsh")
    if shutil.which(shell):
        subprocess.run((shell, "-n"), input=text, text=True, check=True)


def test_archive_is_reproducible() -> None:
    first, second = (share.archive(dict(texts), 1_700_000_000) for texts in (FILES, reversed(FILES.items())))
    assert first == second
    with tarfile.open(fileobj=io.BytesIO(first)) as tar:
        assert sorted(tar.getnames()) == sorted(FILES)
