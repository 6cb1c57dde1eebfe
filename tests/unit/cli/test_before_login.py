"""Arguments that can be validated locally are rejected before the first login."""

import sys
from pathlib import Path

import asyncssh  # noqa: F401  # its import runs ldconfig, and no unit test may start a process
import pytest

from orchestrator.cli.main import expand_tildes, main

INVENTORY = """\
format: 1
cluster: prod-1
distribution: kublr
masters: {hosts: {master-1: {address: 127.0.0.1, port: 1}}}
"""


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["plan", "--snapshot", "here.db", "--strategy", "foo"], "'foo' is not one of aided, manual"),
        (["plan", "--snapshot", "gone.db"], "cannot read the snapshot gone.db: no such file"),
        (["plan", "--snapshot", "."], ". is a directory: specify a file in it"),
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
    ids=lambda value: " ".join(value) if isinstance(value, list) else "",
)
def test_invalid_argument_is_refused_before_any_login(
    words: list[str],
    message: str,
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
    stderr = capsys.readouterr().err
    assert message in stderr
    assert "connecting" not in stderr


@pytest.mark.parametrize(
    ("typed", "shown"),
    [
        ("plan --limit-rate", "No such option: --limit-rate"),
        ("plan --summry", "No such option: --summry (Possible options: --summary)"),
        ("finsh", "No such command 'finsh'."),
        ("backup schedul", "No such command 'schedul'."),
        ("snapshot verfy", "No such command 'verfy'. Did you mean `orchestrator snapshot verify`?"),
        ("salvage", "Missing option '--to'."),
    ],
)
def test_only_close_and_harmless_suggestions_are_shown(
    typed: str, shown: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys, "argv", ["orchestrator", *typed.split()])
    with pytest.raises(SystemExit, match="64"):
        main()
    assert f"error: {shown}\n" in capsys.readouterr().err


def test_tilde_is_expanded_after_option_equals_sign() -> None:
    assert expand_tildes(["plan", "--snapshot=~/a.db", "a=~/b"]) == ["plan", f"--snapshot={Path.home()}/a.db", "a=~/b"]
