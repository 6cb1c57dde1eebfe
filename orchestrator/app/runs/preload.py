"""Load what a run needs at its end before it changes anything.

An upgrade may replace the package during the run, or the laptop may run out of file descriptors. The run must still end
with its result: a script would take a failed import for a failed restore, and roll it back.
"""

import os
from contextlib import suppress
from importlib import import_module

from orchestrator.adapters.build import build_id
from orchestrator.app.runs.notify import NOTIFY_ENV_VAR
from orchestrator.core.model.plan import Plan

_MODULES = (
    "orchestrator.adapters.screen.result_tables",
    "orchestrator.app.runs.applications",
    "orchestrator.app.runs.outage",
    "orchestrator.app.runs.remake",
    "orchestrator.app.runs.reports",
)


def preload(plan: Plan) -> None:
    for name in _MODULES:
        import_module(name)
    if plan.key_fingerprints:  # late writes are encrypted
        import_module("orchestrator.app.session.encryption_keys")
    if plan.leaders:  # a failover aborts the run
        import_module("orchestrator.app.stored_runs.undo")
    if plan.authorities:  # a worker may respond only later
        import_module("orchestrator.adapters.certificates")
    build_id()
    if os.environ.get(NOTIFY_ENV_VAR):
        with suppress(ImportError):  # the notification reports the missing extra
            import_module("apprise")
