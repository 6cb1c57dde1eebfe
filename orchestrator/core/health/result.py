"""The health of the applications after a restore or a rollback."""

from orchestrator.core.model.applications import MovedDisk, ProtectiveWrite
from orchestrator.frozen import Frozen


class MissingWorkload(Frozen):
    """A Deployment, StatefulSet or DaemonSet with fewer ready pods than expected, or whose health is unconfirmed.

    Attributes:
        ready: The number of its pods that are confirmed to run and to be ready.
        reason: What is wrong with one of the other pods, for people.
        pod: The name of that pod, or null if it does not exist.
        is_failing: Whether it was ready in the restored data, and is known to fail now, instead of being slow.
    """

    kind: str
    namespace: str
    name: str
    ready: int
    expected: int
    reason: str
    pod: str | None = None
    is_failing: bool = False


class FailingWebhook(Frozen):
    """An admission webhook that cannot be called, so that the API servers reject the writes that it matches.

    Attributes:
        configuration: The object that declares it, as `RESOURCE/NAME`.
        resources: The resources in its rules.
        was_dead: Whether it had no backend in the snapshot, nor before the run. Then the run is not at fault.
        matches_built_in: Whether a rule has one of Kubernetes' own API groups, and not only custom resources.
    """

    name: str
    configuration: str
    resources: tuple[str, ...]
    reason: str
    was_dead: bool = False
    matches_built_in: bool = False


class ApplicationHealth(Frozen):
    """Whether the applications are ready.

    Attributes:
        back: The number of workloads that have all their expected pods ready.
        not_back: The workloads with too few ready pods.
        unconfirmed: The workloads whose health could not be confirmed.
        unchecked: What else could not be checked, and why.
        waited_s: How long the check took. It does not count as outage.
        reset_delays: The CloudNativePG Clusters whose `spec.failoverDelay` has its usual value again.
        disks: The moved disks that need a repair.
        dead_disk_nodes: The Nodes that have pods with a PVC, and whose kubelets do not renew their leases.
        later_writes: What the run has changed beyond the plan's steps, for people.
        later_protections: Its writes to the Jobs, CronJobs and PVs that changed after the plan.
        unprotected: What changed after the plan and could not be protected, in sentences.
        lacking_keys: What a missing encryption key has left unedited. Empty once a run has exited with 21 for it.
        released: The fenced databases and the suspended Jobs that the operator has since released or deleted.
        blind_nodes: The Nodes whose kubelets run, but miss every change until they are rebooted.
    """

    back: int = 0
    not_back: tuple[MissingWorkload, ...] = ()
    unconfirmed: tuple[MissingWorkload, ...] = ()
    failing_webhooks: tuple[FailingWebhook, ...] = ()
    unchecked: tuple[str, ...] = ()
    waited_s: float = 0
    reset_delays: tuple[str, ...] = ()
    disks: tuple[MovedDisk, ...] = ()
    dead_disk_nodes: tuple[str, ...] = ()
    later_writes: tuple[str, ...] = ()
    later_protections: tuple[ProtectiveWrite, ...] = ()
    unprotected: tuple[str, ...] = ()
    lacking_keys: tuple[str, ...] = ()
    released: tuple[str, ...] = ()
    blind_nodes: tuple[str, ...] = ()

    @property
    def total(self) -> int:
        return self.back + len(self.not_back) + len(self.unconfirmed)

    @property
    def newly_failing_webhooks(self) -> tuple[FailingWebhook, ...]:
        return tuple(webhook for webhook in self.failing_webhooks if not webhook.was_dead)

    @property
    def blocking_webhooks(self) -> tuple[FailingWebhook, ...]:
        """All but the leftovers of a removed operator, which block only its own resources."""
        return tuple(webhook for webhook in self.failing_webhooks if webhook.matches_built_in or not webhook.was_dead)

    @property
    def is_healthy(self) -> bool:
        has_stale_disk = any(moved.stale for moved in self.disks)
        return not any((self.not_back, self.unconfirmed, self.blocking_webhooks, self.unchecked, has_stale_disk))
