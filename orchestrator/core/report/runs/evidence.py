"""Lines and table rows that show what a restored cluster contains. `adapters/screen` draws the tables."""

from collections.abc import Iterator

from orchestrator.core.inventory.kubectl import PLACEHOLDER, PLACEHOLDER_NOTE
from orchestrator.core.model.restored_state import RestoredState
from orchestrator.core.text import MAX_NAMED, and_more, one_line, pluralize, printable
from orchestrator.core.verification.evidence import Evidence, ResourceEvidence, StaleKind
from orchestrator.etcd.keyspace import NEVER_COMPACTED

Row = tuple[str, ...]
"""The cells of one table row."""
MAX_RESOURCE_ROWS = 20
"""The most resources that get a row of their own in the table of object counts."""
_UNKNOWN = "-"
_STALE_HEADINGS = {
    StaleKind.NODE: "These Nodes have not renewed their lease since the restore. If a machine no longer exists, run:",
    StaleKind.API_SERVER: "These API servers have not renewed their lease since the restore. "
    "If a server no longer exists, run:",
}


def member_rows(evidence: Evidence, restored: RestoredState) -> Iterator[Row]:
    """Yield a header, a row for each member, and a row for the snapshot.

    The column `keys` counts the keys at the restored revision.
    """
    yield "member", "id", "revision", "compacted", "HashKV", "keys", "keys now"
    for member in evidence.members:
        numbers = (member.revision, member.compacted_revision, member.hash_kv, member.keys_then, member.keys_now)
        yield printable(member.member), member.id or _UNKNOWN, *(_format_number(number) for number in numbers)
    snapshot_numbers = (restored.revision, restored.compacted_revision, restored.hash_kv, evidence.snapshot_keys)
    yield "snapshot", "", *(_format_number(number) for number in snapshot_numbers), ""


def _format_number(number: int | None) -> str:
    if number is None:
        return _UNKNOWN
    return "never" if number == NEVER_COMPACTED else str(number)


def describe_alarms(evidence: Evidence) -> str | None:
    """List etcd's active alarms and the members whose alarms are unknown. Return None if there are neither."""
    alarms = [f"{alarm} on {member.member}" for member in evidence.members for alarm in member.alarms]
    without_id = [member for member in evidence.members if not member.id]
    unreachable = [member.member for member in without_id if not member.alarms]
    if unreachable:
        alarms.append(f"unknown on {', '.join(unreachable)}")
    return ", ".join(alarms) or None


def evidence_lines(evidence: Evidence) -> tuple[tuple[str, str], ...]:
    """Return labelled lines about alarms, member ids, and anything that could not be read."""
    mismatched = [member.member for member in evidence.members if member.id and member.id != member.id_predicted]
    lines = [("alarms", describe_alarms(evidence) or "none")] if evidence.members else []
    if any(member.id for member in evidence.members):
        as_planned = "as predicted from the peer URLs and the cluster token in the manifests"
        not_as_planned = (
            "not as predicted from the manifests' cluster token; the restore used another, which is harmless"
        )
        lines.append(("ids", f"{', '.join(mismatched)}: {not_as_planned}" if mismatched else as_planned))
    lines += [("not read", text) for text in evidence.missing]
    if evidence.missing:
        lines.append(("", "no action is needed: the restore was verified without these numbers"))
    return tuple((label, printable(text)) for label, text in lines)


def resource_rows(evidence: Evidence) -> Iterator[Row]:
    """Yield a table of the object counts before the restore, in the snapshot and after the restore.

    Each resource whose counts differ gets a row, largest difference first. All other resources share the last row.
    """
    changed = sorted((row for row in evidence.resources if not row.is_steady), key=_difference, reverse=True)
    steady = [row for row in evidence.resources if row.is_steady]
    yield "objects", "before", "in the snapshot", "now"
    for row in changed[:MAX_RESOURCE_ROWS]:
        before = _UNKNOWN if row.before is None else f"{row.before:,}"
        yield printable(row.resource), before, f"{row.snapshot:,}", f"{row.now:,}"
    if hidden := changed[MAX_RESOURCE_ROWS:]:
        yield f"{pluralize(len(hidden), 'more resource')} (all with --json)", "", "", ""
    if steady:
        total = f"{sum(row.now for row in steady):,}"
        before = _UNKNOWN if steady[0].before is None else total
        yield f"{pluralize(len(steady), 'resource')} with equal counts", before, total, total


def _difference(row: ResourceEvidence) -> int:
    return max(abs(row.now - row.snapshot), abs((row.before or 0) - row.snapshot))


def stale_lines(evidence: Evidence, kind: StaleKind, *, lists_all: bool) -> Iterator[str]:
    """Yield a heading, and then a command that removes each stale node or each stale API server.

    A node or an API server is stale if it has not renewed its lease since the restore. The commands are only shown to
    the operator; nothing is removed.
    """
    stale_objects = [stale for stale in evidence.stale if stale.kind is kind]
    if stale_objects:
        yield _STALE_HEADINGS[kind]
    shown = stale_objects if lists_all else stale_objects[:MAX_NAMED]
    for stale in shown:
        yield f"  {f'on {stale.host}: ' if stale.host else ''}{one_line(stale.command)}"
    if any(PLACEHOLDER in stale.command for stale in shown):
        yield f"  {PLACEHOLDER_NOTE}"
    if hidden_count := len(stale_objects) - len(shown):
        yield f"  {and_more(hidden_count, 'the report lists them')}"
