"""The defaults of the policies that depend on other settings. A missing policy means what `init` would write.

A default never counts as set by the operator, so a command that knows more about the cluster may replace it.
"""

from copy import replace

from orchestrator.core.inventory.declared import Policies, Restart, Volumes, WorkerPolicy
from orchestrator.frozen import Frozen

_WORKERS_FOR_BATCHES = 20
_WORKERS_PER_FAILURE = 50


def with_defaults[Policy: Frozen](policy: Policy, **defaults: object) -> Policy:
    """Return the policy with these values for the keys that the operator has not set."""
    declared = policy.model_fields_set
    values = dict(policy) | {key: value for key, value in defaults.items() if key not in declared}
    return type(policy).model_construct(set(declared), **values)


def default_restart(distribution: str) -> Restart:
    """Kublr's vendor requires a restart of every worker."""
    return Restart.SERVICES if distribution == "kublr" else Restart.IF_NEEDED


def default_batch(workers: int) -> int | str:
    """Return the batch for a restart through which the pods keep running."""
    return "10%" if workers >= _WORKERS_FOR_BATCHES else 1


def default_max_failures(workers: int) -> int:
    """Return the failures to tolerate in a restart through which the pods keep running."""
    return workers // _WORKERS_PER_FAILURE


def one_at_a_time(policy: WorkerPolicy) -> WorkerPolicy:
    """Return the policy with the defaults for a restart that stops pods."""
    return with_defaults(policy, batch=1, max_failures=0)


def complete_policies(policies: Policies, distribution: str) -> Policies:
    """Fill in the defaults that follow from the file alone. `core.plans.worker_policy` has those that need facts."""
    workers = with_defaults(policies.workers, restart=default_restart(distribution))
    # Pods must not write to a volume while it is restored.
    pods = with_defaults(policies.pods, stop_for_volumes=policies.volumes is not Volumes.NONE)
    return replace(policies, workers=workers, pods=pods)
