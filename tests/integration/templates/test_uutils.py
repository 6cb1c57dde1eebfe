"""Hosts whose coreutils are uutils, as on Ubuntu 25.10."""

import base64
import hashlib
import json
import shutil
import subprocess

import pytest

from orchestrator.adapters.ssh.command_text import action_script
from orchestrator.adapters.templates import read_templates
from orchestrator.core.model.outcome import Command
from orchestrator.core.scripts import FUNCTION_TEMPLATES
from tests.integration.templates.host import FakeHost, client_values

STRICT_BASE64 = f"""
text=$(tr -d '\\n')
case $text in *=[!=]*) echo "base64: error: invalid input" >&2; exit 1 ;; esac
printf %s "$text" | {shutil.which("base64")} "$@"
"""


def test_snapshot_is_decoded_by_a_base64_that_rejects_inner_padding(host: FakeHost) -> None:
    pieces = [b"a" * 32768, b"b" * 300, b"c" * 100]
    pieces.append(hashlib.sha256(b"".join(pieces)).digest())
    lines = (
        json.dumps({"result": {"blob": base64.b64encode(piece).decode()}}, separators=(",", ":")) for piece in pieces
    )
    (host.root / "answer").write_text("\n".join(lines))
    host.program("curl", f"cat {host.root}/answer")
    host.program("base64", STRICT_BASE64)
    result = host.act("safeguard/take.sh", agent="", member=host.member, **client_values("http://127.0.0.1:1"))
    assert result.returncode == 0, result.stdout + result.stderr
    assert (host.folder / "safety.db").read_bytes() == b"".join(pieces)


@pytest.mark.parametrize("kind", ["step", "functions"])
def test_gnu_sync_flushes_single_files(host: FakeHost, kind: str) -> None:
    host.program("gnusync", "")
    templates = read_templates()
    text = (
        action_script(Command(("x.sh",), ":"))
        if kind == "step"
        else "\n".join(templates[name] for name in FUNCTION_TEMPLATES)
    )
    subprocess.run([*host.shell, "-c", f"PATH={host.programs}:$PATH\n{text}\nsync file"], check=True)
    assert host.calls == ["gnusync file"]
