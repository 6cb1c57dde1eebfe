"""The documents of clusters and runs, as types: `schema` derives their JSON Schemas from these. Pure."""

from __future__ import annotations

from typing import Annotated, Any, Literal

from pydantic import Field

from orchestrator.core.hosts.host_facts import Claim
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.document import Document
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.proof.evidence import Evidence
from orchestrator.core.proof.served import Served
from orchestrator.core.runs.down import Component
from orchestrator.core.runs.status import State
from orchestrator.frozen import Frozen, HashNumber

StillDown = Annotated[
    dict[str, tuple[Component, ...]], Field(description="What runs have stopped and not started again, by host.")
]


class Expected(Frozen):
    """What every restored member must show: from the snapshot file, and the ids from the cluster token."""

    revision: int
    hash_kv: HashNumber
    cluster_id: str
    member_ids: dict[str, str]


class PlanDocument(Document):
    """A plan. ``plan`` is the plan as `-o` saves it, ``sha256`` is its name; the other keys are a summary.

    ``cost`` is the plan's, but with changes per resource and namespace instead of per resource alone. ``names`` has the
    first names; with `--diff`, all.
    """

    kind: Literal["plan"] = "plan"
    sha256: str
    cluster: str
    run: str
    members: int
    workers_to_restart: int
    point_of_no_return: PhaseName | None
    old_data: dict[str, str]
    lost: tuple[str, ...]
    cost: Cost | None
    expected: Expected | None
    plan: Plan


class ResultDocument(Document):
    """The end of a run. ``outage_s`` is null if it is unknown when the services stopped; ``proof`` is empty if an
    earlier attempt proved the members. ``evidence`` is the content of a restored cluster, null for other runs. ``api``
    is what the API servers serve, null if the run asks none; without ``failures`` it is proven as far as it was
    asked. ``old_pods`` are the pods by host that watch with old revisions, if the run does not bump the revision.
    ``report`` is the path of its HTML page on this laptop. ``etcd_outage_s`` is the part of the outage without etcd,
    null if an earlier attempt stopped it."""

    kind: Literal["result"] = "result"
    cluster: str
    run: str
    plan_sha256: str
    outage_s: float | None
    etcd_outage_s: float | None = None
    paused_s: float
    dwell_s: float
    total_s: float
    members: dict[str, str]
    left_out: tuple[str, ...]
    expected: Expected | None
    proof: dict[str, str]
    evidence: Evidence | None
    api: Served | None
    old_pods: dict[str, tuple[str, ...]]
    failed_workers: tuple[str, ...]
    old_data: dict[str, str]
    hosts_file_kept: tuple[str, ...]
    report: str
    down: StillDown = Field(default_factory=dict)


class CheckDocument(Document):
    """The findings of a check. ``ok``: no finding blocks. ``hosts``: the hosts that were checked."""

    kind: Literal["check"] = "check"
    ok: bool
    hosts: tuple[str, ...]
    findings: tuple[Finding, ...]
    diagnosis: str = ""
    next: str = Field("", description="The least destructive command that follows from the diagnosis.")


class WayOn(Frozen):
    """A command that continues from here, and what it means."""

    command: str
    meaning: str


class PhaseStatus(Frozen):
    """The hosts of a phase by state, and the reason for each host where something has begun and is not done."""

    phase: PhaseName
    state: State
    stand: State = Field(description="Another name of `state`.")
    done: tuple[str, ...]
    running: tuple[str, ...]
    in_doubt: tuple[str, ...]
    left: tuple[str, ...]
    reasons: dict[str, str]


class StatusDocument(Document):
    """The status of a run. ``sentence`` sums it up; ``ways`` are the commands that go on, with their meaning.
    ``holders`` has only hosts with a claim; its ``silent_s`` is null if the holder has ended. ``undone_by`` is the run
    that has undone this one. ``silent`` are the hosts that do not answer. ``history`` is this laptop's journal."""

    kind: Literal["status"] = "status"
    cluster: str
    run: str
    plan_sha256: str
    is_open: bool
    sentence: str
    ways: tuple[WayOn, ...]
    undone_by: str
    silent: tuple[str, ...]
    holders: dict[str, Claim]
    phases: tuple[PhaseStatus, ...]
    history: tuple[dict[str, Any], ...]
    down: StillDown = Field(default_factory=dict)


class RunEntry(Frozen):
    """A run in a list. ``can`` are the commands that still undo it or delete what it kept."""

    run: str
    kind: PlanKind
    made_at_utc: str
    plan_sha256: str
    undoes: str
    outcome: str
    stopped_in: str
    undone_by: str
    finished_by: str
    can: tuple[str, ...]


class RunsDocument(Document):
    """The runs that the masters know, the newest first. ``silent`` are the hosts that do not answer."""

    kind: Literal["runs"] = "runs"
    cluster: str
    runs: tuple[RunEntry, ...]
    unreadable: dict[str, str] = Field(default_factory=dict, description="Why a run cannot be read, by its id.")
    silent: tuple[str, ...]
    down: StillDown = Field(default_factory=dict)


class InitDocument(Document):
    """The inventory that `init` has written: the address of each host by group, and why some cannot be reached.
    ``unknown`` are sentences about what etcd did not report. ``etcd`` is what starts it, if ``distribution`` does not
    say it. ``left_out`` names what the converted file has and the inventory lacks. ``volumes`` is the chosen policy."""

    kind: Literal["init"] = "init"
    path: str
    cluster: str
    distribution: str
    etcd: str = ""
    hosts: dict[str, dict[str, str]]
    silent: dict[str, str]
    unknown: tuple[str, ...]
    left_out: tuple[str, ...] = ()
    distribution_guessed: bool = False
    volumes: str = "none"


class ErrorDocument(Document):
    """The lines of a failure, and the exit code. ``next`` is the next command, ``details`` a file that says more; both
    may be empty."""

    kind: Literal["error"] = "error"
    error: str
    details: str
    next: str
    log: str = Field("", description="The path of the command's debug log.")
    exit_code: int
    down: StillDown = Field(default_factory=dict)
