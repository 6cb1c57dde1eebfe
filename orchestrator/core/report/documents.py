"""The JSON documents about clusters and runs. The `schema` command derives their JSON Schemas from these types."""

from typing import Literal

from pydantic import Field

from orchestrator.core.backups.first_jobs import JobResult
from orchestrator.core.health.result import ApplicationHealth
from orchestrator.core.model.applications import Effect
from orchestrator.core.model.component import StillDown
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.verification.api_check import ApiCheckResult
from orchestrator.core.verification.evidence import Evidence
from orchestrator.frozen import Document, Frozen, HashNumber


class ExpectedState(Frozen):
    """The values that every restored member must report.

    The revision and the HashKV are computed from the snapshot file. The ids are computed from the peer URLs and the
    cluster token. ``member_ids`` is keyed by member name.
    """

    revision: int
    hash_kv: HashNumber
    cluster_id: str
    member_ids: dict[str, str]


class PlanDocument(Document):
    """A plan and its summary.

    Attributes:
        sha256: The hash that identifies the plan.
        run: The id of the run that executes the plan.
        members: The number of etcd members that the plan restores.
        point_of_no_return: The first phase in which the run cannot be aborted, or null if there is no such phase.
        old_data: The path at which each master will keep its old etcd data, by host.
        lost: Sentences that describe what the run will lose.
        cost: The changes since the snapshot, which the restore reverts. There is a row for each resource and namespace,
            whereas ``plan.cost`` has one row per resource. The ``names`` lists contain the first few object names, or
            all names with `--diff`.
        expected: The values that the restored members must report, or null if the plan restores no snapshot.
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


class SuggestedCommand(Frozen):
    """A command that the operator can run next, and what it does."""

    command: str
    meaning: str


class ParkedPodEntry(Frozen):
    """A pod that is still parked: it stays Pending so that it does not run beside its replacement pod.

    Attributes:
        name: `NAMESPACE/NAME`.
        node: The Node on which it will start, or empty if its controller will recreate it.
        command: The shell line that releases it, without checking that its replacement pod has terminated.
    """

    name: str
    node: str
    reason: str
    command: str


class ResultDocument(Document):
    """The result of a run. A run has several attempts if it was resumed.

    Attributes:
        outage_s: The time from the first stopped service until the API servers are ready and the controllers run, or
            null if it is unknown when the services stopped.
        full_outage_s: The same, but until the controller-manager and the scheduler have leaders, or null if unknown.
        etcd_outage_s: The part of the outage during which etcd was down, or null if an earlier attempt stopped etcd.
        paused_s: The time spent waiting for the persistent volumes to be restored. It does not count as outage.
        dwell_s: The time spent in fixed waits, which confirm that stopped services stay down.
        total_s: The duration of the whole command, without the prompts before the run.
        members: The name of each master's etcd member, by host.
        left_out: The masters that the operator excluded from the run.
        late_masters: The masters that the run has skipped, and that `resume` still has to restore.
        expected: The values that the restored members had to report, or null if no snapshot was restored.
        proof: The cluster id, revisions and hashes which showed that the members have the right data. It is empty if an
            earlier attempt made this check.
        evidence: What the restored cluster contains, or null if the run is not a restore.
        api: The result of checking the API servers, or null if the run skips that. If it lists no ``failures``, every
            check that could be made has passed.
        old_pods: The pods that still watch with revisions from before the restore, by host. They are listed only if
            the run does not bump the revision.
        failed_workers: The workers that could not be restarted.
        unstopped_hosts: The hosts on which the newer pods could not be stopped in time.
        unreleased_hosts: The hosts on which kubelet could not be started, in case the run had held it.
        old_data: The path at which each master keeps its old etcd data, by host.
        hosts_file_kept: The masters whose hosts file still contains the lines that the run added.
        report: The path of the run's HTML report on this laptop.
        peer_settings: After the `join` of an empty machine, how its settings compare with another master's, in words.
        unready_pods: After `restart-workers`, why a worker's pods are not confirmed to be ready, by host.
        static_pods: After a rebuild, the hosts on which a static pod does not run, each with a description.
        healthy: Whether the applications meet `--require-healthy`, or null if they were not checked.
        applications: Which workloads are ready after a restore or a rollback, and which webhooks reject writes.
        to_check: The plan's effects to review after the run, such as a Job that it has interrupted.
        held_back: The commands that release what the run has held back.
        next_backup: The command that takes a backup, if the WAL archive needs one to begin its next window.
        install_schedule: The command that installs the backup schedule, if a joined or rebuilt master lacks it.
        jobs: After `backup schedule`, the jobs that it has run once.
    """

    kind: Literal["result"] = "result"
    cluster: str
    run: str
    plan_sha256: str
    outage_s: float | None
    full_outage_s: float | None = None
    etcd_outage_s: float | None = None
    paused_s: float
    dwell_s: float
    total_s: float
    members: dict[str, str]
    left_out: tuple[str, ...]
    late_masters: tuple[str, ...] = ()
    expected: ExpectedState | None
    proof: dict[str, str]
    evidence: Evidence | None
    api: ApiCheckResult | None
    old_pods: dict[str, tuple[str, ...]]
    unready_pods: dict[str, str]
    failed_workers: tuple[str, ...]
    unstopped_hosts: tuple[str, ...] = ()
    unreleased_hosts: tuple[str, ...] = ()
    parked_pods: tuple[ParkedPodEntry, ...] = ()
    old_data: dict[str, str]
    hosts_file_kept: tuple[str, ...]
    report: str
    peer_settings: str | None = None
    static_pods: dict[str, str] = Field(default_factory=dict)
    healthy: bool | None = None
    applications: ApplicationHealth | None = None
    to_check: tuple[Effect, ...] = ()
    held_back: tuple[SuggestedCommand, ...] = ()
    next_backup: str = ""
    install_schedule: str = ""
    jobs: tuple[JobResult, ...] = ()
    down: StillDown = Field(default_factory=dict)
