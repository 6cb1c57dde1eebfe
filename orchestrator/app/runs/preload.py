"""Load what a run needs at its end before it changes anything.

An upgrade may replace the package during the run, or the laptop may run out of file descriptors. The run must still end
with its result: a script would take a failed import for a failed restore, and roll it back.
"""

import os

from orchestrator.adapters.build import build_id
from orchestrator.adapters.runs.notification import preload_apprise
from orchestrator.app.runs.notify import NOTIFY_ENV_VAR
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.plan import Plan
lazy from orchestrator.adapters import certificates
lazy from orchestrator.app.runs import applications, remake, reports
lazy from orchestrator.app.session import encryption_keys


def preload(cluster: Cluster, plan: Plan) -> None:
    _: object = applications, remake, reports  # naming a lazy import loads it
    if plan.key_fingerprints:  # late writes are encrypted
        _ = encryption_keys
    if plan.authorities:  # a worker may respond only later
        _ = certificates
    if os.environ.get(NOTIFY_ENV_VAR):
        preload_apprise()
    build_id()
    for preload_caller in cluster.preloads:
        preload_caller(plan)
