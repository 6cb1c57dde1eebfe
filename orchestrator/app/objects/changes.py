"""What was done to a cluster: the `changes` command."""

from copy import replace
from dataclasses import dataclass

from orchestrator.adapters.config.yaml_writer import write_yaml
from orchestrator.app.objects.change_log import ChangeLog, LogRequest
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.session import Session
from orchestrator.app.session.terminal import interruptible
from orchestrator.core.changes.actions import HELM_WAIT_S, Action, ActionFinder, listed_edits
from orchestrator.core.changes.changes import ChangeFilter, list_changes
from orchestrator.core.changes.earlier import describe_unverified
from orchestrator.core.changes.edits import Edit
from orchestrator.core.replay.timeline import find_resource
from orchestrator.core.report.changes.actions import ActionFormat
from orchestrator.core.report.changes.writes import ChangesResult, changes_document
from orchestrator.core.text import format_utc
from orchestrator.errors import NextStep, RefusedError
from orchestrator.kubernetes.registry import BUILT_IN_RESOURCES


@dataclass(frozen=True, slots=True)
class ChangesRequest:
    """The changes to list.

    Attributes:
        kinds: As typed. They become the resources of ``wanted`` once the cluster's kinds are known.
        lists_writes: Whether to print a row for every write, instead of the actions.
        as_json: JSON has both.
    """

    source: LogRequest
    wanted: ChangeFilter
    kinds: str = ""
    encryption_config: str | None = None
    lists_writes: bool = False
    shows_diffs: bool = False
    show_secrets: bool = False
    as_json: bool = False


async def find_changes(request: ChangesRequest, session: Session) -> ChangesResult:
    keys = await KeySource.open(request.encryption_config, session)
    wanted = request.wanted
    # Only the whole WAL has every CRD that may define a kind.
    is_built_in = all(find_resource(word, {*BUILT_IN_RESOURCES}) for word in request.kinds.split(",") if word)
    start_s = wanted.since_s - HELM_WAIT_S if wanted.since_s is not None and is_built_in else None
    log = await ChangeLog.read(request.source, request.kinds, keys, session, window=start_s)
    writes = log.writes
    if request.kinds:
        wanted = replace(wanted, resources=await log.resolve_kinds(request.kinds))
    first = _first_revision(log, wanted.since_s)
    found = await log.find_actions(wanted, first)
    if await log.look_for_earlier(_with_consequences(_listed(found, wanted))):
        found = await log.find_actions(wanted, first)
    listed = _listed(found, wanted)
    log.notes += describe_unverified(log.earlier.unverified_origins(_with_consequences(listed)))
    if any(edit.lacks_old for _, edits in listed for edit in edits):
        advice = "another backup may have them" if log.backup else "--snapshot BACKUP may have them"
        log.notes.append(f"some earlier values are older than the WAL and the members' history; {advice}")

    def render(undo: NextStep) -> str:
        options = {"snapshot": log.backup_address, **undo.options}
        return session.render(undo.with_options(**options))

    is_brief = not (request.as_json or request.shows_diffs)
    style = ActionFormat(
        log.reader,
        render,
        request.show_secrets,
        write_yaml if request.shows_diffs else None,
        is_brief,
        wanted,
        request.kinds,
    )
    with interruptible():
        # An entry for every write takes more memory than all the rest, so they are made only if they are shown.
        is_needed = request.as_json or request.lists_writes or not listed
        changes = list_changes(writes.log.writes() if is_needed else (), writes.prefix, wanted, keys.known.try_decrypt)
        document = changes_document(changes, writes.log, writes.sources, log.notes, render, writes.beginning)
        actions = tuple(style.entry(action, edits) for action, edits in listed)
    document = replace(document, actions=actions, unattributed=found.unattributed)
    return ChangesResult(document, request.lists_writes, session.has_inventory, is_brief and not wanted.name)


def _first_revision(log: ChangeLog, since_s: float | None) -> int:
    """Return the first revision to decode. An action may have begun before ``since_s``."""
    if since_s is None:
        return 0
    begins_s = log.writes.log.clock.first_time_s
    if begins_s is None:
        raise RefusedError("the WAL's times are unknown without a readable Lease in kube-system: omit --since")
    if begins_s > since_s:
        log.notes.append(f"--since starts at {format_utc(since_s)}, but changes older than the WAL cannot be listed")
    for write in log.writes.log.writes():
        if write.time_s and write.time_s >= since_s - HELM_WAIT_S:
            return write.revision
    return log.writes.log.last_revision + 1


def _listed(found: ActionFinder, wanted: ChangeFilter) -> list[tuple[Action, list[Edit]]]:
    listed = ((action, listed_edits(action, wanted)) for action in found.actions)
    return [(action, edits) for action, edits in listed if edits]


def _with_consequences(listed: list[tuple[Action, list[Edit]]]) -> list[Edit]:
    return [edit for action, edits in listed for edit in (*edits, *action.consequences)]
