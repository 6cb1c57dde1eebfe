"""A host simulated in a directory. A real shell runs scripts there as it would run actions and queries."""

import hashlib
import os
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from orchestrator.adapters.ssh.command_text import action_script, query_argv_and_stdin
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.outcome import Command
from tests.support.builders import scripts

SHELLS = {
    name: (path, *words)
    for name, words in {"dash": (), "bash": ("--posix",), "busybox": ("sh",)}.items()
    if (path := shutil.which(name))
}
"""The shells that Linux systems use as `sh`, as far as they are installed."""

WITHOUT_APPLETS = pytest.mark.parametrize("host", sorted(SHELLS.keys() - {"busybox"}), indirect=True)
"""Skip busybox, which prefers its applets to PATH. For tests that stub a binary for which busybox has an applet."""

RUN = "20261122t031007z-5f1c"
OTHER_RUN = "20261121t020202z-0000"

ScriptResult = subprocess.CompletedProcess[str]


@dataclass(frozen=True)
class FakeHost:
    """A host's directories below ``root``, its shell, and the stubs that shadow real binaries on PATH."""

    root: Path
    shell: tuple[str, ...]
    run: str = RUN
    attempt: str = "1-a1b2"
    environment: dict[str, str] = field(default_factory=dict)

    @property
    def state(self) -> Path:
        return self.root / "state"

    @property
    def folder(self) -> Path:
        """The run's directory."""
        return self.state / self.run

    @property
    def member(self) -> Path:
        return self.root / "data/member"

    @property
    def programs(self) -> Path:
        return self.root / "programs"

    def prepare(self) -> FakeHost:
        for directory in (self.folder, self.programs):
            directory.mkdir(parents=True, exist_ok=True)
        return self

    def act(self, file: str, /, **values: object) -> ScriptResult:
        """Run a script as an action of this run and attempt."""
        text = action_script(self._command(file, values))
        (self.folder / "run").write_text(text)
        return self._run_shell((*self.shell, str(self.folder / "run")), "")

    def look(self, file: str, /, **values: object) -> ScriptResult:
        """Run a script as a query, which passes the script on stdin."""
        words, stdin = query_argv_and_stdin(self._command(file, values))
        return self._run_shell((*self.shell, *words[words.index("sh") + 1 :]), stdin.decode())

    def look_bytes(self, file: str, /, **values: object) -> bytes:
        """Run a query and return its binary output."""
        words, stdin = query_argv_and_stdin(self._command(file, values))
        argv = (*self.shell, *words[words.index("sh") + 1 :])
        return subprocess.run(
            argv, input=stdin, capture_output=True, timeout=60, cwd="/", env=self._full_environment, check=True
        ).stdout

    def facts(self, file: str, /, **values: object) -> dict[str, str]:
        result = self.look(file, **values)
        assert result.returncode == 0, result.stderr
        return parse_facts(result.stdout)

    def program(self, name: str, text: str) -> None:
        """Install a stub that shadows the binary ``name`` and records its invocations in `calls`."""
        path = self.programs / name
        path.write_text(f'#!/bin/sh\necho "{name} $*" >>"{self.root}/calls"\n{text}\n')
        path.chmod(0o755)

    @property
    def calls(self) -> list[str]:
        """The invocations of all stubs, in order."""
        path = self.root / "calls"
        return path.read_text().splitlines() if path.exists() else []

    def hold(self, run: str | None = None) -> None:
        (self.state / "hold").write_text(f"{run or self.run}\n")

    def write_member(self) -> None:
        """Write an etcd member's data: a database, a WAL, and a snap file with shell metacharacters in its name."""
        for name, size in {"snap/db": 8192, "wal/0.wal": 64_000, "snap/a b$(c)'.snap": 10}.items():
            path = self.member / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(os.urandom(size))

    def steps(self, step: str) -> Path:
        """Return the directory of a step of this run."""
        return self.folder / "steps" / step

    def _command(self, file: str, values: dict[str, object]) -> Command:
        texts = {name: _text(value) for name, value in values.items()}
        return Script(file=file, values=texts).command(scripts()[file])

    def _run_shell(self, argv: tuple[str, ...], stdin: str) -> ScriptResult:
        return subprocess.run(
            argv,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=60,
            cwd="/",
            env=self._full_environment,
            check=False,
        )

    @property
    def _full_environment(self) -> dict[str, str]:
        return {
            "PATH": f"{self.programs}:{os.environ['PATH']}",
            "LC_ALL": "C",
            "STATE": str(self.state),
            "RUN": self.run,
            "ATTEMPT": self.attempt,
            "STEP": "a.step",
        } | self.environment


NO_TLS = ("", "", "")
ABSENT = ("/absent", "/absent", "/absent")


def peer_values(url: str, tls: Sequence[object] = NO_TLS) -> dict[str, object]:
    """Return the script values for querying the peer port at ``url``; ``tls`` is the CA, certificate and key."""
    return {"peer_url": url, "peer_address": "127.0.0.1", **dict(zip(PEER, tls, strict=True))}


def client_values(url: str, tls: Sequence[object] = NO_TLS, peer: Sequence[object] = NO_TLS) -> dict[str, object]:
    """Return the script values for querying the client port; ``peer`` is the peer CA, certificate and key."""
    files = dict(zip(CLIENT, tls, strict=True)) | dict(zip(PEER[1:], peer[1:], strict=True))
    return {"client_url": url, "client_address": "127.0.0.1", **files}


PEER = ("peer_ca", "peer_cert", "peer_key")
CLIENT = ("client_ca", "client_cert", "client_key")


def volume_values(data: Path, member: Path, peer_url: str, client_url: str) -> dict[str, object]:
    """Return the script values of the volume query, without certificates."""
    urls = peer_values(peer_url, ABSENT) | client_values(client_url, ABSENT, ABSENT)
    return urls | {"data": data, "member": member, "prefix": "/registry"}


def _text(value: object) -> str | tuple[str, ...]:
    return tuple(str(item) for item in value) if isinstance(value, tuple | list) else str(value)


def tree(root: Path) -> dict[str, str]:
    """Return every path below ``root`` with its mode and, for a file, the sha256 of its content."""
    return {
        str(path.relative_to(root)): f"{path.lstat().st_mode:o} "
        + (hashlib.sha256(path.read_bytes()).hexdigest() if path.is_file() else "")
        for path in sorted(root.rglob("*"))
    }
