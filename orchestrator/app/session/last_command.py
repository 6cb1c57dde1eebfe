"""Record on the laptop how far each changing command gets. `core.runs.last_command` says why.

A command adds an event when it begins, has read its inventory, starts a run, and ends. Each event has all that is known
by then. Without a cluster, it counts for every cluster. Commands may run at once, so events are only appended.
"""

import secrets
from contextlib import closing, suppress
from pathlib import Path

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.runs.journal import FileJournal, read_journal
from orchestrator.app.session.ids import state_directory
lazy from orchestrator.core.runs.last_command import LastCommand

_own: dict[str, str] = {}
"""The last event of this process's command."""


def record_beginning(command: str) -> None:
    _own.clear()
    _record("begun", command=command)


def record_cluster(cluster: str) -> None:
    """Do nothing for a command that has not recorded its beginning."""
    if _own and "cluster" not in _own:
        _record("cluster", cluster=cluster)


def record_run(cluster: str, run: str) -> None:
    """`resume` has not recorded its beginning, because it counts only once it continues a run."""
    _record("run", command=_own.get("command", "resume"), cluster=cluster, run=run)


def record_ending() -> None:
    _record("ended")
    _own.clear()


def read_last_command(cluster: str) -> LastCommand | None:
    of_other_clusters = set()
    for event in reversed(list(read_journal(_directory()))):
        if event.get("cluster", cluster) != cluster:
            of_other_clusters.add(event["id"])
        elif event.get("id") not in of_other_clusters:  # a damaged event has no fields
            ended_at_utc = event["at_utc"] if event["kind"] == "ended" else None
            return LastCommand(event.get("command"), event.get("run"), ended_at_utc)
    return None


def _record(kind: str, **fields: str) -> None:
    """Ignore a full disk, which would not take the journal of a rollback either."""
    _own.setdefault("id", secrets.token_hex(8))
    _own.update(fields)
    with suppress(OSError), closing(FileJournal(_directory(), SystemClock().now_utc)) as journal:
        journal.write(kind, **_own)


def _directory() -> Path:
    return state_directory() / ".commands"
