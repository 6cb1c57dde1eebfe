"""Let a new master's own writes bypass the admission webhooks that it cannot call yet.

An API server calls a webhook at its Service's address, which works only once kube-proxy and the network plugin run on
that machine. Those need a Node and pods, whose writes the same webhook may refuse.

Each master adds a match condition of its own to such a webhook while one of its steps runs, and removes it when the
step ends (`lib/kubernetes/past_webhooks.sh`). So no master needs to know how far the others are, and all other writes
are still checked, or refused. Before Kubernetes 1.28 there are no match conditions, and failures are ignored instead.

Conversion webhooks are never touched: without one, the API server would store objects in the wrong version.
"""

import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from copy import replace
from dataclasses import dataclass
from typing import Any

from orchestrator.core import timeouts
from orchestrator.core.hosts.network import https_url, url_host, url_port
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, warn
from orchestrator.core.model.plan import Step
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import StepName
from orchestrator.core.plans.master import RunHost
from orchestrator.core.plans.steps import script_step
from orchestrator.core.text import printable
from orchestrator.kubernetes.selectors import matches_rules, selects

Object = Mapping[str, Any]

FIRST_MINOR_WITH_CONDITIONS = 28
OWN_USER = "orchestrator:new-master"
"""The user that the steps impersonate, so that the administrators' own writes stay checked."""

_CONTROLLER = "system:serviceaccount:kube-system:{}-controller"
_SYSTEM_USERS = (
    *(OWN_USER, "system:apiserver", "system:kube-controller-manager", "system:kube-scheduler"),
    *map(_CONTROLLER.format, ("node", "cloud-node", "certificate")),
)
_POD_CREATORS = ("system:kube-controller-manager", *map(_CONTROLLER.format, ("daemon-set", "replicaset")))
_SYSTEM_NAMESPACES = ("kube-system", "kube-public", "kube-node-lease")
_CLUSTER_RESOURCES = {
    "": ("nodes", "nodes/status"),
    "storage.k8s.io": ("csinodes",),
    "certificates.k8s.io": ("certificatesigningrequests", "certificatesigningrequests/status"),
    "cilium.io": ("ciliumnodes", "ciliumnodes/status"),
    "crd.projectcalico.org": ("ipamblocks", "ipamhandles", "blockaffinities"),
}
_NAMESPACED_RESOURCES = {
    "": ("pods", "pods/status", "pods/binding", "serviceaccounts/token", "configmaps"),
    "apps": ("daemonsets", "controllerrevisions"),
    "coordination.k8s.io": ("leases",),
}
_API_ADDRESSES = {"": ("endpoints",), "discovery.k8s.io": ("endpointslices",)}
"""Where the API servers register themselves, in the namespace `default`. The network plugin finds them there."""
_MIRROR_POD_LABELS = {"tier": "control-plane", "component": "kube-apiserver"}


@dataclass(frozen=True, slots=True)
class Obstacle:
    """A webhook that fails closed, and matches a write which a new master needs.

    Attributes:
        configuration: `RESOURCE/NAME`.
        url: Where an API server connects to it; None if its Service has no address.
    """

    configuration: str
    name: str
    url: str | None
    has_service: bool
    timeout_s: int


@dataclass(frozen=True, slots=True)
class NodeNetwork:
    """The workloads that use hostNetwork. kube-proxy and every network plugin are among them."""

    users: tuple[str, ...] = ()
    namespaces: tuple[str, ...] = ("kube-system",)
    labels: tuple[Mapping[str, str], ...] = ()
    has_daemon_sets: bool = False


def read_node_network(objects: Iterable[Object]) -> NodeNetwork:
    workloads = [each for each in objects if each.get("kind") in ("DaemonSet", "Deployment")]
    on_hosts = [each for each in workloads if each["spec"]["template"]["spec"].get("hostNetwork")]
    users = set()
    namespaces = {"kube-system"}
    labels = []
    for workload in on_hosts:
        namespace = workload["metadata"]["namespace"]
        template = workload["spec"]["template"]
        account = template["spec"].get("serviceAccountName") or "default"
        users.add(f"system:serviceaccount:{namespace}:{account}")
        namespaces.add(namespace)
        labels.append(template.get("metadata", {}).get("labels") or {})
    return NodeNetwork(
        users=tuple(sorted(users)),
        namespaces=tuple(sorted(namespaces)),
        labels=tuple(labels),
        has_daemon_sets=any(each["kind"] == "DaemonSet" for each in on_hosts),
    )


def find_obstacles(objects: Sequence[Object], network: NodeNetwork) -> Iterator[Obstacle]:
    """``objects`` are the webhooks' configurations, their Services, and the namespaces."""
    namespaces = {each["metadata"]["name"]: each["metadata"].get("labels") or {} for each in _of(objects, "Namespace")}
    for kind in ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"):
        for configuration in _of(objects, kind):
            for hook in configuration.get("webhooks") or ():
                if hook.get("failurePolicy") != "Ignore" and _is_in_the_way(hook, namespaces, network):
                    yield Obstacle(
                        configuration=f"{kind.lower()}s/{configuration['metadata']['name']}",
                        name=hook["name"],
                        url=_url(hook["clientConfig"], objects),
                        has_service=bool(hook["clientConfig"].get("service")),
                        timeout_s=hook.get("timeoutSeconds") or 10,
                    )


def _of(objects: Sequence[Object], kind: str) -> list[Object]:
    return [each for each in objects if each.get("kind") == kind]


def _is_in_the_way(hook: Object, namespaces: Mapping[str, Mapping[str, str]], network: NodeNetwork) -> bool:
    def selects_any(names: Iterable[str]) -> bool:
        labels = (namespaces.get(name, {"kubernetes.io/metadata.name": name}) for name in names)
        return any(selects(hook.get("namespaceSelector") or {}, each) for each in labels)

    rules = hook.get("rules") or ()
    if matches_rules(rules, _CLUSTER_RESOURCES):
        return True
    if matches_rules([rule for rule in rules if {"DELETE", "*"} & set(rule["operations"])], {"": ("pods",)}):
        return True  # the old masters may have had pods in any namespace
    labels = ({}, _MIRROR_POD_LABELS, *network.labels)
    if not any(selects(hook.get("objectSelector") or {}, each) for each in labels):
        return False
    if matches_rules(rules, _API_ADDRESSES) and selects_any(["default"]):
        return True
    return matches_rules(rules, _NAMESPACED_RESOURCES) and selects_any((*_SYSTEM_NAMESPACES, *network.namespaces))


def _url(client: Object, objects: Sequence[Object]) -> str | None:
    """Omit the path, which may contain a token."""
    target = client.get("service")
    if not target:
        return https_url(url_host(client["url"]), url_port(client["url"]))
    for service in _of(objects, "Service"):
        if (service["metadata"]["namespace"], service["metadata"]["name"]) == (target["namespace"], target["name"]):
            address = service["spec"].get("externalName") or service["spec"].get("clusterIP")
            if address and address != "None":
                return https_url(address, target.get("port") or 443)
    return None


@dataclass(frozen=True, slots=True)
class WebhookPass:
    """A temporary exemption from the admission webhooks.

    Attributes:
        joining: The Node of a master that joins. The other masters can call the webhooks, and serve every client but
            that Node's kubelet, which kubeadm points at its own API server (feature gate ControlPlaneKubeletLocalMode).
    """

    obstacles: tuple[Obstacle, ...]
    network: NodeNetwork
    has_conditions: bool
    joining: str | None = None

    @property
    def outside_urls(self) -> tuple[str, ...]:
        outside = [each for each in self.obstacles if not each.has_service]
        return tuple(sorted({each.url for each in outside if each.url}))

    def without(self, reached: Collection[str]) -> WebhookPass:
        """Exclude the webhooks with these URLs. They do not need kube-proxy, and keep checking every write."""

        def is_reached(obstacle: Obstacle) -> bool:
            return not obstacle.has_service and obstacle.url in reached

        unreached = tuple(obstacle for obstacle in self.obstacles if not is_reached(obstacle))
        return replace(self, obstacles=unreached)

    @property
    def names(self) -> str:
        return printable(", ".join(dict.fromkeys(obstacle.name for obstacle in self.obstacles)))

    def announce(self) -> Finding:
        what = f"these webhooks fail closed, and a new master cannot call them before its network is up: {self.names}"
        if self.joining:
            means = "the run will exempt the writes of its kubelet"
        elif self.has_conditions:
            means = "the run will exempt its own writes, and those of kubelets, the control plane and the network pods"
        else:
            means = "the run will set their failurePolicy to Ignore, so that ALL matching writes go unchecked"
        return warn(Check.WEBHOOKS, "", what, f"until then {means}; afterwards it will revert the webhooks")

    def around(self, step: Step, **login: str) -> Step:
        """Return the step with the exemption. Its script must use `past_webhooks`."""
        assert isinstance(step.act, Script)
        act = replace(step.act, values={**step.act.values, **login, **self._values(step.host)})
        return replace(step, act=act)

    def wait_step(self, host: RunHost, login: Mapping[str, str], node: str) -> Step:
        urls = [obstacle.url for obstacle in self.obstacles]
        values: ScriptValues = {
            **login,
            **self._values(host.name),
            "node": node,
            "seconds": str(timeouts.NODE_NETWORK_WAIT_S),
            "settle_s": str(timeouts.NODE_NETWORK_SETTLE_S),
            "daemon_sets": "yes" if self.network.has_daemon_sets else "",
            "urls": tuple(dict.fromkeys(filter(None, urls))),
        }
        title = "exempt its network pods from the webhooks until it can reach the webhooks"
        return script_step(StepName.API_WEBHOOKS, host, title, values, timeout_s=timeouts.READY_WAIT_S, rerunnable=True)

    def sweep_step(self, host: RunHost, login: Mapping[str, str], hosts: Collection[str]) -> Step:
        """Return the step that cleans up after any of the ``hosts`` that crashed in the middle of a step."""
        values = {**login, "webhooks": self._closings(hosts)}
        title = "revert any remaining changes to the webhooks"
        name = StepName.RELEASE_WEBHOOKS
        return script_step(name, host, title, values, timeout_s=timeouts.READY_WAIT_S, rerunnable=True)

    def _values(self, host: str) -> dict[str, str]:
        # Without a route to the Service, every call would otherwise hang until the clients time out.
        opening: Object = {"failurePolicy": "Ignore", "timeoutSeconds": 1}
        if self.has_conditions:
            opening = {"matchConditions": [{"name": _condition_name(host), "expression": self._expression}]}
        return {"webhooks": self._closings([host]), "opening": _fields(opening), "identity": OWN_USER}

    def _closings(self, hosts: Collection[str]) -> str:
        lines = []
        for obstacle in self.obstacles:
            closing: Object = {"failurePolicy": "Fail", "timeoutSeconds": obstacle.timeout_s}
            if self.has_conditions:
                closing = {"matchConditions": [{"name": _condition_name(host), "$patch": "delete"} for host in hosts]}
            lines.append(f"{obstacle.configuration} {obstacle.name} {_fields(closing)}")
        return "\n".join(lines)

    @property
    def _expression(self) -> str:
        """The condition, in CEL. It is false for the writes that skip the webhook."""
        user = "request.userInfo.username"
        if self.joining:
            return f"!({user} == {json.dumps(f'system:node:{self.joining}')} || {user}.startsWith('system:bootstrap:'))"
        creates_pod = "request.resource.resource == 'pods' && request.operation == 'CREATE' && object.kind == 'Pod'"
        is_on_host = "has(object.spec.hostNetwork) && object.spec.hostNetwork"
        in_namespace = f"has(request.namespace) && request.namespace in {list(self.network.namespaces)}"
        exempt = (
            f"{user}.startsWith('system:node:')",
            f"{user} in {[*_SYSTEM_USERS, *self.network.users]} && !({creates_pod})",
            f"{user} in {list(_POD_CREATORS)} && {in_namespace} && (!({creates_pod}) || {is_on_host})",
        )
        return f"!({' || '.join(exempt)})"


def read_live_pass(facts: Mapping[str, str], joining: str) -> WebhookPass | None:
    """Parse the output of `observe/live_webhooks.sh`. Return None if it is incomplete or damaged."""
    try:
        objects = json.loads(facts["webhook_configurations"])["items"]
        objects += json.loads(facts.get("webhook_surroundings", "{}")).get("items", ())
        objects += (json.loads(line) for line in facts.get("webhook_services", "").splitlines() if line)
        network = read_node_network(objects)
        obstacles = tuple(find_obstacles(objects, network))
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        return None
    return WebhookPass(obstacles, network, has_conditions=True, joining=joining)


def _condition_name(host: str) -> str:
    return f"orchestrator/{re.sub('[^A-Za-z0-9]', '-', host).strip('-')[-50:].lstrip('-') or 'a'}-is-new"


def _fields(document: Object) -> str:
    """Return JSON without its outer braces. The script adds each webhook's name."""
    return json.dumps(document, separators=(",", ":"))[1:-1]
