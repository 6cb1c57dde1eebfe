"""What a restore does to the applications, and what it writes to prevent that. Plans store both."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import Self

from pydantic import Field

from orchestrator.core.model.job_work import JobRoles, RevertedWork, UnrepeatedRun
from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.core.model.leaders import Leader
from orchestrator.frozen import Frozen
from orchestrator.kubernetes.attachments import CsiDisk


class EffectKind(StrEnum):
    """What happens to an application. Effects on leaders come first, followed by the irreversible effects."""

    LEADER_CHANGED = "leader-changed"
    LEADER_UNKNOWN = "leader-unknown"
    LEADER_UNCHANGED = "leader-unchanged"
    REPLICATED_DATA = "replicated-data"
    DISK_DELETED = "disk-deleted"
    DISK_MOVED = "disk-moved"
    NAMESPACE_DELETED = "namespace-deleted"
    DELETION_RESUMES = "deletion-resumes"
    DISK_UNRESERVED = "disk-unreserved"
    RUNS_AGAIN = "runs-again"
    RUNS_TWICE = "runs-twice"
    CUT_OFF = "cut-off"
    FALSE_SUCCESS = "false-success"
    EMPTY_DISK = "empty-disk"
    DISK_ORPHANED = "disk-orphaned"
    OLDER_IMAGE = "older-image"
    DISK_MISSING = "disk-missing"
    OLDER_CONFIGURATION = "older-configuration"
    ADDRESS_UNALLOCATED = "address-unallocated"
    RESIZE_REVERTED = "resize-reverted"
    NODE_LEFT = "node-left"
    DNS_DOWN = "dns-down"
    SERVICE_DOWN = "service-down"
    ALL_REPLICAS_STOP = "all-replicas-stop"
    WEBHOOK_RETURNS = "webhook-returns"
    NODE_FORGOTTEN = "node-forgotten"
    NODE_RESTRICTIONS = "node-restrictions"
    REMOVED = "removed"
    NETWORK_RECORDS = "network-records"
    RETURNS = "returns"
    SOME_REPLICAS_STOP = "some-replicas-stop"


def describe_subject(subject: str) -> str:
    """Return an effect's subject for display. JSON and stored plans call a PV `volume` and a PVC `claim`."""
    kind, space, name = subject.partition(" ")
    return {"volume": "PV", "claim": "PVC"}.get(kind, kind) + space + name


class EffectReason(StrEnum):
    """Why an effect happens. The summary may let one effect stand for all that have its reason."""

    kind: EffectKind

    def __new__(cls, value: str, kind: EffectKind) -> Self:
        reason = str.__new__(cls, value)
        reason._value_ = value
        reason.kind = kind
        return reason

    REPLICATED_DATA = "replicated-data", EffectKind.REPLICATED_DATA
    PV_RECLAIMED = "pv-reclaimed", EffectKind.DISK_DELETED
    PV_NOT_RETAINED = "pv-not-retained", EffectKind.DISK_DELETED
    PV_NOT_PROTECTED = "pv-not-protected", EffectKind.DISK_DELETED
    ATTACHMENT_STALE = "attachment-stale", EffectKind.DISK_MOVED
    PV_TERMINATING = "pv-terminating", EffectKind.DISK_MOVED
    ATTACHED_UNREACHABLE = "attached-unreachable", EffectKind.DISK_MOVED
    DISK_SUSPECTED = "disk-suspected", EffectKind.DISK_MOVED
    NAMESPACE_TERMINATING = "namespace-terminating", EffectKind.NAMESPACE_DELETED
    NAMESPACE_REPLACED = "namespace-replaced", EffectKind.NAMESPACE_DELETED
    NAMESPACE_NEWER = "namespace-newer", EffectKind.NAMESPACE_DELETED
    DELETION_RESUMES = "deletion-resumes", EffectKind.DELETION_RESUMES
    PV_UNBOUND = "pv-unbound", EffectKind.DISK_UNRESERVED
    PV_AVAILABLE = "pv-available", EffectKind.DISK_UNRESERVED
    PV_HAS_OTHER_DATA = "pv-has-other-data", EffectKind.DISK_UNRESERVED
    DEADLINE_PASSED = "deadline-passed", EffectKind.RUNS_AGAIN
    SECRET_RENEWED = "secret-renewed", EffectKind.RUNS_AGAIN
    RUN_REPEATS = "run-repeats", EffectKind.RUNS_AGAIN
    SUSPENSION_OVERRULED = "suspension-overruled", EffectKind.RUNS_AGAIN
    CRON_JOB_RESUMED = "cron-job-resumed", EffectKind.RUNS_AGAIN
    REPLACEMENT_UNLISTED = "replacement-unlisted", EffectKind.RUNS_TWICE
    POD_VANISHED = "pod-vanished", EffectKind.RUNS_TWICE
    ALREADY_RUNS_TWICE = "already-runs-twice", EffectKind.RUNS_TWICE
    REPLACEMENT_UNREACHABLE = "replacement-unreachable", EffectKind.RUNS_TWICE
    RUN_INTERRUPTED = "run-interrupted", EffectKind.CUT_OFF
    RUN_DELETED = "run-deleted", EffectKind.CUT_OFF
    FALSE_SUCCESS = "false-success", EffectKind.FALSE_SUCCESS
    PVC_GETS_OLDER_PV = "pvc-gets-older-pv", EffectKind.EMPTY_DISK
    PVC_LOSES_PV = "pvc-loses-pv", EffectKind.EMPTY_DISK
    PVC_EMPTY_IF_RECREATED = "pvc-empty-if-recreated", EffectKind.EMPTY_DISK
    MOUNTED_PV_DROPPED = "mounted-pv-dropped", EffectKind.EMPTY_DISK
    DISK_ORPHANED = "disk-orphaned", EffectKind.DISK_ORPHANED
    OLDER_IMAGE = "older-image", EffectKind.OLDER_IMAGE
    DISK_MISSING = "disk-missing", EffectKind.DISK_MISSING
    OLDER_CONFIGURATION = "older-configuration", EffectKind.OLDER_CONFIGURATION
    ADDRESS_UNALLOCATED = "address-unallocated", EffectKind.ADDRESS_UNALLOCATED
    RESIZE_REVERTED = "resize-reverted", EffectKind.RESIZE_REVERTED
    NODE_LEFT = "node-left", EffectKind.NODE_LEFT
    NODE_EXCLUDED = "node-excluded", EffectKind.NODE_LEFT
    DNS_DOWN = "dns-down", EffectKind.DNS_DOWN
    SERVICE_DOWN = "service-down", EffectKind.SERVICE_DOWN
    ALL_PODS_REPLACED = "all-pods-replaced", EffectKind.ALL_REPLICAS_STOP
    STAYS_STOPPED = "stays-stopped", EffectKind.ALL_REPLICAS_STOP
    STAYS_PARKED = "stays-parked", EffectKind.ALL_REPLICAS_STOP
    WEBHOOK_RESTORED = "webhook-restored", EffectKind.WEBHOOK_RETURNS
    WEBHOOK_WITHOUT_PODS = "webhook-without-pods", EffectKind.WEBHOOK_RETURNS
    NODE_NEWER = "node-newer", EffectKind.NODE_FORGOTTEN
    NODE_STAYS_OUTSIDE = "node-stays-outside", EffectKind.NODE_FORGOTTEN
    NODE_REJOINED = "node-rejoined", EffectKind.NODE_FORGOTTEN
    OLD_POD_CIDR = "old-pod-cidr", EffectKind.NODE_FORGOTTEN
    NEW_POD_CIDR = "new-pod-cidr", EffectKind.NODE_FORGOTTEN
    RESTRICTION_LOST = "restriction-lost", EffectKind.NODE_RESTRICTIONS
    RESTRICTION_REGAINED = "restriction-regained", EffectKind.NODE_RESTRICTIONS
    RESTRICTION_KEPT = "restriction-kept", EffectKind.NODE_RESTRICTIONS
    OBJECT_REPLACED = "object-replaced", EffectKind.REMOVED
    SUSPENDED_AGAIN = "suspended-again", EffectKind.REMOVED
    OBJECT_DELETED = "object-deleted", EffectKind.REMOVED
    TOO_MANY_MISSED_RUNS = "too-many-missed-runs", EffectKind.REMOVED
    PV_DROPPED = "pv-dropped", EffectKind.REMOVED
    NETWORK_RECORDS = "network-records", EffectKind.NETWORK_RECORDS
    SCHEDULED_AGAIN = "scheduled-again", EffectKind.RETURNS
    RECREATED = "recreated", EffectKind.RETURNS
    SOME_PODS_STOP = "some-pods-stop", EffectKind.SOME_REPLICAS_STOP


class Effect(Frozen):
    """One thing that a restore does to an application.

    Attributes:
        subject: The object, such as `StatefulSet shop/db`.
        what: The description, which continues the sentence that ``subject`` begins.
        is_preventable: Whether it happens only because of `--no-protect`.
        pods: The pods that the operator must recreate.
        reason: What it has in common with similar effects. Null for leaders, and before format 20.
    """

    kind: EffectKind
    subject: str
    what: str
    is_preventable: bool = False
    pods: tuple[str, ...] = ()
    reason: str | None = None  # not a `EffectReason`: a stored plan may come from a release with other reasons

    @classmethod
    def of(cls, reason: EffectReason, subject: str, what: str) -> Self:
        return cls(kind=reason.kind, reason=reason.value, subject=subject, what=what)


class ReadyWorkload(Frozen):
    """A controller, such as a Deployment, and the number of its pods that were ready.

    Attributes:
        kind: `KIND.GROUP` if a custom resource has the name of a built-in kind.
        doubt: Why it may not work although its pods are ready, as the rest of a sentence.
    """

    kind: str
    namespace: str
    name: str
    replicas: int
    doubt: str | None = None


@dataclass(frozen=True, slots=True)
class ChangedService:
    """A Service whose pods are different in the restored data.

    Attributes:
        loses_all: Whether none of its endpoints survives.
        nodes: Where its restored pods must start.
        newer: The UIDs of the pods that run in their place.
    """

    name: str
    loses_all: bool
    may_be_serving: bool = True
    nodes: tuple[str, ...] = ()
    newer: frozenset[str] = frozenset()

    @property
    def is_dns(self) -> bool:
        return self.name in ("kube-system/kube-dns", "kube-system/coredns")


class MovedDisk(Frozen):
    """A CSI volume whose VolumeAttachments in the snapshot may be wrong.

    Attributes:
        claim: Its PVC, as `NAMESPACE/NAME`.
        is_shared: Whether several Nodes may attach it.
        recorded: The Nodes for which the restore writes a VolumeAttachment, or null if it cannot correct any.
        stale: The Nodes that keep a wrong VolumeAttachment.
        unrecorded: The Nodes that may have the disk without a VolumeAttachment, with the driver's ids, if known.
        is_suspected: Whether the plan could not read its VolumeAttachments. The run takes them from the API.
        waiting: In a result, the VolumeAttachments that wait for it.
        pods: In a result, the pods that use a wrong VolumeAttachment.
    """

    driver: str
    handle: str
    volume: str
    claim: str
    is_shared: bool = False
    recorded: tuple[str, ...] | None = None
    stale: tuple[str, ...] = ()
    unrecorded: dict[str, str] = Field(default_factory=dict)
    is_suspected: bool = False
    waiting: tuple[str, ...] = ()
    pods: tuple[str, ...] = ()

    @property
    def disk(self) -> CsiDisk:
        return CsiDisk(self.driver, self.handle)

    @property
    def subject(self) -> str:
        return f"claim {self.claim}" if self.claim else f"volume {self.volume or self.handle}"

    @property
    def is_open(self) -> bool:
        return bool(self.stale or self.unrecorded or self.is_suspected)

    @property
    def needs_only_detach(self) -> bool:
        return bool(self.unrecorded) and not self.stale


class DeadWebhook(Frozen):
    """A webhook without a backend, in the snapshot and before the run. ``configuration`` is `RESOURCE/NAME`."""

    configuration: str
    name: str


class SecretWriters(Frozen):
    """Those whose ServiceAccounts may write Secrets, as `NAMESPACE/NAME`. This decides where no objects are compared.

    Attributes:
        cron_jobs: These may have renewed a token.
        jobs: The unfinished Jobs. One that has completed since is suspended, unless a CronJob owns it.
    """

    cron_jobs: tuple[str, ...] = ()
    jobs: tuple[str, ...] = ()


class RestoredObjects(Frozen):
    """The state in which a run restores Jobs, CronJobs and PVs. Whatever differs from it has happened since.

    Attributes:
        jobs: The Jobs that will run, as `NAMESPACE/NAME`.
        suspended_jobs: The other unfinished Jobs.
        cron_jobs: For each CronJob that is not suspended, the Unix time up to which its runs count as done.
        retained_volumes: The PVs to which the run gives the reclaim policy `Retain`.
        free_volumes: The PVs that any PVC may bind.
        job_roles: Empty before format 19.
        reverted_work: By subject, such as `CronJob shop/night`. Null without live objects, and before format 19.
        has_old_job_controllers: Whether a Kubernetes before 1.22 serves the data. False before format 19.
    """

    jobs: tuple[str, ...] = ()
    suspended_jobs: tuple[str, ...] = ()
    cron_jobs: dict[str, int] = Field(default_factory=dict)
    secret_writers: SecretWriters = SecretWriters()
    retained_volumes: tuple[str, ...] = ()
    free_volumes: tuple[str, ...] = ()
    job_roles: JobRoles = JobRoles()
    reverted_work: dict[str, RevertedWork] | None = None
    has_old_job_controllers: bool = False

    @property
    def has_work(self) -> bool:
        """Whether a Job may run on the restored data."""
        return bool(self.jobs or self.suspended_jobs or self.cron_jobs)


class Applications(Frozen):
    """What a restore does to the applications.

    Attributes:
        effects: What happens, worst first. Effects that the plan prevents are omitted.
        unaffected: The number of workloads in the snapshot for which no effect was found.
        silent_nodes: The Nodes whose hosts were not queried for their pods, or did not respond.
        unknown: What could not be examined, in sentences.
        may_lack_workers: Whether workers may have joined since the snapshot, unseen by the plan.
        ready: The workloads that had ready pods in the snapshot.
        ready_before: The same for the live data, to which a rollback returns. None if it was not read.
        leaders: The applications that record their leader in etcd. Null if the plan did not look for them.
        unreachable_disk_nodes: The lost or unreachable Nodes that keep their VolumeAttachments.
        restored: The Jobs, CronJobs and PVs as the run restores them. Null before format 17, and in a plain rollback.
        dead_webhooks: Empty before format 19.
        lacking_keys: The Jobs, PVs and attachments that need an edit, for which an encryption key is missing. Empty
            before format 19.
    """

    effects: tuple[Effect, ...] = ()
    unaffected: int = 0
    silent_nodes: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()
    may_lack_workers: bool = False
    ready: tuple[ReadyWorkload, ...] = ()
    ready_before: tuple[ReadyWorkload, ...] | None = None
    leaders: tuple[Leader, ...] | None = None
    moved_disks: tuple[MovedDisk, ...] = ()
    unreachable_disk_nodes: tuple[str, ...] = ()
    restored: RestoredObjects | None = None
    dead_webhooks: tuple[DeadWebhook, ...] = ()
    lacking_keys: tuple[str, ...] = ()

    def after_rollback(self) -> Applications:
        """Return the effects of the rollback, which also restores the Jobs whose pods the restore terminated."""
        stopped = (EffectKind.CUT_OFF, EffectKind.FALSE_SUCCESS)
        subjects = dict.fromkeys(effect.subject for effect in self.effects if effect.kind in stopped)
        what = "may have been interrupted by the restore, and may then count as Complete without having finished"
        effects = [effect for effect in self.effects if effect.kind is EffectKind.REPLICATED_DATA]
        effects += [Effect.of(EffectReason.FALSE_SUCCESS, subject, what) for subject in subjects]
        return Applications(effects=tuple(effects), ready_before=self.ready_before, dead_webhooks=self.dead_webhooks)


class WriteKind(StrEnum):
    RETAIN_VOLUME = "retain-volume"
    RESERVE_VOLUME = "reserve-volume"
    SKIP_RUNS = "skip-runs"
    SUSPEND_JOB = "suspend-job"
    REMOVE_POD = "remove-pod"
    KEEP_NODE = "keep-node"
    PARK_POD = "park-pod"
    FINISH_JOB = "finish-job"
    KEEP_INDEXES = "keep-indexes"
    REMOVE_JOB = "remove-job"
    FORGET_RUN = "forget-run"
    SUSPEND_CRON_JOB = "suspend-cron-job"
    KEEP_ATTACHMENT = "keep-attachment"  # only plans before format 12 have it
    REMOVE_ATTACHMENT = "remove-attachment"
    MARK_ATTACHED = "mark-attached"
    MARK_DETACHED = "mark-detached"
    KEEP_LEADER = "keep-leader"
    DELAY_FAILOVER = "delay-failover"
    FENCE_DATABASE = "fence-database"
    MARK_UNREADY = "mark-unready"
    CORRECT_ADDRESS = "correct-address"
    RENEW_ATTACHMENT = "renew-attachment"
    CARRY_NODE = "carry-node"
    CARRY_CSI_NODE = "carry-csi-node"
    CARRY_POD = "carry-pod"
    VACATE_NODE = "vacate-node"
    LABEL_NODE = "label-node"
    YIELD_POD = "yield-pod"
    MOVE_ENDPOINTS = "move-endpoints"
    RECORD_RUN = "record-run"
    RESTART_DEADLINE = "restart-deadline"


class SuspensionCause(StrEnum):
    """What has happened to a Job since the snapshot, so that the run suspends it."""

    FAILED = "failed"
    DELETED = "deleted"
    PROGRESSED = "progressed"
    VOLUMES_REVERTED = "volumes-reverted"
    SECRETS_REVERTED = "secrets-reverted"
    SUSPENDED = "suspended"
    UNKNOWN = "unknown"


class ProtectiveWrite(Frozen):
    """One edit of the restored data. Objects may contain secrets, so this only describes how to derive the value.

    Attributes:
        name: The object, as `NAME` or `NAMESPACE/NAME`.
        argument: The PVC for which a PV is reserved, or which gets its older PV back; the time up to which a CronJob's
            runs count as done; the CronJob that a suspended Job blocks; the Node that has this Node's address range in
            the snapshot; a Job's status as JSON; the UID of the Job to remove from a CronJob's status; the PV of an
            attachment; a new attachment as JSON; or the volume to add to or remove from a Node's status.
        is_from_live: Whether the object comes from the live data instead of the snapshot.
        old_policy: The reclaim policy that a PV would have without this write.
        is_done: Whether the skipped run of a CronJob is known to have succeeded.
        outline: If set, ``argument`` is a JSON merge patch for this kind of object, or for this view of a kind.
        cause: Why a Job is suspended. Null for other writes, and before format 17.
        awaits_operator: Whether a Job stays suspended only because the run cannot tell if its work is done.
        run: What is known of the run that this write keeps from repeating. Null before format 19.
    """

    kind: WriteKind
    name: str
    argument: str = ""
    is_from_live: bool = False
    old_policy: str = ""
    is_done: bool = False
    outline: str = ""
    cause: SuspensionCause | None = None
    awaits_operator: bool = False
    run: UnrepeatedRun | None = None


class Protection(Frozen):
    """The writes that protect the applications in a copy of the snapshot. The plan's `snapshot` describes that copy.

    Attributes:
        base_sha256: The hash of the file without the writes.
        deferred: The writes of a saved plan that keep newer PVs. The run makes them before the controllers start.
        gaps: What could not be protected, in sentences.
        is_reduced: Whether `--no-protect` has dropped the edits of Jobs and CronJobs, and the fences.
        keys: By resource, the encryption keys that every restored API server has. Only these encrypt an edited object.
            Empty before format 19.
    """

    base_sha256: str
    writes: tuple[ProtectiveWrite, ...] = ()
    deferred: tuple[ProtectiveWrite, ...] = ()
    gaps: tuple[str, ...] = ()
    is_reduced: bool = False
    keys: dict[str, tuple[KeyFingerprint, ...]] = Field(default_factory=dict)


JOB_WRITES = (
    WriteKind.FINISH_JOB,
    WriteKind.KEEP_INDEXES,
    WriteKind.SUSPEND_JOB,
    WriteKind.REMOVE_JOB,
    WriteKind.REMOVE_POD,
    WriteKind.SKIP_RUNS,
    WriteKind.RECORD_RUN,
    WriteKind.RESTART_DEADLINE,
    WriteKind.SUSPEND_CRON_JOB,
    WriteKind.FORGET_RUN,
)
"""The protective writes that keep a Job or a CronJob from repeating its work."""


def needs_copy(protections: Iterable[ProtectiveWrite]) -> bool:
    """Return whether a rollback must edit a disk, a primary or a PV. A restarting primary alone keeps its record."""
    return any(write.kind not in (WriteKind.DELAY_FAILOVER, *JOB_WRITES) for write in protections)


def holds_back_jobs(protections: Iterable[ProtectiveWrite]) -> bool:
    return any(write.kind in JOB_WRITES for write in protections)
