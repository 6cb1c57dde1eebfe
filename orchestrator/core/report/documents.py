"""The JSON documents about clusters and runs. The `schema` command derives their JSON Schemas from these types."""

from __future__ import annotations

from typing import Annotated, Any, Literal

from pydantic import Field

from orchestrator.core.hosts.host_facts import Claim
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.document import Document
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.proof.api_check import ApiCheckResult
from orchestrator.core.proof.evidence import Evidence
from orchestrator.core.runs.down import Component
from orchestrator.core.runs.status import ProgressState
from orchestrator.frozen import Frozen, HashNumber

StillDown = Annotated[
    dict[str, tuple[Component, ...]], Field(description="The components that a run has left stopped, by host.")
]


class ExpectedState(Frozen):
    """The values that every restored member must report.

    The revision and the HashKV are computed from the snapshot file, and the ids from the cluster token.
    """

    revision: int
    hash_kv: HashNumber
    cluster_id: str
    member_ids: dict[str, str]


class PlanDocument(Document):
    """A plan together with a summary of it.

    Attributes:
        sha256: The hash that identifies the plan.
        cost: The plan's data loss, broken down by resource and namespace instead of by resource alone. Its ``names``
            lists contain the first few object names, or all of them with `--diff`.
        plan: The whole plan, as `-o` saves it.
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
    expected: ExpectedState | None
    plan: Plan


class ResultDocument(Document):
    """The result of a run.

    Attributes:
        outage_s: The length of the outage, or null if it is unknown when the services stopped.
        etcd_outage_s: The part of the outage during which etcd was down, or null if an earlier attempt stopped etcd.
        proof: The values that proved the members. It is empty if an earlier attempt proved them.
        evidence: What the restored cluster contains, or null if the run is not a restore.
        api: The result of checking the API servers, or null if the run checks none. If it lists no ``failures``, every
            check that could be made has passed.
        old_pods: The pods that still watch with revisions from before the restore, by host. They are listed only if
            the run does not bump the revision.
        report: The path of the run's HTML report on this laptop.
    """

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
    expected: ExpectedState | None
    proof: dict[str, str]
    evidence: Evidence | None
    api: ApiCheckResult | None
    old_pods: dict[str, tuple[str, ...]]
    failed_workers: tuple[str, ...]
    old_data: dict[str, str]
    hosts_file_kept: tuple[str, ...]
    report: str
    down: StillDown = Field(default_factory=dict)


class CheckDocument(Document):
    """The findings of a check. ``ok`` is true if no finding blocks, and ``hosts`` lists the hosts that were checked."""

    kind: Literal["check"] = "check"
    ok: bool
    hosts: tuple[str, ...]
    findings: tuple[Finding, ...]
    diagnosis: str = ""
    next: str = Field("", description="The least destructive command that follows from the diagnosis.")


class SuggestedCommand(Frozen):
    """A command that the operator can run next, and what it does."""

    command: str
    meaning: str


class PhaseStatus(Frozen):
    """The hosts of a phase, grouped by state. ``reasons`` explains each host whose work has started but is not done."""

    phase: PhaseName
    state: ProgressState
    stand: ProgressState = Field(description="Another name of `state`.")
    done: tuple[str, ...]
    running: tuple[str, ...]
    in_doubt: tuple[str, ...]
    left: tuple[str, ...]
    reasons: dict[str, str]


class StatusDocument(Document):
    """The status of a run.

    Attributes:
        is_open: Whether the run still has work to do.
        sentence: A summary in one sentence.
        ways: The commands that the operator can run next, each with an explanation.
        undone_by: The run that has undone this one, if any.
        silent: The unreachable hosts.
        holders: The claim on each host that has one. A claim's ``silent_s`` is null if its holder has exited.
        history: The events in this laptop's journal.
    """

    kind: Literal["status"] = "status"
    cluster: str
    run: str
    plan_sha256: str
    is_open: bool
    sentence: str
    ways: tuple[SuggestedCommand, ...]
    undone_by: str
    silent: tuple[str, ...]
    holders: dict[str, Claim]
    phases: tuple[PhaseStatus, ...]
    history: tuple[dict[str, Any], ...]
    down: StillDown = Field(default_factory=dict)


class RunEntry(Frozen):
    """One entry in a list of runs. ``can`` lists the commands that can still undo the run or delete its old data."""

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
    """The runs that are recorded on the masters, newest first. ``silent`` lists the unreachable hosts."""

    kind: Literal["runs"] = "runs"
    cluster: str
    runs: tuple[RunEntry, ...]
    unreadable: dict[str, str] = Field(default_factory=dict, description="Why a run cannot be read, by its id.")
    silent: tuple[str, ...]
    down: StillDown = Field(default_factory=dict)


class InitDocument(Document):
    """A summary of the inventory that `init` has written.

    Attributes:
        etcd: What starts etcd, if ``distribution`` does not imply it.
        hosts: The address of each host, by group.
        silent: The unreachable hosts, each with the reason.
        unknown: Sentences that describe what etcd did not report.
        left_out: What the converted file contains that the inventory does not.
        volumes: The policy that was chosen for persistent volumes.
    """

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
    """A failure and its exit code.

    Attributes:
        details: A file with more information. It may be empty.
        next: The command to run next. It may be empty.
    """

    kind: Literal["error"] = "error"
    error: str
    details: str
    next: str
    log: str = Field("", description="The path of the command's debug log.")
    exit_code: int
    down: StillDown = Field(default_factory=dict)
