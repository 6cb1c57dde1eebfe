"""The questions to API servers after a run, and their answers. `core.proof.served` judges them.

Pure: from each host's output (`templates/host/observe/api.sh`) to values.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from pydantic import Field

from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.text import printable, to_int
from orchestrator.core.timeouts import RENEWAL_S, SERVED_LOOK_S
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.api_groups import NOT_SERVED, served_as

API_READY = "api/is_ready.sh"

_NAMES = """
certificatesigningrequests controllerrevisions csinodes csistoragecapacities endpoints endpointslices events ipaddresses
jobs leases pods replicasets resourceclaims resourceslices volumeattachments
"""
SELF_WRITTEN = frozenset(_NAMES.split())
"""Resources that kubelets and controllers create and delete without a person, as soon as an API server answers: their
numbers prove nothing. Source: kubernetes/kubernetes v1.34 pkg/controller (certificates/cleaner, history, endpoint,
endpointslice, job, cronjob, podgc, deployment, resourceclaim, volume/attachdetach), pkg/kubelet (nodelease, csi),
pkg/registry/core/service/ipallocator/controller; events expire (kube-apiserver `--event-ttl`, 1 h)."""


class ApiAnswers(Frozen):
    """What one host's API server said.

    ``unasked`` says why only `/readyz` was asked; ``fault`` why the others have no answer. ``counts`` has objects by
    `GROUP/RESOURCE`, None if it was not listed. ``renewed`` are the node leases that a watch delivered. ``nodes`` are
    the Nodes with their status as kubectl shows it. ``leaders`` are the revisions of the leases of controller-manager
    and scheduler, None if there is no such lease. ``errors`` has HTTP's status and message for each resource that is
    served but could not be listed.
    """

    host: str
    readyz: str = ""
    unasked: str = ""
    fault: str = ""
    counts: dict[str, int | None] = Field(default_factory=dict)
    errors: dict[str, str] = Field(default_factory=dict)
    renewed: tuple[str, ...] = ()
    nodes: dict[str, str] = Field(default_factory=dict)
    leaders: dict[str, int | None] = Field(default_factory=dict)

    @property
    def is_ready(self) -> bool:
        return self.readyz == "ok"

    @property
    def is_asked(self) -> bool:
        """Whether it has answered more than `/readyz`."""
        return self.is_ready and not self.unasked and not self.fault

    def with_renewals_of(self, earlier: ApiAnswers) -> ApiAnswers:
        """These answers with the renewals that an earlier look has seen: a look `without_watch` sees none."""
        return self.model_copy(update={"renewed": earlier.renewed})


# --- the question -------------------------------------------------------------------------------------------


def api_looks(plan: Plan) -> dict[str, Script]:
    """The look at each host with an API server: those that the plan itself waits for. None for a plan that restores
    nothing."""
    if plan.kind not in ("restore", "rollback"):
        return {}
    barriers = [plan.phase(name) for name in (PhaseName.START, PhaseName.API)]
    asked = [look for it in barriers if it and it.barrier for look in it.barrier.looks]
    return {
        look.host: _look(plan, look.host, look.call)
        for look in asked
        if isinstance(look.call, Script) and look.call.file == API_READY
    }


def _look(plan: Plan, host: str, ready: Script) -> Script:
    paths = plan.inventory.host(host).paths
    values: dict[str, str | tuple[str, ...]] = {
        "state": paths.state,
        "run": plan.run,
        "port": ready.values["port"],
        "addresses": " ".join(ready.values["addresses"]),
        "kubeconfig": paths.kubeconfig,
        "seconds": str(int(RENEWAL_S)),
        "resources": tuple(sorted(filter(None, map(served_as, expected_counts(plan))))),
    }
    return Script(file="observe/api.sh", values=values, timeout_s=SERVED_LOOK_S)


def without_watch(look: Script) -> Script:
    """The same look, except that it waits for no renewal."""
    return look.model_copy(update={"values": {**look.values, "seconds": "0"}})


def expected_counts(plan: Plan) -> dict[str, int]:
    """The snapshot's objects by resource, without what nobody can expect to stay the same."""
    counts = plan.cost.counts if plan.cost and plan.kind == "restore" else ()
    hidden = SELF_WRITTEN | NOT_SERVED
    return {row.resource: row.snapshot for row in counts if row.resource not in hidden and row.snapshot}


# --- the answers --------------------------------------------------------------------------------------------

FACTS = {"observe/api.sh": "controller_manager counts nodes readyz renewed scheduler unasked"}


def read_api(host: str, printed: str) -> ApiAnswers:
    """Parse one host's answers; unreadable parts are left out."""
    facts = parse_facts(printed)
    found = ApiAnswers(host=host, readyz=_failing(facts.get("readyz", "")), unasked=facts.get("unasked", "").strip())
    if not found.is_ready or found.unasked:
        return found
    body, _, status = facts.get("nodes", "").rstrip().rpartition("\n")
    nodes = _nodes(body)
    if status != "200" or nodes is None:
        return found.model_copy(update={"fault": f"no list of nodes (HTTP {status or '000'})"})
    leases = {"kube-controller-manager": facts.get("controller_manager"), "kube-scheduler": facts.get("scheduler")}
    leaders = {}
    for name, text in leases.items():
        try:
            leaders[name] = None if text is None else _revision(text)
        except LookupError:
            return found.model_copy(update={"fault": f"no answer about the lease of {name}"})
    return found.model_copy(
        update={
            "counts": dict(_counts(facts.get("counts", ""))),
            "errors": dict(_errors(facts.get("counts", ""))),
            "renewed": tuple(facts.get("renewed", "").split()),
            "nodes": nodes,
            "leaders": leaders,
        }
    )


def _failing(readyz: str) -> str:
    """`ok`, or the checks that fail: k8s.io/apiserver v0.34 pkg/server/healthz/healthz.go marks them with [-]."""
    failing = [line.removeprefix("[-]") for line in readyz.splitlines() if line.startswith("[-]")]
    return "; ".join(failing) or readyz.strip()


def _nodes(body: str) -> dict[str, str] | None:
    """Name and status of each Node, from a Table: pkg/printers/internalversion/printers.go, printNode."""
    with suppress(ValueError, KeyError, TypeError, IndexError, RecursionError):
        table = json.loads(body)
        columns = [column["name"] for column in table["columnDefinitions"]]
        name, status = columns.index("Name"), columns.index("Status")
        return {str(row["cells"][name]): str(row["cells"][status]) for row in table["rows"] or ()}
    return None


def _counts(text: str) -> Iterable[tuple[str, int | None]]:
    for line in text.splitlines():
        resource, status, number = (*line.split(" "), "", "")[:3]
        yield resource, to_int(number, None) if status == "200" else None


def _errors(text: str) -> Iterable[tuple[str, str]]:
    for line in text.splitlines():
        resource, status, _, message = (*line.split(" ", 3), "", "", "")[:4]
        if status not in ("200", "404"):  # only 404 means that no API serves it
            yield resource, printable(f"HTTP {status or '000'} {message}".strip()[:220])


def _revision(body: str) -> int | None:
    """Return the revision of the lease in an answer; None if there is no such lease. Raises LookupError."""
    lease = single_object(body)
    try:
        return None if lease is None else int(lease["metadata"]["resourceVersion"])
    except (ValueError, TypeError) as error:
        raise LookupError("its resourceVersion is not a number") from error


def single_object(body: str) -> dict[str, Any] | None:
    """Return the object in an API server's list of one, with its kind; None if the list is empty.

    The scripts in plans of earlier releases ask for the object itself, so that is accepted too. Raises LookupError for
    a refusal, and for anything that is not an object.
    """
    try:
        answer = json.loads(body)
        kind = answer["kind"]
        if kind == "Status":
            raise LookupError(printable(f"the API server says: {answer.get('message', '')}"[:200]))
        if not kind.endswith("List"):
            return dict(answer)
        return {**answer["items"][0], "kind": kind.removesuffix("List")} if answer["items"] else None
    except (ValueError, TypeError, AttributeError, RecursionError) as error:
        raise LookupError("the API server's answer is not an object") from error
