"""What Jobs may write, which of that a restore reverts, and how a run has ended. Plans store these."""

from enum import StrEnum

from pydantic import Field

from orchestrator.frozen import Frozen


class WriteRule(Frozen):
    """A rule of a role that allows writes.

    Attributes:
        resources: Each as `GROUP/RESOURCE`. Only the group may be `*`.
        names: The objects to which it is limited, if it is.
        is_implied: Whether it stands for a rule about all resources, which counts only for renewed Secrets.
    """

    resources: tuple[str, ...]
    verbs: tuple[str, ...]
    names: tuple[str, ...] = ()
    is_implied: bool = False


class RoleGrant(Frozen):
    """A role that is bound to a Job's ServiceAccount. ``namespace`` is null for a ClusterRoleBinding."""

    role: str
    namespace: str | None = None


class JobRoles(Frozen):
    """What the CronJobs and the unfinished Jobs of a snapshot may write.

    Attributes:
        rules: By role: `NAMESPACE/NAME`, or the name of a ClusterRole.
        grants: By subject, such as `CronJob shop/night`.
        narrow: The CronJobs whose roles write nothing but Secrets and ServiceAccounts. Empty before format 20.
    """

    rules: dict[str, tuple[WriteRule, ...]] = Field(default_factory=dict)
    grants: dict[str, tuple[RoleGrant, ...]] = Field(default_factory=dict)
    narrow: tuple[str, ...] = ()


class RevertedWork(Frozen):
    """The reverted objects that a Job could have written, for people.

    Attributes:
        secrets: The Secrets that are new, have another value, or cannot be compared.
        omitted: The number of further objects. Thousands of Jobs may share a role for thousands of objects.
    """

    secrets: tuple[str, ...] = ()
    others: tuple[str, ...] = ()
    omitted: int = 0

    @property
    def names(self) -> tuple[str, ...]:
        return (*self.secrets, *self.others)


ANY_SECRET = RevertedWork(secrets=("Secrets",))
"""The work of a Job whose role lets it write Secrets, if nothing shows which ones."""


class RunOutcome(StrEnum):
    """What has become of a run. The end of a `started` one is unknown, and an `unknown` one may never have begun."""

    NOT_STARTED = "not-started"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    INTERRUPTED = "interrupted"
    STARTED = "started"
    WITHDRAWN = "withdrawn"  # only plans of format 19 have it
    UNKNOWN = "unknown"


class Withdrawal(StrEnum):
    """How someone has stopped a run since the snapshot. It may have caused the restore."""

    CRON_JOB_DELETED = "cron-job-deleted"
    CRON_JOB_SUSPENDED = "cron-job-suspended"
    JOB_DELETED = "job-deleted"
    JOB_SUSPENDED = "job-suspended"


class UnrepeatedRun(Frozen):
    """A run since the snapshot that the restore does not repeat.

    Attributes:
        cron_job: Its CronJob, as `NAMESPACE/NAME`, if the restored data has one.
        due_utc: When it was due, if the snapshot lacks its Job, and the schedule and its time zone show that.
        reverted: The reverted objects that it could have written, for people.
        omitted: The number of further such objects. 0 before format 20.
        loses_ttl: Whether the finished Job's TTL is removed, because only a copy of that Job can repeat its work.
        withdrawal: Null before format 20.
        lost_namespace: Whether its whole namespace was deleted. False before format 20.
        wait_s: The time until its CronJob's next run. Null if none is known to come, and before format 20.
    """

    outcome: RunOutcome
    cron_job: str | None = None
    due_utc: str | None = None
    reverted: tuple[str, ...] = ()
    omitted: int = 0
    loses_ttl: bool = False
    withdrawal: Withdrawal | None = None
    lost_namespace: bool = False
    wait_s: int | None = None
