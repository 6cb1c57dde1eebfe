"""Compare the HashKV values of several etcd members.

Each member reports two hashes: one at its newest revision, and one at that revision rounded down to a multiple of 100
(`templates/host/lib/hashkv.sh`). While clients are writing, each member is usually at a different newest revision when
it is queried. The rounded revision gives the members a common point of comparison.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

from orchestrator.core.model.outcome import ProbeAnswer, ProbeVerdict
from orchestrator.core.model.proof import Proof
from orchestrator.etcd.members import HashKv, ResponseError, parse_hash_kv


def read_hashes(*responses: tuple[str, int]) -> tuple[HashKv, ...]:
    """Parse HashKV responses, and skip those that contain no hash.

    Each argument pairs a response body with the revision that was requested, or 0 for the newest. The body does not say
    which revision was hashed: its header always has the newest revision (etcd 3.5, server/etcdserver/corrupt.go,
    hashKVHandler).
    """
    hashes = []
    for body, requested_revision in responses:
        with suppress(ResponseError):
            response = parse_hash_kv(body)
            hashes.append(response.model_copy(update={"revision": requested_revision or response.revision}))
    return tuple(hashes)


def judge_hashes(hashes: Mapping[str, tuple[HashKv, ...]], cluster_id: str) -> ProbeVerdict:
    """Judge whether all members have the same hash.

    Hashes are comparable only if both their revision and their compacted revision are equal.
    """
    by_host = {
        host: {(entry.revision, entry.compacted_revision): entry.hash_kv for entry in host_hashes}
        for host, host_hashes in hashes.items()
    }
    common = set.intersection(*(set(host_hashes) for host_hashes in by_host.values()))
    if not common:
        return ProbeVerdict(ProbeAnswer.NO, dict.fromkeys(hashes, "not yet at the others' revision"))
    revision, compacted = max(common)
    values = {host: host_hashes[revision, compacted] for host, host_hashes in by_host.items()}
    if len(set(values.values())) > 1:
        reasons = {host: f"its HashKV at revision {revision} is {value}" for host, value in values.items()}
        return ProbeVerdict(ProbeAnswer.NO, reasons)
    return ProbeVerdict(ProbeAnswer.YES, proof=Proof(cluster_id, revision, next(iter(values.values())), compacted))
