"""What an API server makes of a rehearsed snapshot: every object is listed, and so decoded and decrypted. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.hosts.api_calls import ApiResponse, read_answer
from orchestrator.core.text import pluralize, strip_controls, to_int
from orchestrator.errors import UsageError
from orchestrator.etcd.members import AnswerError
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.api_groups import served_as
from orchestrator.kubernetes.contents import Contents

CLIENT = "unix://client:0"
API_SERVER = "kube-apiserver"
TOKEN, KEY, EGRESS, CERTIFICATES = "token.csv", "accounts.pem", "egress.json", "certificates"
"""Files in the folder of a rehearsal; templates/host/lib/throwaway_api.sh writes them on a host."""
NOWHERE = {
    "apiVersion": "apiserver.k8s.io/v1beta1",
    "kind": "EgressSelectorConfiguration",
    "egressSelections": [
        {
            "name": "cluster",
            "connection": {"proxyProtocol": "HTTPConnect", "transport": {"uds": {"udsName": "/dev/null/nowhere"}}},
        }
    ],
}
"""With this the API server reaches no webhook and no other API server of the real cluster."""
_OPTIONS = (
    f"--etcd-servers={CLIENT}",
    "--bind-address=127.0.0.1",
    "--advertise-address=192.0.2.1",  # nobody is told; without it, it needs a default route
    f"--cert-dir={CERTIFICATES}",
    f"--token-auth-file={TOKEN}",
    "--anonymous-auth=false",
    "--authorization-mode=AlwaysAllow",
    "--service-account-issuer=https://rehearsal",
    f"--service-account-key-file={KEY}",
    f"--service-account-signing-key-file={KEY}",
    "--service-cluster-ip-range=10.96.0.0/12",
    "--endpoint-reconciler-type=none",
    "--watch-cache=false",
    "--disable-admission-plugins=MutatingAdmissionWebhook,ValidatingAdmissionWebhook",
    f"--egress-selector-config-file={EGRESS}",
)
READY_S = 300.0
"""An API server reads all definitions of custom resources before it is ready; on a busy machine that takes minutes."""
MEMORY_BYTES = 512 << 20
"""What an API server without a watch cache takes."""
PAGE = 500
"""Objects in one answer, as kubectl asks for them."""
NAMES_ONLY = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
"""The media type of a list that has only the objects' metadata. The API server reads the whole objects for it."""
_CHANGING = frozenset(("/events", "coordination.k8s.io/leases", "apiregistration.k8s.io/apiservices"))
"""Resources whose objects the API server itself deletes: expired ones, and APIs that its version does not have."""
_HOOK, _NOT_STORED = "conversion webhook", "componentstatuses"
_RESOURCE = re.compile(r"[a-z0-9.-]*/[a-z0-9-]+")
_STARTED = re.compile(r"([0-9]{1,12}\.[0-9]+) ([0-9]{1,12}\.[0-9]+) Kubernetes (v[0-9A-Za-z.+-]{1,60})")


@dataclass(frozen=True, slots=True)
class Listed:
    """A resource, named `GROUP/RESOURCE`, and the number of its objects; ``fault`` says why they cannot be listed."""

    resource: str
    objects: int = 0
    fault: str = ""


class ApiRehearsal(Frozen):
    """What the API server serves. ``faults`` are resources that it cannot read or that lack objects; ``unread`` are
    those that only a webhook of the cluster could read."""

    version: str
    ready_s: float
    resources: int
    objects: int
    faults: tuple[str, ...]
    unread: tuple[str, ...] = ()


def server_options(prefix: str, encryption: str, api_flags: Sequence[str] | None = None) -> tuple[str, ...]:
    """Return the API server's options, except its port.

    ``encryption`` is the path of that configuration, or empty. ``api_flags`` are the master's `--runtime-config` and
    `--feature-gates`; if there is no master to ask, all beta APIs are turned on.
    """
    keys = (f"--encryption-provider-config={encryption}",) if encryption else ()
    apis = ("--runtime-config=api/beta=true", "--feature-gates=AllBeta=true") if api_flags is None else api_flags
    return (*_OPTIONS, f"--etcd-prefix={prefix.rstrip('/')}", *keys, *apis)


def refuse_encrypted(contents: Contents) -> None:
    """Raises UsageError if objects are encrypted: an API server without the keys would never become ready."""
    if contents.encryption:
        keys = ", ".join(sorted({f"{it.provider} {it.key}".strip() for it in contents.encryption}))
        raise UsageError(f"objects are encrypted with {keys}: name the masters' configuration with --encryption-config")


def resources_in(contents: Contents) -> tuple[str, ...]:
    """`GROUP/RESOURCE` of what the snapshot has, for a host to list. Every cluster has namespaces."""
    names = {"/namespaces", *(served_as(it.resource) for it in contents.objects)}
    return tuple(sorted(name for name in names if _RESOURCE.fullmatch(name)))


def read_listed(contents: Contents, said: str) -> ApiRehearsal:
    """Judge the file `listed` of ``rehearse/serve.sh``. Raises AnswerError."""
    first, *lines = said.strip().split("\n")
    started = _STARTED.fullmatch(first)
    if not started:
        raise AnswerError(f"its list of resources begins with {first[:80]!r}")
    listed = []
    for line in lines:
        resource, status, number, body = (*line.split(" ", 3), "", "", "")[:4]
        answer = read_answer(to_int(status), body)
        if answer.status != 404 and _RESOURCE.fullmatch(resource):
            listed.append(Listed(resource, to_int(number), "" if answer.is_good else strip_controls(answer.message)))
    return judge(contents, listed, started[3], float(started[2]) - float(started[1]))


def group_versions(groups: ApiResponse) -> Iterator[str]:
    """The path of each API, a group's preferred version first. Some kinds are only in another one."""
    yield "/api/v1"
    for group in groups.body.get("groups", ()):
        yield from (f"/apis/{version['groupVersion']}" for version in group["versions"])


def lists_of(path: str, resources: ApiResponse) -> Iterator[tuple[str, str]]:
    """`GROUP/RESOURCE` and the path of each list of an API."""
    group = path.split("/")[2] if path.startswith("/apis/") else ""
    for it in resources.body.get("resources", ()):
        if "/" not in it["name"] and "list" in it.get("verbs", ()) and it["name"] != _NOT_STORED:
            yield f"{group}/{it['name']}", f"{path}/{it['name']}"


def judge(contents: Contents, listed: Iterable[Listed], version: str, ready_s: float) -> ApiRehearsal:
    """Compare what is listed with what the snapshot has."""
    found = {it.resource: it for it in listed}
    expected: Counter[str] = Counter()
    for it in contents.objects:
        expected[served_as(it.resource)] += it.objects
    unread = tuple(it.resource for it in found.values() if _HOOK in it.fault)
    return ApiRehearsal(
        version=version,
        ready_s=round(ready_s, 1),
        resources=len(found),
        objects=sum(it.objects for it in found.values()),
        faults=tuple(_faults(expected, found)),
        unread=unread,
    )


def _faults(expected: Mapping[str, int], found: Mapping[str, Listed]) -> Iterator[str]:
    for it in found.values():
        if it.fault and _HOOK not in it.fault:
            yield f"{it.resource.removeprefix('/')}: {it.fault}"
    for resource, number in sorted(expected.items()):
        name, known = resource.removeprefix("/"), found.get(resource)
        if not resource or resource in _CHANGING or (known and known.fault):
            continue
        if known is None:
            yield f"{name}: no API serves it, and the file has {pluralize(number, 'object')}"
        elif known.objects < number:
            yield f"{name}: {known.objects:,} of {number:,} objects are listed"
