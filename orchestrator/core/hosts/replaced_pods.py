"""Find the pods that were replaced after the plan. The plan could not park their counterparts, so the run stops them.

Each master records etcd's response just before its member stops (`templates/host/down/replaced.sh`), so that a resumed
run finds the same pods.
"""

import json
from base64 import b64encode
from collections import defaultdict
from collections.abc import Collection, Iterable
from contextlib import suppress

from orchestrator.core.hosts.pods import HostPod, belongs_to_any
from orchestrator.core.hosts.queries import read_range, read_response_body
from orchestrator.core.model.parking import Parking
from orchestrator.etcd.members import KeyValue, Range, ResponseError, parse_reads
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outlines import Outline, read_outline
from orchestrator.kubernetes.parked_pods import has_ended, has_identity, has_lasting_volume
from orchestrator.kubernetes.registry import key_directory

MAX_PODS = 1000
"""If more pods have changed since the plan, the response is too large to read during an outage."""


def range_request(prefix: str, parking: Parking) -> str:
    """Return the request for the newer pods. A pod that only lacked its Node is found among the changed ones."""
    since = "min_mod_revision" if parking.unplaced else "min_create_revision"
    return directory_request(prefix, "pods", **{since: parking.revision + 1}, limit=MAX_PODS)


def directory_request(prefix: str, resource: str, **options: int) -> str:
    return json.dumps(_directory_range(prefix, resource, **options), separators=(",", ":"))


def written_keys_request(prefix: str, resources: Iterable[str], revision: int) -> str:
    """Return a transaction that lists the keys of these resources that were written after a revision."""
    reads = []
    for resource in resources:
        wanted = _directory_range(prefix, key_directory(resource), min_mod_revision=revision + 1, keys_only=True)
        reads.append({"request_range": wanted})
    return json.dumps({"success": reads}, separators=(",", ":"))


def written_keys(records: Iterable[bytes]) -> set[bytes] | None:
    """Return the keys in the responses to that transaction, or None if no master has one."""
    answers = []
    for record in records:
        with suppress(ResponseError):
            answers.append(parse_reads(read_response_body(record)))
    return {*answer for answer in answers} if answers else None


def _directory_range(prefix: str, resource: str, **options: int) -> dict[str, object]:
    directory = f"{prefix.rstrip('/')}/{resource}"
    return {
        "key": b64encode(f"{directory}/".encode()).decode(),
        "range_end": b64encode(f"{directory}0".encode()).decode(),  # the character after the slash
        **options,
        "serializable": True,
    }


def newest_record(records: Iterable[bytes]) -> Range | None:
    answers = []
    for record in records:
        with suppress(ResponseError):
            answers.append(read_range(record))
    return max(answers, key=lambda answer: answer.revision, default=None)


def replaced_pods(parking: Parking, records: Iterable[bytes]) -> dict[str, list[str]] | None:
    """Return the UIDs of the pods that must stop, by Node, or None if that is unknown."""
    newest = newest_record(records)
    if newest is None:
        return None if parking.had_quorum else {}
    if len(newest.kvs) >= MAX_PODS:
        return None
    try:
        return _by_node(parking, newest.kvs)
    except ObjectError:  # the pods are encrypted at rest
        return None


def _by_node(parking: Parking, pairs: Iterable[KeyValue]) -> dict[str, list[str]]:
    planned = {replacement.uid for pod in parking.pods for replacement in pod.rivals}
    recreated = set(parking.recreated)
    uids: dict[str, list[str]] = defaultdict(list)
    for pair in pairs:
        pod = read_outline("Pod", pair.value)
        uid = pod.metadata.uid
        is_new = pair.create_revision > parking.revision or uid in parking.unplaced
        if not is_new or uid in planned:
            continue
        name = "/".join(pair.key.decode(errors="replace").split("/")[-2:])
        if pod.spec.nodeName and _is_exclusive(name, pod, recreated):
            uids[pod.spec.nodeName].append(uid)
    return uids


def _is_exclusive(name: str, pod: Outline, recreated: Collection[str]) -> bool:
    if has_ended(pod):
        return False
    return has_identity(pod) or has_lasting_volume(pod) or belongs_to_any(name, recreated)


def must_not_run_twice(pod: HostPod, recreated: Collection[str]) -> bool:
    return pod.is_stateful or belongs_to_any(f"{pod.namespace}/{pod.name}", recreated)
