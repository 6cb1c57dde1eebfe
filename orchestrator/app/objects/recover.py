"""The `recover` command: connect to an API server, plan a recovery, confirm it, and write the objects.

A recovery recreates selected objects from a snapshot through the API server. Unlike a restore, it stops nothing.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.objects.at_rest import EncryptionKeys
from orchestrator.app.objects.encryption_keys import resolve_keys
from orchestrator.app.objects.live_api import LiveApi
from orchestrator.app.objects.reading import open_intact_store
from orchestrator.app.objects.recovery_apply import apply_recovery, recovery_error
from orchestrator.app.objects.recovery_plan import plan_recovery
from orchestrator.app.objects.recovery_source import RecoveryRequest, RecoverySource
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.core.objects.recovery import WRITE_ACTIONS, RecoveryOutcome, RecoveryPlan
from orchestrator.errors import OrchestratorError
from orchestrator.ports import ApiClient, Reporter

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster


@dataclass(frozen=True, slots=True)
class RecoverySession:
    """A snapshot, and the API server that receives its objects.

    Attributes:
        keys: The encryption keys. If this is a cluster instead, the keys are fetched from its masters as soon as an
            encrypted object is read.
    """

    api: ApiClient
    cluster_name: str
    snapshot: ReadableSnapshot
    keys: EncryptionKeys | Cluster
    reporter: Reporter

    async def recover(
        self, request: RecoveryRequest, confirm: Callable[[RecoveryPlan], Awaitable[None]] | None
    ) -> tuple[RecoveryPlan, RecoveryOutcome | None]:
        """Plan the recovery, call ``confirm``, and write the objects unless ``confirm`` raises an error.

        If ``confirm`` is None or there is nothing to write, return the plan with None as the outcome.
        """
        store = open_intact_store(self.snapshot.path, self.reporter, allow_unhashed="unhashed" in request.overrides)
        live = LiveApi(self.api, SystemClock(), self.reporter)
        recovery = await plan_recovery(live, RecoverySource(store, self._load_keys), request)
        if not (confirm and recovery.items_to_write):
            return recovery, None
        await confirm(recovery)
        return recovery, await apply_recovery(live, recovery)

    async def _load_keys(self) -> EncryptionKeys:
        return self.keys if isinstance(self.keys, EncryptionKeys) else await resolve_keys(self.keys, None)


@asynccontextmanager
async def session_on_master(
    source_context: AbstractAsyncContextManager[tuple[Cluster, ReadableSnapshot]], encryption_config: str | None
) -> AsyncIterator[RecoverySession]:
    """Connect to the cluster, and yield a session that reaches the API server through a master."""
    from orchestrator.app.objects.api_servers import (
        find_ready_api_server,  # imports SSH, which `--kubeconfig` does not need
    )

    async with source_context as (cluster, source):
        keys = await resolve_keys(cluster, encryption_config) if encryption_config else cluster
        yield RecoverySession(
            await find_ready_api_server(cluster), cluster.inventory.cluster, source, keys, cluster.reporter
        )


def manifest_export_error(recovery: RecoveryPlan) -> OrchestratorError | None:
    """Return the error to raise after the objects were printed as manifests (`-o yaml`), or None if there is none.

    The error's exit code never suggests that objects were written to the cluster.
    """
    unwritten = tuple(item for item in recovery.items if item.action not in WRITE_ACTIONS)
    return recovery_error(replace(recovery, items=unwritten, missing_dependencies={}), RecoveryOutcome({}), None)
