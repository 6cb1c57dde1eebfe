"""Parsing of stored plans, including those of earlier releases.

Only the plans of the old release e244001 (named after its commit) have a different layout and need conversion.
"""

from __future__ import annotations

from typing import Any

from orchestrator.core.model.plan import MIGRATED_FORMAT, PLAN_FORMAT, Plan
from orchestrator.formats import FormatError, load_stored, validate_stored

_ARGUMENT_NAMES = {
    "keep.sh": ("member", "kept"),
    "aside.sh": ("member", "kept"),
    "swap.sh": ("data", "member", "kept", "aside"),
    "hosts.sh": ("verb", "hosts"),
}
"""The names for each script's positional arguments in release e244001. Only those that are still read are named."""


def parse_plan(text: bytes) -> Plan:
    """Parse a stored plan. The result remembers the original bytes, whose hash identifies it. Raises FormatError."""
    document = load_stored(text, PLAN_FORMAT)
    if document["format"] == 1 and "members" not in document:  # e244001 also wrote format 1, but without `members`
        try:
            _migrate(document)
        except (KeyError, TypeError, AttributeError) as error:
            raise FormatError("damaged: a part of the plan is missing or has the wrong type") from error
    return validate_stored(Plan, document).with_stored_bytes(text.strip())


def _migrate(plan: dict[str, Any]) -> None:
    """Convert a plan of release e244001 in place, far enough that the plan can be shown and its changes undone."""
    steps = [step for phase in plan["phases"] for step in phase["steps"]]
    for action in (step["act"] for step in steps if step["act"]["kind"] == "script"):
        action["values"] = dict(zip(_ARGUMENT_NAMES.get(action["file"], ()), action["args"], strict=False))
    member_paths = {
        step["host"]: step["act"]["values"]["member"] for step in steps if "member" in step["act"].get("values", ())
    }
    masters = plan["facts"]
    for master in masters:
        master["member_path"] = member_paths.get(master["host"], f"{master['data']}/member")
    listed = {name: url for master in masters for name, url in master["initial_cluster"].items()}
    plan["members"] = listed | {master["member"]: master["peer_url"] for master in masters}
    plan["kind"] = "join" if plan["kind"] == "reinit" else plan["kind"]
    plan["format"] = MIGRATED_FORMAT
