"""An operator who has never used the program: restores the demo's cluster from an empty folder, on a terminal.

Knows the address of one master and has a backup. Changes its mind in the middle (Ctrl-C), looks, and continues.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from rich.text import Text

from tests.e2e.lab.laptop import Laptop
from tests.e2e.lab.terminal import Terminal
from tests.support.terminal_text import lines_of
from tools.demo.cluster import NAME, Cluster
from tools.demo.typist import WrongAnswerError

COLUMNS = 100


@dataclass(frozen=True)
class Newcomer:
    """Types commands, and reads what they show."""

    laptop: Laptop

    @contextmanager
    def types(self, command: str, code: int, *shows: str) -> Iterator[Terminal]:
        """Type a command; at its end it must have this exit code, and have shown these words in this order."""
        print(f"\n$ orchestrator {command}", flush=True)
        with Terminal(self.laptop, *command.split()) as terminal:
            yield terminal
            ended = terminal.end()
            lines = [Text.from_ansi(line).plain.rstrip() for line in lines_of(terminal.seen.decode(errors="replace"))]
            print("\n".join(lines), flush=True)
        said = " ".join(" ".join(lines).split())
        if ended != code or not re.search(".*".join(map(re.escape, shows)), said):
            raise WrongAnswerError(f"orchestrator {command}: exit {ended}, not {code}, or not shown: {shows}")

    def runs(self, command: str, code: int, *shows: str) -> None:
        """Type a command, and wait for its end."""
        with self.types(command, code, *shows):
            pass


def restore(cluster: Cluster, snapshot: Path) -> None:
    """Restore the cluster in eight commands. Raises WrongAnswerError."""
    home = cluster.laptop / "newcomer"
    (home / ".ssh").mkdir(parents=True)
    for file in cluster.ssh.iterdir():
        (home / ".ssh" / file.name).symlink_to(file)
    backup = home / "backup.db"
    backup.symlink_to(snapshot)
    one = Newcomer(Laptop(home, None, {"COLUMNS": str(COLUMNS), "LINES": "50"}))

    one.runs(f"init root@{cluster.masters[0].address} --name {NAME}", 0, "orchestrator.yml", "next")
    one.runs("check", 0, "quorum-lost", "0 blockers")
    one.runs("plan --snapshot backup.db --summary", 0, "outage", "point of no return", "next: ")
    with one.types("restore --snapshot backup.db", 130, "interrupted", "next: orchestrator resume") as terminal:
        terminal.until("Type the cluster's name")
        terminal.type(f"{NAME}\n")
        terminal.until("phase 7/13 keep")
        terminal.type("\x03")
    one.runs("status", 0, "STOPPED", "etcd is down on 3 masters for", "next: ", "resume")
    one.runs("resume", 0, "restored: every member is proven", "outage", "s, from the first")
    one.runs("status", 0, "No run is open", "complete", "finish")
    one.runs("report", 0, "report.html")
