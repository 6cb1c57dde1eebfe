"""Test whether an API server can read and write objects, which `/readyz` does not show.

To fill its watch cache, an API server decodes every object of a kind, and an unreadable one empties that cache. So a
list from the cache that selects nothing verifies all objects, and costs etcd nothing. A list with `limit=1` would
verify only one. To show that the cache is current, one Lease is read both from it and from etcd.

A filled cache retries a newly written, unreadable object for 30 seconds, and responds as usual until then.

Source: k8s.io/apiserver pkg/storage/cacher, delegator.go and cacher.go.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from urllib.parse import quote

from orchestrator.core.diagnosis.observations.self_reports import (
    PodReport,
    UnavailableApi,
    pod_reports,
    read_unavailable_apis,
)
from orchestrator.core.hosts.api_calls import read_api_response, read_node_statuses
from orchestrator.core.hosts.distro import pod_of
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.logs import parse_log
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.text import printable, to_int
from orchestrator.kubernetes.registry import BUILT_IN_RESOURCES, api_resource

_MAX_REQUESTS = 20_000


@dataclass(frozen=True, slots=True)
class Reply:
    """The response to a request about one kind of object. ``status`` is 0 if there was none."""

    kind: str
    status: int
    message: str = ""

    @property
    def is_success(self) -> bool:
        return 200 <= self.status < 300


@dataclass(frozen=True, slots=True)
class Renewal:
    """The last renewal of a Lease."""

    revision: int
    at_s: float


@dataclass(frozen=True, slots=True)
class ApiTrial:
    """The responses of one API server.

    Attributes:
        login: The reply to the first request; None if the host has no usable kubeconfig.
        writes: The replies to dry runs.
        stored: The controller-manager's Lease as the API server reads it from etcd.
        cached: The same Lease from its cache, a moment later.
        node: The status of the host's Node, as kubectl shows it. Empty if there is no such Node; None if unknown.
        pods: The mirror pods of the host's control plane; None if unknown.
        unavailable_apis: None if unknown.
        distrusts_endpoint: Whether the first request failed, and the kubeconfig rejects its endpoint's certificate.
    """

    login: Reply | None = None
    reads: tuple[Reply, ...] = ()
    writes: tuple[Reply, ...] = ()
    stored: Renewal | None = None
    cached: Renewal | None = None
    node: str | None = None
    pods: tuple[PodReport, ...] | None = None
    unavailable_apis: tuple[UnavailableApi, ...] | None = None
    distrusts_endpoint: bool = False


def trial_values(host: Host, facts: HostFacts) -> dict[str, str]:
    """Return the variables of `lib/kubernetes/api_trial.sh`."""
    selection = "resourceVersion=0&labelSelector=orchestrator-check"
    if not _caches_everything(facts):  # the selector would make it read all objects from etcd
        selection = "limit=1"
    return {
        "node": quote(host.node, safe=""),
        "kinds": " ".join(sorted(map(api_resource, BUILT_IN_RESOURCES))),
        "selection": selection,
        "pod_lists": "\n".join(_mirror_list(host, pod) for pod in facts.pods if pod.component),
        "encrypts": "yes" if facts.api.encryption else "",
    }


def mirror_name(host: Host, pod: StaticPod) -> str:
    return f"{pod.name}-{host.node}"


def _mirror_list(host: Host, pod: StaticPod) -> str:
    """Return the path of a list with one pod. The controller-manager is allowed to list pods, but not get one."""
    namespace = quote(pod.namespace or "default", safe="")
    name = quote(mirror_name(host, pod), safe="")
    return f"/api/v1/namespaces/{namespace}/pods?resourceVersion=0&fieldSelector=metadata.name%3D{name}"


def _caches_everything(facts: HostFacts) -> bool:
    pod = pod_of(facts, ControlPlaneComponent.API_SERVER)
    flags = dict(pod.flags if pod else facts.api.flags)
    if flags.get("watch-cache") == "false" or flags.get("default-watch-cache-size") == "0":
        return False
    return "#0" not in flags.get("watch-cache-sizes", "")


def read_api_trial(facts: Mapping[str, str]) -> ApiTrial:
    stored, _, cached = facts.get("api_leases", "").partition("\n")
    nodes = read_node_statuses(_body(facts.get("api_node", "")))
    login = next(_replies(facts.get("api_node", "")), None)
    if login and (error := parse_log(facts.get("api_client_error", "")).last):
        login = replace(login, message=error)
    now_s = to_int(facts.get("api_pods_read_at", "").strip()[:11])
    return ApiTrial(
        login=login,
        reads=tuple(_replies(facts.get("api_reads", ""))),
        writes=tuple(_replies(facts.get("api_writes", ""))),
        stored=_renewal(stored),
        cached=_renewal(cached),
        node=None if nodes is None else printable("".join(nodes.values())[:100]),
        pods=pod_reports(_bodies(facts.get("api_pods", "")), _bodies(facts.get("api_pod_events", "")), now_s),
        unavailable_apis=read_unavailable_apis(_body(facts.get("api_services", "")), now_s),
        distrusts_endpoint="endpoint_distrusted" in facts,
    )


def _bodies(text: str) -> list[str]:
    return [_body(line) for line in text.split("\n")[:_MAX_REQUESTS] if line]


def _body(line: str) -> str:
    return "".join(line.split(" ", 2)[2:])


def _replies(text: str) -> Iterator[Reply]:
    """Parse lines of `STATUS PATH BODY`. An error can quote a stored object, so it is redacted like a log."""
    for line in text.split("\n")[:_MAX_REQUESTS]:
        if " /" in line:
            status, path, *_ = line.split(" ", 2)
            response = read_api_response(to_int(status[:3]), _body(line))
            message = "" if response.is_success else parse_log(response.message.partition("\n")[0]).last
            yield Reply(_kind(path), response.status, message)


def _kind(path: str) -> str:
    """Return the name by which kubectl knows the objects at a path."""
    match printable(path[:400]).partition("?")[0].split("/")[1:]:
        case ["apis", group, _, plural]:
            return f"{plural}.{group}"
        case ["api", _, plural] | ["api", _, "namespaces", _, plural, *_]:
            return plural
    return "objects"


def _renewal(line: str) -> Renewal | None:
    lease = read_api_response(200, _body(line)).body
    with suppress(KeyError, TypeError, ValueError, OverflowError):
        renewed = datetime.fromisoformat(lease["spec"]["renewTime"])
        return Renewal(int(lease["metadata"]["resourceVersion"]), renewed.timestamp())
    return None
