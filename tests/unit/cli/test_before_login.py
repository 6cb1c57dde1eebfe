"""What the laptop alone can refuse is refused before the first login."""

from __future__ import annotations

import sys
from pathlib import Path

import asyncssh  # noqa: F401  # its import runs ldconfig, and no unit test may start a process
import pytest

from orchestrator.cli.main import _without_guess, expanded, main

INVENTORY = """\
format: 1
cluster: prod-1
distribution: kublr
masters: {hosts: {master-1: {address: 127.0.0.1, port: 1}}}
"""


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["plan", "--snapshot", "here.db", "--strategy", "foo"], "'foo' is not one of aided, manual"),
        (["plan", "--snapshot", "gone.db"], "cannot read the snapshot gone.db: no such file"),
        (["plan", "--snapshot", "."], ". is a folder: name a file in it"),
        (["restore", "--snapshot", "here.db", "--limit-rate", "abc"], "invalid rate 'abc'"),
        (["restore", "--snapshot", "here.db", "--confirm", "Prod-1"], "the cluster is prod-1, not 'Prod-1'"),
        (["restart-workers", "--restart", "foo"], "'foo' is not one of reboot, pods, services"),
        (["join", "master-9"], "master-9 is not a master of the inventory (expected one of master-1)"),
        (["backup", "schedule", "--every", "5x"], "invalid period '5x'"),
        (["backup", "schedule", "--verify", "3d"], "invalid period '3d'"),
        (["backup", "schedule", "--verify", "7d", "--encrypt-to", "age1x"], "masters cannot read encrypted backups"),
        (["backup", "schedule", "--folder", "/a/$(reboot)"], "--folder: '/a/$(reboot)' is not an absolute path"),
        (["backup", "schedule", "--encrypt-to", "AGE-SECRET-KEY-1X"], "--encrypt-to has a secret key"),
    ],
    ids=lambda it: " ".join(it) if isinstance(it, list) else "",
)
def test_wrong_word_is_refused_before_any_login(
    words: list[str],
    said: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("prod-1.yml").write_text(INVENTORY)
    Path("here.db").write_bytes(b"x")
    monkeypatch.setattr(sys, "argv", ["orchestrator", *words, "-i", "prod-1.yml"])
    with pytest.raises(SystemExit):
        main()
    told = capsys.readouterr().err
    assert said in told
    assert "connecting" not in told


@pytest.mark.parametrize(
    ("message", "shown"),
    [
        ("No such option: --limit-rate (Possible options: --strategy)", "No such option: --limit-rate"),
        (
            "No such option: --summry (Possible options: --summary)",
            "No such option: --summry (Possible options: --summary)",
        ),
        ("No such command 'finsh'. Did you mean 'finish'?", "No such command 'finsh'."),
        ("Missing option '--snapshot'.", "Missing option '--snapshot'."),
    ],
)
def test_far_guess_is_not_shown(message: str, shown: str) -> None:
    assert _without_guess(message) == shown


def test_home_after_an_equals_sign() -> None:
    assert expanded(["plan", "--snapshot=~/a.db", "a=~/b"]) == ["plan", f"--snapshot={Path.home()}/a.db", "a=~/b"]
