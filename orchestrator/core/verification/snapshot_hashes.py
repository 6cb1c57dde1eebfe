"""Compute the HashKV of a member that cannot report it, from a snapshot of that member.

For such a member, a script prints a placeholder in place of each hash (`templates/host/lib/etcd/hashkv.sh`). The
placeholders are replaced with the responses that a newer etcd would give, so the same evaluators fit every version.
A member sends a snapshot only once it has had a quorum.
"""

import json
import re

from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.etcd.keyspace import hash_kv_at
from orchestrator.etcd.snapshot import ParsedSnapshot

_HASH = re.compile(r"<from snapshot: hash at (\d{1,19}|round)>")
_ROUND = "<from snapshot: round>"
_FIRST_HASH = "<from snapshot: first hash>"
_FAILED = "cannot compute its HashKV from a snapshot: "
_ROUND_TO = 100


def has_placeholder(text: str) -> bool:
    return bool(_HASH.search(text))


def missing_hash_reason(body: str) -> str:
    """Return why a response that had a placeholder has no hash yet. Return an empty string for any other response."""
    if has_placeholder(body):
        return "its HashKV is computed once every member has a quorum"
    return body.strip() if body.startswith(_FAILED) else ""


def fill_in_hashes(text: str, snapshot: ParsedSnapshot) -> str:
    """Replace the placeholders in a script's output, given the member's current snapshot."""
    rounded = snapshot.facts.revision - snapshot.facts.revision % _ROUND_TO

    def respond(placeholder: re.Match[str]) -> str:
        return _response(snapshot, rounded if placeholder[1] == "round" else int(placeholder[1]))

    # No script has more than three. The limit keeps a faulty host from occupying the laptop.
    return _HASH.sub(respond, text.replace(_ROUND, str(rounded)), count=3)


def fill_in_failure(text: str, reason: str) -> str:
    return _HASH.sub(lambda _: _FAILED + reason, text, count=3)


def has_first_snapshot(text: str) -> bool:
    """Return whether the host has saved a snapshot right after the member's start."""
    return _FIRST_HASH in parse_facts(text).get("witnessed", "")


def fill_in_first_hash(text: str, first_snapshot: ParsedSnapshot, revision: int) -> str:
    return text.replace(_FIRST_HASH, _response(first_snapshot, revision))


def _response(snapshot: ParsedSnapshot, revision: int) -> str:
    """Return the body of `/members/hashkv` for a revision, where 0 means the newest."""
    facts = snapshot.facts
    if revision in (0, facts.revision):
        hash_kv = facts.hash_kv
    elif revision > facts.revision:
        return "mvcc: required revision is a future revision"
    elif revision < facts.compacted_revision:
        return "mvcc: required revision has been compacted"
    else:
        hash_kv = hash_kv_at(snapshot.database, revision, facts.compacted_revision)
    header = {"revision": facts.revision}
    return json.dumps({"header": header, "hash": hash_kv, "compact_revision": facts.compacted_revision})
