"""What Jobs may write, which of that a restore reverts, and how a run has ended. Plans store these."""

from enum import StrEnum

from pydantic import Field

from orchestrator.frozen import Frozen


class WriteRule(Frozen):
    """A rule of a role that allows writes.

    Attributes:
        resources: Each as `GROUP/RESOURCE`. Only the group may be `*`.
        names: The objects to which it is limited, if it is.
    """

    resources: tuple[str, ...]
    verbs: tuple[str, ...]
    names: tuple[str, ...] = ()


class RoleGrant(Frozen):
    """A role that is bound to a Job's ServiceAccount. ``namespace`` is null for a ClusterRoleBinding."""

    role: str
    namespace: str | None = None


class JobRoles(Frozen):
    """What the CronJobs and the unfinished Jobs of a snapshot may write.

    Attributes:
        rules: By role: `NAMESPACE/NAME`, or the name of a ClusterRole.
        grants: By subject, such as `CronJob shop/night`.
    """

    rules: dict[str, tuple[WriteRule, ...]] = Field(default_factory=dict)
    grants: dict[str, tuple[RoleGrant, ...]] = Field(default_factory=dict)


class RevertedWork(Frozen):
    """The reverted objects that a Job could have written, for people. A long list ends with a count.

    Attributes:
        secrets: The Secrets that are new, have another value, or cannot be compared.
    """

    secrets: tuple[str, ...] = ()
    others: tuple[str, ...] = ()


class RunOutcome(StrEnum):
    """What has become of a run. It is `withdrawn` if someone has suspended or deleted it, or its CronJob."""

    NOT_STARTED = "not-started"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    INTERRUPTED = "interrupted"
    WITHDRAWN = "withdrawn"
    UNKNOWN = "unknown"


class UnrepeatedRun(Frozen):
    """A run since the snapshot that the restore does not repeat.

    Attributes:
        cron_job: Its CronJob, as `NAMESPACE/NAME`, if the restored data has one.
        due_utc: When it was due, if the snapshot lacks its Job.
        reverted: The reverted objects that it could have written, for people.
        loses_ttl: Whether the finished Job's TTL is removed, because only a copy of that Job can repeat its work.
    """

    outcome: RunOutcome
    cron_job: str | None = None
    due_utc: str | None = None
    reverted: tuple[str, ...] = ()
    loses_ttl: bool = False
