"""What the API servers serve after a run, as words. Pure."""

from __future__ import annotations

from orchestrator.core.proof.served import Served
from orchestrator.core.text import join_names, pluralize, truncate_list

Lines = tuple[tuple[str, str], ...]


def served_lines(found: Served) -> Lines:
    """A line that says what is proven, or one for each failure with its remedy; then what was not asked, and why."""
    lines = [("API servers", _verdict(found))]
    lines += [("API fault", text) for text in truncate_list([f"{it}; {it.remedy}" for it in found.failures])]
    lines += [("not checked", text) for text in truncate_list(found.unchecked)]
    if found.uncounted:
        lines.append(("not counted", f"{join_names(found.uncounted)}: no API serves them"))
    return tuple(lines)


def _verdict(found: Served) -> str:
    total, asked = len(found.answers), found.asked
    ready = f"{sum(it.is_ready for it in found.answers)} of {total} ready"
    if found.failures:
        return f"not proven: {ready}, {pluralize(len(found.failures), 'failure')}"
    if not asked:
        return f"not proven: {ready}, and nothing more could be checked"
    held = f"hold the snapshot's objects ({pluralize(found.counted, 'resource')}), " if found.counted else ""
    nodes = f"{pluralize(found.ready_nodes, 'Node')} Ready"
    if found.unchecked:
        return f"checked in part: {len(asked)} of {total} answer, {held}{nodes}"
    return f"proven: {len(asked)} of {total} answer, {held}watches fresh, controllers at work, {nodes}"
