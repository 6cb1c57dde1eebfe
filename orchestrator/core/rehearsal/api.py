"""Check a snapshot with a temporary API server during a rehearsal (a trial restore into a temporary etcd).

The check lists all objects, which forces the API server to decode and decrypt each one.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.hosts.api_calls import ApiResponse, read_api_response
from orchestrator.core.text import agree, pluralize, strip_controls, to_int
from orchestrator.errors import UsageError
from orchestrator.etcd.members import ResponseError
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.contents import Contents
from orchestrator.kubernetes.registry import api_resource

ETCD_CLIENT_URL = "unix://client:0"
"""The URL of the temporary etcd: a Unix socket named `client:0` in the rehearsal's working directory."""
API_SERVER_BINARY = "kube-apiserver"
TOKEN_FILE, SERVICE_ACCOUNT_KEY_FILE, EGRESS_FILE, CERTIFICATE_DIRECTORY = (
    "token.csv",
    "accounts.pem",
    "egress.json",
    "certificates",
)
"""File names in the rehearsal's working directory. On a host, lib/kubernetes/throwaway_api.sh creates them."""
BLOCKED_EGRESS_CONFIG = {
    "apiVersion": "apiserver.k8s.io/v1beta1",
    "kind": "EgressSelectorConfiguration",
    "egressSelections": [
        {
            "name": "cluster",
            "connection": {"proxyProtocol": "HTTPConnect", "transport": {"uds": {"udsName": "/dev/null/nowhere"}}},
        }
    ],
}
"""An egress configuration that keeps the API server from reaching the real cluster's webhooks and API servers."""
_OPTIONS = (
    f"--etcd-servers={ETCD_CLIENT_URL}",
    "--bind-address=127.0.0.1",
    # This address is never published. Without it, the API server would need a default route.
    "--advertise-address=192.0.2.1",
    f"--cert-dir={CERTIFICATE_DIRECTORY}",
    f"--token-auth-file={TOKEN_FILE}",
    "--anonymous-auth=false",
    "--authorization-mode=AlwaysAllow",
    "--service-account-issuer=https://rehearsal",
    f"--service-account-key-file={SERVICE_ACCOUNT_KEY_FILE}",
    f"--service-account-signing-key-file={SERVICE_ACCOUNT_KEY_FILE}",
    "--service-cluster-ip-range=10.96.0.0/12",
    "--endpoint-reconciler-type=none",
    "--watch-cache=false",
    "--disable-admission-plugins=MutatingAdmissionWebhook,ValidatingAdmissionWebhook",
    f"--egress-selector-config-file={EGRESS_FILE}",
)
API_READY_TIMEOUT_S = 300.0
"""How long to wait until the API server is ready. It first reads all CRDs, which takes minutes on a busy machine."""
API_MEMORY_BYTES = 512 << 20
"""The memory that an API server without a watch cache needs."""
LIST_PAGE_SIZE = 500
"""The number of objects to request at a time. kubectl uses the same number."""
METADATA_ONLY_MEDIA_TYPE = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
"""The media type that requests only the objects' metadata. The API server still has to read the whole objects."""
_DELETED_BY_SERVER = frozenset(("/events", "coordination.k8s.io/leases", "apiregistration.k8s.io/apiservices"))
"""Resources whose objects the API server may delete itself: expired objects, and APIs that its version lacks."""
_WEBHOOK_ERROR, _NOT_STORED = "conversion webhook", "componentstatuses"  # the latter resource is not stored in etcd
_RESOURCE = re.compile(r"[a-z0-9.-]*/[a-z0-9-]+")
_START_LINE = re.compile(r"([0-9]{1,12}\.[0-9]+) ([0-9]{1,12}\.[0-9]+) Kubernetes (v[0-9A-Za-z.+-]{1,60})")


@dataclass(frozen=True, slots=True)
class ResourceListing:
    """The result of listing one resource.

    Attributes:
        resource: The resource, as `GROUP/RESOURCE`.
        fault: Why the resource could not be listed, if that is the case.
    """

    resource: str
    objects: int = 0
    fault: str = ""


class ApiRehearsal(Frozen):
    """The result of listing a snapshot's objects through a temporary API server.

    Attributes:
        version: The version of the API server.
        ready_s: How long the API server took to become ready.
        resources: The number of resources that were listed.
        objects: The number of objects that were listed.
        faults: A message for each resource that the API server cannot read, or for which it lists too few objects.
        unread: The resources that cannot be read without one of the cluster's conversion webhooks.
    """

    version: str
    ready_s: float
    resources: int
    objects: int
    faults: tuple[str, ...]
    unread: tuple[str, ...] = ()


def server_options(prefix: str, encryption: str, api_flags: Sequence[str] | None = None) -> tuple[str, ...]:
    """Return the API server's command-line options, except its port.

    ``prefix`` is the etcd key prefix of the objects. ``encryption`` is the path of the encryption configuration, or
    empty. ``api_flags`` are the `--runtime-config` and `--feature-gates` options of a master's API server. Pass None if
    there is no master to query; all beta APIs are then enabled.
    """
    encryption_options = (f"--encryption-provider-config={encryption}",) if encryption else ()
    api_options = ("--runtime-config=api/beta=true", "--feature-gates=AllBeta=true") if api_flags is None else api_flags
    return (*_OPTIONS, f"--etcd-prefix={prefix.rstrip('/')}", *encryption_options, *api_options)


def refuse_encrypted(contents: Contents) -> None:
    """Raise UsageError if the snapshot has encrypted objects. Call this if there is no encryption configuration.

    Without the keys, the API server would never become ready.
    """
    if contents.encryption:
        keys = ", ".join(
            sorted({f"{encryption.provider} {encryption.key}".strip() for encryption in contents.encryption})
        )
        raise UsageError(f"objects are encrypted with {keys}: pass the masters' configuration with --encryption-config")


def resources_to_list(contents: Contents) -> tuple[str, ...]:
    """Return the resources to list in a rehearsal on a host, as `GROUP/RESOURCE`.

    These are the resources in the snapshot, plus namespaces, which every cluster has.
    """
    names = {"/namespaces", *(api_resource(row.resource) for row in contents.objects)}
    return tuple(sorted(name for name in names if _RESOURCE.fullmatch(name)))


def read_listings(contents: Contents, text: str) -> ApiRehearsal:
    """Parse the listing results that ``rehearse/serve.sh`` writes to the file `listed`. Raises ResponseError.

    The result compares the listed objects with ``contents``, the objects in the snapshot.
    """
    first, *lines = text.strip().split("\n")
    started = _START_LINE.fullmatch(first)
    if not started:
        raise ResponseError(f"its list of resources begins with {first[:80]!r}")
    listings = []
    for line in lines:
        resource, status, number, body = (*line.split(" ", 3), "", "", "")[:4]
        response = read_api_response(to_int(status), body)
        if response.status != 404 and _RESOURCE.fullmatch(resource):
            listings.append(
                ResourceListing(
                    resource, to_int(number), "" if response.is_success else strip_controls(response.message)
                )
            )
    return evaluate_listings(contents, listings, started[3], float(started[2]) - float(started[1]))


def group_versions(groups: ApiResponse) -> Iterator[str]:
    """Yield the URL path of each API version in a response from `/apis`, with each group's preferred version first.

    The other versions are included, because some kinds do not exist in the preferred version.
    """
    yield "/api/v1"
    for group in groups.body.get("groups", ()):
        yield from (f"/apis/{version['groupVersion']}" for version in group["versions"])


def listable_resources(path: str, resources: ApiResponse) -> Iterator[tuple[str, str]]:
    """Yield the `GROUP/RESOURCE` name and the URL path of each resource that can be listed in an API version.

    ``path`` is the URL path of that API version, and ``resources`` is the API server's response for this path.
    """
    group = path.split("/")[2] if path.startswith("/apis/") else ""
    for resource in resources.body.get("resources", ()):
        if "/" not in resource["name"] and "list" in resource.get("verbs", ()) and resource["name"] != _NOT_STORED:
            yield f"{group}/{resource['name']}", f"{path}/{resource['name']}"


def evaluate_listings(
    contents: Contents, listings: Iterable[ResourceListing], version: str, ready_s: float
) -> ApiRehearsal:
    """Compare the objects that the API server listed with the objects in the snapshot."""
    by_resource = {listing.resource: listing for listing in listings}
    expected: Counter[str] = Counter()
    for row in contents.objects:
        expected[api_resource(row.resource)] += row.objects
    unread = tuple(listing.resource for listing in by_resource.values() if _WEBHOOK_ERROR in listing.fault)
    return ApiRehearsal(
        version=version,
        ready_s=round(ready_s, 1),
        resources=len(by_resource),
        objects=sum(listing.objects for listing in by_resource.values()),
        faults=tuple(_faults(expected, by_resource)),
        unread=unread,
    )


def _faults(expected: Mapping[str, int], by_resource: Mapping[str, ResourceListing]) -> Iterator[str]:
    for listed in by_resource.values():
        if listed.fault and _WEBHOOK_ERROR not in listed.fault:
            yield f"{listed.resource.removeprefix('/')}: {listed.fault}"
    for resource, number in sorted(expected.items()):
        name, listing = resource.removeprefix("/"), by_resource.get(resource)
        if not resource or resource in _DELETED_BY_SERVER or (listing and listing.fault):
            continue
        if listing is None:
            yield f"{name}: the API server does not serve this resource, but the file has {pluralize(number, 'object')}"
        elif listing.objects < number:
            verb = agree(listing.objects, "is", "are")
            yield f"{name}: {listing.objects:,} of {pluralize(number, 'object')} {verb} listed"
