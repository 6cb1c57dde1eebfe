"""Build the queries that check the API servers after a restore or a rollback, and parse their output.

Each host runs `templates/host/observe/api.sh`. `core.verification.api_check` evaluates the parsed responses.
"""

import json
from collections.abc import Iterable
from copy import replace
from typing import Any

from pydantic import Field

from orchestrator.core.hosts.api_calls import ApiAccess, read_node_statuses
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.text import printable, to_int
from orchestrator.core.timeouts import COUNT_OBJECTS_S, LEADERS_QUERY_S, RENEWAL_S
from orchestrator.core.times import to_unix_time
from orchestrator.core.verification.renewals import LeaseReading
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.registry import NOT_SERVED, api_resource

API_READY_SCRIPT = "api/is_ready.sh"
"""The script with which a plan waits for an API server. The queries here reuse its port and addresses."""

_USUAL_LEASE_S = 15

_SELF_MANAGED_NAMES = """
certificatesigningrequests controllerrevisions csinodes csistoragecapacities endpoints endpointslices events ipaddresses
jobs leases pods replicasets resourceclaims resourceslices volumeattachments
"""
SELF_MANAGED_RESOURCES = frozenset(_SELF_MANAGED_NAMES.split())
"""Resources that kubelets and controllers create and delete by themselves as soon as an API server is up.

Their object counts therefore cannot be used. Source: kubernetes/kubernetes v1.34 pkg/controller (certificates/cleaner,
history, endpoint, endpointslice, job, cronjob, podgc, deployment, resourceclaim, volume/attachdetach), pkg/kubelet
(nodelease, csi), pkg/registry/core/service/ipallocator/controller; events expire (kube-apiserver `--event-ttl`, 1 h).
"""


class ApiServerResponses(Frozen):
    """The responses of the API server on one host.

    Attributes:
        readyz: `ok`, or the readiness checks that fail.
        unasked: The reason why only `/readyz` was requested, such as a missing kubeconfig. Otherwise it is empty.
        fault: The reason why the requests other than `/readyz` got no usable response. Otherwise it is empty.
        forbidden: The refusal with HTTP 403 of the list of Nodes, or of the API server's request to a kubelet.
        counts: The number of objects for each `GROUP/RESOURCE`, or null if the resource could not be listed.
        errors: The HTTP status and message for each resource that is served but could not be listed.
        renewed: The nodes for which a watch delivered a lease renewal.
        nodes: The status of each Node, as kubectl shows it.
        leaders: For the controller-manager and the scheduler, the revision at which the leader lease was last written,
            0 if it is released, or null if there is no such lease.
        stalled: The controllers of which no process has renewed its lease between two readings.
    """

    host: str
    readyz: str = ""
    unasked: str = ""
    fault: str = ""
    forbidden: str = ""
    counts: dict[str, int | None] = Field(default_factory=dict)
    errors: dict[str, str] = Field(default_factory=dict)
    renewed: tuple[str, ...] = ()
    nodes: dict[str, str] = Field(default_factory=dict)
    leaders: dict[str, int | None] = Field(default_factory=dict)
    stalled: tuple[str, ...] = ()
    leases: dict[str, LeaseReading] = Field(default_factory=dict, exclude=True)

    @property
    def is_ready(self) -> bool:
        """Whether `/readyz` reports that the API server is ready."""
        return self.readyz == "ok"

    @property
    def is_fully_queried(self) -> bool:
        """Whether the API server is ready and also responded to the other requests."""
        return self.is_ready and not self.unasked and not self.fault

    def with_renewals_from(self, earlier: ApiServerResponses) -> ApiServerResponses:
        """Return a copy with the lease renewals of ``earlier``. Use this if the latest query ran without a watch."""
        return replace(self, renewed=earlier.renewed, stalled=earlier.stalled)

    def with_stalled(self, controllers: tuple[str, ...]) -> ApiServerResponses:
        return replace(self, stalled=controllers)

    def with_counts_from(self, earlier: ApiServerResponses) -> ApiServerResponses:
        """Return a copy with the object counts of ``earlier``. Use this if the latest query counted nothing."""
        return replace(self, counts=earlier.counts, errors=earlier.errors)

    def without_nodes(self) -> ApiServerResponses:
        """Return a copy in which no Node can fail a check. Node status is unreliable until the workers restart."""
        return replace(self, nodes={})


# --- Queries ------------------------------------------------------------------------------------------------


def api_server_queries(plan: Plan) -> dict[str, Script]:
    """Return a query for each API server that the plan checks for readiness, by host.

    The result is empty unless the plan is a restore or a rollback.
    """
    return {host: _api_query(plan, host, check) for host, check in ready_checks(plan).items()}


def leader_queries(plan: Plan, verified_hash: VerifiedHash | None) -> dict[str, Script]:
    """Return the queries that wait for the controllers' leader election, by host. One response is enough."""
    started = plan.restored or verified_hash
    if started is None:
        return {}
    values = {"revision": str(started.revision), "seconds": str(LEADERS_QUERY_S)}
    return {
        host: Script(file="observe/leaders.sh", values={**_access_values(plan, host), **values})
        for host in ready_checks(plan)
    }


def list_query(plan: Plan, host: str, page: str) -> Script:
    return Script(file="observe/list.sh", values={**_access_values(plan, host), "page": page})


def api_access(plan: Plan, host: str) -> ApiAccess:
    values = ready_checks(plan)[host].values
    kubeconfig = plan.inventory.host(host).paths.kubeconfig
    return ApiAccess(to_int(str(values["port"])), tuple(values["addresses"]), kubeconfig)


def _access_values(plan: Plan, host: str) -> ScriptValues:
    access = api_access(plan, host)
    return {
        "port": str(access.port),
        "addresses": access.addresses,
        "private": f"{plan.inventory.host(host).paths.state}/{plan.run}",
        "kubeconfig": access.kubeconfig,
    }


def ready_checks(plan: Plan) -> dict[str, Script]:
    if not plan.kind.replaces_data:
        return {}
    checks = {}
    for name in (PhaseName.START, PhaseName.API):
        phase = plan.phase(name)
        if phase is None or phase.barrier is None:
            continue
        for query in phase.barrier.looks:
            if isinstance(query.call, Script) and query.call.file == API_READY_SCRIPT:
                checks[query.host] = query.call
    return checks


def _api_query(plan: Plan, host: str, ready_check: Script) -> Script:
    paths = plan.inventory.host(host).paths
    values: dict[str, str | tuple[str, ...]] = {
        "state": paths.state,
        "run": plan.run,
        "port": ready_check.values["port"],
        "addresses": " ".join(ready_check.values["addresses"]),
        "kubeconfig": paths.kubeconfig,
        "seconds": str(int(RENEWAL_S)),
        "resources": tuple(sorted(filter(None, map(api_resource, expected_counts(plan))))),
    }
    return Script(file="observe/api.sh", values=values, timeout_s=COUNT_OBJECTS_S)


def without_watch(query: Script) -> Script:
    """Return a copy of the query that does not wait for lease renewals."""
    return replace(query, values={**query.values, "seconds": "0"})


def without_counts(query: Script) -> Script:
    return replace(query, values={**query.values, "resources": ()})


def expected_counts(plan: Plan) -> dict[str, int]:
    """Return the snapshot's object count for each resource whose count is expected to stay the same."""
    if not plan.restores_snapshot or plan.cost is None:
        return {}
    ignored = SELF_MANAGED_RESOURCES | NOT_SERVED
    steady = [row for row in plan.cost.counts if row.resource not in ignored]
    return {row.resource: row.snapshot for row in steady if row.snapshot}


# --- Responses ----------------------------------------------------------------------------------------------


def read_api_responses(host: str, output: str, read_s: float = 0) -> ApiServerResponses:
    """Parse the output of `observe/api.sh` on one host. Unreadable parts are left out."""
    facts = parse_facts(output)
    responses = ApiServerResponses(
        host=host,
        readyz=_readyz_summary(facts.get("readyz", "")),
        unasked=facts.get("unasked", "").strip(),
        forbidden=printable(facts.get("forbidden", "").strip()[:300]),
    )
    if not responses.is_ready or responses.unasked:
        return responses
    body, _, status = facts.get("nodes", "").rstrip().rpartition("\n")
    nodes = read_node_statuses(body)
    if status != "200" or nodes is None:
        return replace(responses, fault=f"no list of nodes (HTTP {status or '000'})")
    leases = {"kube-controller-manager": facts.get("controller_manager"), "kube-scheduler": facts.get("scheduler")}
    leaders: dict[str, int | None] = dict.fromkeys(leases)
    readings = {}
    for name, text in leases.items():
        try:
            reading = None if text is None else _read_lease(text, read_s)
        except LookupError:
            return replace(responses, fault=f"cannot read the lease of {name}")
        if reading:
            leaders[name] = reading.revision
            readings[name] = reading
    return replace(
        responses,
        counts=dict(_object_counts(facts.get("counts", ""))),
        errors=dict(_list_errors(facts.get("counts", ""))),
        renewed=tuple(facts.get("renewed", "").split()),
        nodes=nodes,
        leaders=leaders,
        leases=readings,
    )


def _readyz_summary(readyz: str) -> str:
    """Reduce the response of `/readyz` to `ok` or to the checks that fail.

    k8s.io/apiserver v0.34 pkg/server/healthz/healthz.go marks a failing check with `[-]`.
    """
    failing = [line.removeprefix("[-]") for line in readyz.splitlines() if line.startswith("[-]")]
    return "; ".join(failing) or readyz.strip()


def _object_counts(text: str) -> Iterable[tuple[str, int | None]]:
    for line in text.splitlines():
        resource, status, number = (*line.split(" "), "", "")[:3]
        yield resource, to_int(number, None) if status == "200" else None


def _list_errors(text: str) -> Iterable[tuple[str, str]]:
    for line in text.splitlines():
        resource, status, _, message = (*line.split(" ", 3), "", "", "")[:4]
        if status not in ("200", "404"):  # 404 is not an error: it means that no API serves the resource
            yield resource, printable(f"HTTP {status or '000'} {message}".strip()[:420])


def _read_lease(body: str, read_s: float) -> LeaseReading | None:
    """Return the lease in a response, or None if there is no such lease. Raises LookupError."""
    lease = single_object(body)
    if lease is None:
        return None
    try:
        spec = lease.get("spec", {})
        is_released = spec.get("holderIdentity") == ""  # the run's own write is not a renewal
        return LeaseReading(
            holder=spec.get("holderIdentity", ""),
            revision=0 if is_released else int(lease["metadata"]["resourceVersion"]),
            duration_s=spec.get("leaseDurationSeconds", _USUAL_LEASE_S),
            renewed_s=to_unix_time(spec["renewTime"]) if spec.get("renewTime") else None,
            acquired_s=to_unix_time(spec["acquireTime"]) if spec.get("acquireTime") else 0,
            read_s=read_s,
        )
    except (ValueError, TypeError, AttributeError) as error:
        raise LookupError("it is not a Lease") from error


def single_object(body: str) -> dict[str, Any] | None:
    """Return the only object in an API server's list response, with its `kind` set, or None if the list is empty.

    A bare object is accepted too, because plans of earlier releases contain scripts that request the object itself.
    Raises LookupError if the API server rejected the request, or if the response is not an object.
    """
    try:
        response = json.loads(body)
        kind = response["kind"]
        if kind == "Status":
            raise LookupError(printable(f"the API server says: {response.get('message', '')}"[:200]))
        if not kind.endswith("List"):
            return dict(response)
        if not response["items"]:
            return None
        return {**response["items"][0], "kind": kind.removesuffix("List")}
    except (ValueError, TypeError, AttributeError, RecursionError) as error:
        raise LookupError("the API server's response is not an object") from error
