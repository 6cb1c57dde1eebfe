"""Verify that the API servers serve the restored cluster.

The result says what is verified, what failed, and what could not be checked. Nothing here depends on a clock. A lease
counts as renewed since the restore if its resourceVersion (the revision of its last write) is newer than the restored
revision. A watch counts as fresh if it delivers a lease renewal while the query runs.

etcd itself is checked in `core.verification.restored`. The parameter ``verified_hash`` is the result of that check. It
is None in a resumed run if an earlier process has already made the check.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import override

from orchestrator.core.hosts.api_calls import is_node_ready
from orchestrator.core.inventory.kubectl import KubectlCommand
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.text import join_names
from orchestrator.core.verification.api_queries import ApiServerResponses, expected_counts
from orchestrator.core.verification.evidence import Evidence, StaleKind
from orchestrator.errors import NextStep
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.registry import api_resource


class ApiFailure(Frozen):
    """One failed check of the API servers.

    Attributes:
        host: The affected host. It is empty if the failure concerns the whole cluster.
        what: A description of the failure.
        kubectl: The arguments of a kubectl command that shows more details.
    """

    host: str
    what: str
    remedy: str
    kubectl: tuple[str, ...]

    @override
    def __str__(self) -> str:
        return f"{self.host}: {self.what}" if self.host else self.what


class ApiCheckResult(Frozen):
    """The result of checking the API servers.

    Attributes:
        answers: The responses of each API server.
        counted: The number of resources whose object counts were compared with the snapshot.
        uncounted: The resources that are in the snapshot, but are not served under any known API name.
        unchecked: What could not be checked, and why.
        ready_nodes: The number of Nodes that are Ready and renewed their lease during the check.
        warnings: The Nodes that are silent or need a reboot, but do not fail the check.
        blind_nodes: The Nodes that the run has not restarted, although it has not raised the revision.
    """

    answers: tuple[ApiServerResponses, ...] = ()
    failures: tuple[ApiFailure, ...] = ()
    counted: int = 0
    uncounted: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()
    ready_nodes: int = 0
    warnings: tuple[str, ...] = ()
    blind_nodes: tuple[str, ...] = ()

    @property
    def fully_queried(self) -> tuple[ApiServerResponses, ...]:
        """The responses of the ready API servers that also responded to the requests other than `/readyz`."""
        return tuple(server for server in self.answers if server.is_fully_queried)

    @property
    def silent_nodes(self) -> set[str]:
        """The Nodes that did not renew their lease. Their status may still be the snapshot's."""
        listed = {*server.nodes for server in self.fully_queried}
        return listed - self.renewed_nodes

    @property
    def renewed_nodes(self) -> set[str]:
        return {*server.renewed for server in self.fully_queried}

    def next_step(self, kubectl: KubectlCommand) -> NextStep | None:
        """Return the command that shows details of the first failure, if there is one."""
        arguments = self.failures[0].kubectl if self.failures else ()
        return kubectl.next_step(*arguments) if arguments else None


_RESTART_REMEDY = "restart this API server: stop its process, and its supervisor will start it again"
_READ_LOG_REMEDY = "read the API server's log on this host"
_KUBELET_REMEDY = "start its kubelet; if the machine no longer exists, delete its Node"
_BINDING_REMEDY = (
    "bind a role to that user; kubeadm's certificates need the ClusterRoleBinding kubeadm:cluster-admins or "
    "kubeadm:apiserver-kubelet-client, which the user of /etc/kubernetes/super-admin.conf may create"
)
_CONTROLLERS = ("kube-controller-manager", "kube-scheduler")
_FORBIDDEN = "HTTP 403"
_SHOW_READY = ("get", "--raw", "/readyz?verbose")
_SHOW_LEASES = ("get", "leases", "--all-namespaces")


def evaluate_api_servers(
    plan: Plan, responses: Sequence[ApiServerResponses], verified_hash: VerifiedHash | None, evidence: Evidence | None
) -> ApiCheckResult:
    """Evaluate the responses of all API servers. ``evidence`` describes the current content of etcd."""
    expected = expected_counts(plan)
    api_names = {name: api_resource(name) for name in expected}
    checked = [server for server in responses if server.is_fully_queried]
    served = _served_resources(checked)
    refused = {*server.errors for server in checked}
    counted = {name for name in expected if api_names[name] in served}
    unlistable = {name for name in expected if api_names[name] in refused}
    uncounted = expected.keys() - counted - unlistable if checked else set()
    ready_nodes = _ready_nodes(checked)
    unchecked = [*_skipped_checks(responses, ready_nodes), *_skipped_controller_check(plan, checked, verified_hash)]

    etcd_counts = {row.resource: row.now for row in evidence.resources} if evidence else {}
    comparable = {name: (api_names[name], expected[name]) for name in sorted(counted)}
    differences = list(_count_mismatches(checked, comparable, etcd_counts))
    failures = [*_refusals(responses), *liveness_failures(plan, responses, verified_hash, is_final=True)]
    if evidence and evidence.missing:  # without etcd's own counts, a difference may just be a client's recent write
        unchecked += [f"{failure}; {evidence.missing[0]}" for failure in differences]
    else:
        failures += differences
    failures += _dead_endpoints(evidence)
    return ApiCheckResult(
        answers=tuple(responses),
        failures=tuple(failures),
        counted=len(counted),
        uncounted=tuple(sorted(uncounted)),
        unchecked=tuple(dict.fromkeys(unchecked)),
        ready_nodes=len(ready_nodes),
        warnings=tuple(_node_warnings(plan, checked)),
        blind_nodes=tuple(_blind_nodes(plan, checked)),
    )


def _passing_nodes(plan: Plan, checked: Sequence[ApiServerResponses]) -> set[str]:
    """Return the workers' Nodes that have joined or left since the snapshot. An autoscaler removes such machines."""
    if plan.placement is None or plan.snapshot is None:
        return set()
    later = {*server.nodes for server in checked}.difference(plan.snapshot.nodes)
    nodes = {*later, *plan.placement.kept_nodes, *plan.placement.left_nodes}
    return nodes.difference(host.node for host in plan.inventory.hosts_to_stop)


def _node_warnings(plan: Plan, checked: Sequence[ApiServerResponses]) -> Iterator[str]:
    listed = _passing_nodes(plan, checked).intersection(name for server in checked for name in server.nodes)
    renewed = {*server.renewed for server in checked}
    if silent := sorted(listed - renewed):
        advice = "if a machine is gone, delete its Node, unless a cloud controller does"
        yield f"these Nodes joined or left after the snapshot, and are silent: {join_names(silent)}; {advice}"
    if unready := sorted((listed & renewed) - _ready_nodes(checked)):
        yield f"these Nodes joined or left after the snapshot, and are not Ready yet: {join_names(unready)}"
    if blind := _blind_nodes(plan, checked):
        cause = "the inventory lacks them, and etcd's data was replaced without a revision bump"
        if not {host.node for host in plan.inventory.skipped}.isdisjoint(blind):
            cause = "the run has not restarted them, and etcd's data was replaced without a revision bump"
        yield f"reboot these Nodes, or they will miss every change: {join_names(blind)}; {cause}"


def _blind_nodes(plan: Plan, checked: Sequence[ApiServerResponses]) -> list[str]:
    """Such a kubelet stays Ready, but its watches wait for a revision that is far ahead."""
    if not plan.kind.replaces_data or plan.bump is not None:
        return []
    renewed = {*server.renewed for server in checked}
    handled = {host.node for host in plan.inventory.hosts if host not in plan.inventory.skipped}
    return sorted(renewed - handled)


def _served_resources(checked: Sequence[ApiServerResponses]) -> set[str]:
    """Return the API names of the resources that at least one API server has counted."""
    served: set[str] = set()
    for server in checked:
        served.update(api_name for api_name, count in server.counts.items() if count is not None)
    return served


def _ready_nodes(checked: Sequence[ApiServerResponses]) -> set[str]:
    """Return the Nodes that are Ready, and have renewed their lease during the check."""
    ready: set[str] = set()
    for server in checked:
        ready.update(name for name in server.renewed if is_node_ready(server.nodes.get(name, "")))
    return ready


def _skipped_checks(responses: Sequence[ApiServerResponses], renewed: set[str]) -> Iterator[str]:
    hosts: dict[str, list[str]] = {}
    for server in responses:
        if server.unasked and not server.forbidden:
            hosts.setdefault(server.unasked, []).append(server.host)
    for reason, names in hosts.items():
        yield f"objects, watches, controllers and Nodes on {join_names(names)}: {reason}"
    checked = [server for server in responses if server.is_fully_queried]
    if not checked:
        return
    for server in checked:
        for resource, error in server.errors.items():
            if not _is_server_fault(error) and not error.startswith(_FORBIDDEN):
                yield f"{resource.lstrip('/')}: {error}"
    for name in _CONTROLLERS:
        if all(server.leaders.get(name) is None for server in checked):
            yield f"{name}: it has no lease to renew"
    if not renewed:
        yield "watches: no Node renewed its lease"


def _skipped_controller_check(
    plan: Plan, checked: Sequence[ApiServerResponses], verified_hash: VerifiedHash | None
) -> Iterator[str]:
    if checked and not plan.restored and verified_hash is None:
        yield "controllers: an earlier attempt started etcd, so it is unknown which of their renewals are new"


def _is_server_fault(error: str) -> bool:
    """Return whether an error is the API server's fault.

    A failing conversion webhook does not count, because its pod may not have started yet.
    """
    return error.startswith("HTTP 5") and "conversion webhook" not in error


def _refusals(responses: Sequence[ApiServerResponses]) -> Iterator[ApiFailure]:
    """Yield a failure for each missing permission. RBAC objects are in etcd, so the restore may have reverted them."""
    for server in responses:
        problems = [server.forbidden]
        refused = [name.lstrip("/") for name, error in server.errors.items() if error.startswith(_FORBIDDEN)]
        if refused:
            problems.append(f"the user of its kubeconfig may not list {join_names(refused)}")
        for problem in filter(None, problems):
            what = f"{problem} ({_FORBIDDEN})"
            yield ApiFailure(host=server.host, what=what, remedy=_BINDING_REMEDY, kubectl=("auth", "can-i", "--list"))


def _list_failures(checked: Sequence[ApiServerResponses]) -> Iterator[ApiFailure]:
    for server in checked:
        for resource, error in server.errors.items():
            if _is_server_fault(error):
                problem = f"its API server cannot list {resource.lstrip('/')}: {error}"
                remedy = "an encryption key may be missing: read the API server's log on this host"
                yield ApiFailure(host=server.host, what=problem, remedy=remedy, kubectl=_show_objects(resource))


def _show_objects(api_name: str) -> tuple[str, ...]:
    """Return the arguments with which kubectl lists a `GROUP/RESOURCE`."""
    group, _, kind = api_name.partition("/")
    return ("get", f"{kind}.{group}".strip("."), "--all-namespaces")


def _dead_endpoints(evidence: Evidence | None) -> Iterator[ApiFailure]:
    """Yield a failure for each API server lease that was restored from the snapshot and has not been renewed.

    Most of these leases expire within 15 s.
    """
    if evidence is None:
        return
    for lease in evidence.stale:
        if lease.kind is StaleKind.API_SERVER:
            problem = (
                f"the Service `kubernetes` still sends clients to {lease.name}, where no API server renews its lease"
            )
            remedy = f"on {lease.host}, run: {lease.command}"
            yield ApiFailure(host="", what=problem, remedy=remedy, kubectl=("get", "endpointslices", "kubernetes"))


def may_be_transient(plan: Plan, served: ApiCheckResult, verified_hash: VerifiedHash | None) -> bool:
    """Return whether the check failed only in comparing the API servers with etcd. ``served`` is the check's result.

    Such failures may disappear on a retry, because objects and leases are created and deleted during the comparison.
    """
    return bool(served.failures) and not liveness_failures(plan, served.answers, verified_hash, is_final=True)


def liveness_failures(
    plan: Plan, responses: Sequence[ApiServerResponses], verified_hash: VerifiedHash | None, *, is_final: bool = False
) -> tuple[ApiFailure, ...]:
    """Return the failures that waiting may resolve: API servers, watches, Nodes and controllers that are not up yet."""
    return (
        *server_failures(plan, responses, is_final=is_final),
        *_idle_leaders(plan, [server for server in responses if server.is_fully_queried], verified_hash),
    )


def server_failures(
    plan: Plan, responses: Sequence[ApiServerResponses], *, is_final: bool = False
) -> tuple[ApiFailure, ...]:
    """Return the failures of API servers, watches and Nodes. The controllers are left out, because they start last.

    A newer Node is waited for, but is no failure in the end. One that has left, or was not Ready, is neither.
    """
    checked = [server for server in responses if server.is_fully_queried]
    inventory = plan.inventory
    excluded_nodes = {host.node for host in (*inventory.left_out, *inventory.skipped, *inventory.passed_over)}
    if placement := plan.placement:
        excluded_nodes.update(placement.left_nodes, _passing_nodes(plan, checked).intersection(placement.unready_nodes))
    if is_final:
        excluded_nodes |= _passing_nodes(plan, checked)
    return (
        *_unavailable_servers(responses),
        *_list_failures(checked),
        *_nodes_down(plan, checked, excluded_nodes),
        *_stale_watches(checked, excluded_nodes),
    )


def _unavailable_servers(responses: Sequence[ApiServerResponses]) -> Iterator[ApiFailure]:
    for server in responses:
        if not server.is_ready and not server.unasked and not server.fault:
            problem = f"its API server is not ready: {server.readyz or 'no response'}"
            yield ApiFailure(host=server.host, what=problem, remedy=_READ_LOG_REMEDY, kubectl=_SHOW_READY)
        elif server.fault:
            problem = f"its API server does not respond: {server.fault}"
            yield ApiFailure(host=server.host, what=problem, remedy=_RESTART_REMEDY, kubectl=_SHOW_READY)


def _nodes_down(plan: Plan, checked: Sequence[ApiServerResponses], excluded_nodes: set[str]) -> Iterator[ApiFailure]:
    """Yield a failure for each Node that is not Ready, or whose Ready status is stale.

    The status is stale if no watch delivered a renewal of the Node's lease.
    """
    renewed = {*server.renewed for server in checked}
    listed = {*server.nodes for server in checked}
    reached = {host.node: host for host in plan.inventory.hosts if host.name in plan.host_keys}
    for name in sorted(listed - excluded_nodes):
        statuses = (server.nodes.get(name, "Ready") for server in checked)
        not_ready = [status for status in statuses if not is_node_ready(status)]
        if not_ready:
            problem = f"node {name} is {not_ready[0]}"
        elif name not in renewed:
            problem = f"node {name} does not renew its lease"
        else:
            continue
        remedy = _KUBELET_REMEDY
        if host := reached.get(name):
            remedy = f"on {host.name}, run `systemctl start {host.units.kubelet}`; if it is running, read its log"
        yield ApiFailure(host="", what=problem, remedy=remedy, kubectl=("describe", f"node/{name}"))


def _stale_watches(checked: Sequence[ApiServerResponses], excluded_nodes: set[str]) -> Iterator[ApiFailure]:
    """Yield a failure for each API server whose watch missed a lease renewal that another server delivered."""
    renewed: set[str] = set()
    for server in checked:
        renewed.update(name for name in server.renewed if name in server.nodes)
    renewed -= excluded_nodes
    for server in checked:
        if missed := sorted(renewed - set(server.renewed)):
            problem = f"its watch does not deliver the lease renewals of {join_names(missed)}"
            yield ApiFailure(host=server.host, what=problem, remedy=_RESTART_REMEDY, kubectl=_SHOW_LEASES)


def _idle_leaders(
    plan: Plan, checked: Sequence[ApiServerResponses], verified_hash: VerifiedHash | None
) -> Iterator[ApiFailure]:
    """Yield a failure for each controller that has not renewed its leader lease since the restore, or has stalled.

    A controller without a lease is skipped, because it runs without leader election.
    """
    baseline = plan.restored or verified_hash
    since = baseline.revision if baseline else 0
    for name in _CONTROLLERS:
        reported = [server.leaders.get(name) for server in checked]
        revisions = [revision for revision in reported if revision is not None]
        if revisions and max(revisions) <= since:
            problem = f"{name} has not renewed its lease since etcd started"
        elif any(name in server.stalled for server in checked):
            problem = f"{name} has taken its lease, but was not seen to keep it, as if it exits at every start"
        else:
            continue
        remedy = f"run `check`, which reads the log of {name} on the masters"
        yield ApiFailure(host="", what=problem, remedy=remedy, kubectl=_SHOW_LEASES)


def _count_mismatches(
    checked: Sequence[ApiServerResponses], expected: Mapping[str, tuple[str, int]], etcd_counts: Mapping[str, int]
) -> Iterator[ApiFailure]:
    """Yield a failure for each resource whose object count on an API server is implausible.

    Clients write again as soon as the first API server is up. Any number between the count in the snapshot and the
    current count in etcd is therefore accepted. ``expected`` maps each resource to its API name and its count in the
    snapshot.
    """
    for server in checked:
        for name, (api_name, in_snapshot) in expected.items():
            count = server.counts.get(api_name)
            in_etcd = etcd_counts.get(name, in_snapshot)
            if count is None and api_name not in server.errors:  # some other API server does serve this resource
                problem = f"its API server does not serve {name}"
                yield ApiFailure(host=server.host, what=problem, remedy=_RESTART_REMEDY, kubectl=("api-resources",))
            elif count is not None and not min(in_snapshot, in_etcd) <= count <= max(in_snapshot, in_etcd):
                problem = f"its API server has {count:,} {name}, the snapshot {in_snapshot:,}"
                if in_etcd != in_snapshot:
                    problem += f", etcd {in_etcd:,}"
                kubectl = _show_objects(api_name)
                yield ApiFailure(host=server.host, what=problem, remedy=_RESTART_REMEDY, kubectl=kubectl)
