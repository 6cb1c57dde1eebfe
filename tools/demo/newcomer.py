"""Simulate a first-time operator who restores the demo cluster on a terminal, starting in an empty directory.

The operator has only a backup and the address of one master. They interrupt the restore with Ctrl-C, check its status,
and resume it.
"""

import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from rich.text import Text

from harness.laptop import Laptop
from harness.terminal import Terminal
from harness.terminal_text import lines_of
from tools.demo.cluster import NAME, Cluster
from tools.demo.narration import COLUMNS
from tools.demo.runbook_operator import UnexpectedOutputError

RECORDINGS = "recordings"
"""The directory in the newcomer's home with what each command sent to the terminal when it was first used."""


@dataclass(frozen=True)
class Newcomer:
    """Types commands on a terminal and checks their output."""

    laptop: Laptop

    @contextmanager
    def start_command(self, command: str, code: int, *expected: str) -> Iterator[Terminal]:
        """Start a command and yield its terminal. It must exit with ``code`` and print ``expected`` in order."""
        print(f"\n$ orchestrator {command}", flush=True)
        with Terminal(self.laptop, *command.split()) as terminal:
            yield terminal
            exit_code = terminal.end()
            lines = [Text.from_ansi(line).plain.rstrip() for line in lines_of(terminal.seen.decode(errors="replace"))]
            print("\n".join(lines), flush=True)
        recording = self.laptop.home / RECORDINGS / terminal.words[0]
        if not recording.exists():
            recording.write_bytes(terminal.seen)
        output = " ".join(" ".join(lines).split())
        if exit_code != code or not re.search(".*".join(map(re.escape, expected)), output):
            raise UnexpectedOutputError(
                f"orchestrator {command}: exit {exit_code}, not {code}, or not shown: {expected}"
            )

    def run_command(self, command: str, code: int, *expected: str) -> None:
        """Run a command that needs no input, and check its exit code and output."""
        with self.start_command(command, code, *expected):
            pass


def restore(cluster: Cluster, snapshot: Path) -> None:
    """Restore the cluster in eight commands. Raises UnexpectedOutputError."""
    home = cluster.laptop / "newcomer"
    (home / ".ssh").mkdir(parents=True)
    (home / RECORDINGS).mkdir()
    for file in cluster.ssh.iterdir():
        (home / ".ssh" / file.name).symlink_to(file)
    shutil.copy(snapshot, home / "backup.db")
    operator = Newcomer(Laptop(home, None, {"COLUMNS": str(COLUMNS), "LINES": "50", "USER": "ops"}))

    operator.run_command(f"init root@{cluster.masters[0].address} --name {NAME}", 0, "orchestrator.yml", "next")
    operator.run_command("check", 0, "etcd has no quorum")
    saving = ("next: orchestrator restore", "--at end", "or: orchestrator restore")
    operator.run_command("plan --snapshot backup.db", 0, "lost", "outage", "undo", *saving)
    with operator.start_command(
        "restore --snapshot backup.db", 130, "interrupted", "next: orchestrator resume"
    ) as terminal:
        terminal.until("Type the cluster's name")
        terminal.type(f"{NAME}\n")
        terminal.until("phase 7/13 keep")
        terminal.type("\x03")
    operator.run_command("status", 0, "STOPPED", "etcd is down on 3 masters for", "next: ", "resume")
    operator.run_command("resume", 0, "restored: the snapshot's data", "outage", "s, until the", "this one took")
    operator.run_command("status", 0, "No run is open", "complete", "finish", "No restore is needed")
    operator.run_command("report", 0, "report.html")
