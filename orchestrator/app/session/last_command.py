"""Record on the laptop how far each changing command gets. `core.runs.last_command` says why.

A command adds an event when it begins, when it has read its inventory, and when it starts a run. If it gets no further
than the first, it counts for every cluster. Commands for several clusters may run at once, so events are only appended.
"""

import secrets
from contextlib import closing, suppress
from pathlib import Path

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.runs.journal import FileJournal, read_journal
from orchestrator.app.session.ids import state_directory
lazy from orchestrator.core.runs.last_command import LastCommand

_begun: dict[str, str] = {}
"""The id and the name of this process's command, from its beginning until it has read its inventory."""


def record_beginning(command: str) -> None:
    _begun.update(id=secrets.token_hex(8), command=command)
    _record("begun", **_begun)


def record_cluster(cluster: str) -> None:
    """Do nothing for a command that has not recorded its beginning."""
    if _begun:
        _record("cluster", cluster=cluster, **_begun)
        _begun.clear()


def record_run(command: str, cluster: str, run: str) -> None:
    _record("run", command=command, cluster=cluster, run=run)


def read_last_command(cluster: str) -> LastCommand | None:
    events = list(read_journal(_directory()))
    with_cluster = {event["id"] for event in events if event["kind"] == "cluster"}
    for event in reversed(events):
        if event["kind"] == "begun" and event["id"] in with_cluster:
            continue
        if event.get("cluster", cluster) == cluster:  # a damaged event has no cluster either
            return LastCommand(event.get("command"), event.get("run"))
    return None


def _record(kind: str, **fields: str) -> None:
    """Ignore a full disk, which would not take the journal of a rollback either."""
    with suppress(OSError), closing(FileJournal(_directory(), SystemClock().now_utc)) as journal:
        journal.write(kind, **fields)


def _directory() -> Path:
    return state_directory() / ".commands"
