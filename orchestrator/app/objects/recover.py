"""The `recover` command: connect to an API server, plan a recovery, confirm it, and write the objects."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.objects.at_rest import Keys
from orchestrator.app.objects.encryption_keys import keys_through
from orchestrator.app.objects.live_api import Live
from orchestrator.app.objects.reading import open_intact_store
from orchestrator.app.objects.recovery_apply import carry_out, recovery_error
from orchestrator.app.objects.recovery_plan import plan_recovery
from orchestrator.app.objects.recovery_source import Source, Wanted
from orchestrator.app.session.local_snapshot import Located
from orchestrator.app.sources.access import with_snapshot
from orchestrator.core.objects.recovery import WRITTEN, Outcome, Recovery
from orchestrator.errors import OrchestratorError
from orchestrator.ports import ApiClient, Reporter

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster


@dataclass(frozen=True, slots=True)
class RecoverySession:
    """A snapshot, and the API server that receives its objects.

    Attributes:
        keys: The encryption keys, or the cluster from whose masters they are fetched when an object needs them.
    """

    api: ApiClient
    cluster_name: str
    snapshot: Located
    keys: Keys | Cluster
    reporter: Reporter

    async def recover(
        self, request: Wanted, confirm: Callable[[Recovery], Awaitable[None]] | None
    ) -> tuple[Recovery, Outcome | None]:
        """Plan the recovery, and write the objects unless ``confirm`` raises. Without ``confirm``, only plan."""
        store = open_intact_store(self.snapshot.path, self.reporter, allow_unhashed="unhashed" in request.overrides)
        live = Live(self.api, SystemClock(), self.reporter)
        recovery = await plan_recovery(live, Source(store, self._load_keys), request)
        if not (confirm and recovery.written):
            return recovery, None
        await confirm(recovery)
        return recovery, await carry_out(live, recovery)

    async def _load_keys(self) -> Keys:
        return self.keys if isinstance(self.keys, Keys) else await keys_through(self.keys, None)


@asynccontextmanager
async def session_on_master(
    snapshot: str, cluster_context: AbstractAsyncContextManager[Cluster], encryption_config: str | None
) -> AsyncIterator[RecoverySession]:
    """Connect to the cluster, and yield a session that reaches the API server through a master."""
    from orchestrator.app.objects.api_servers import find_api  # imports SSH, which `--kubeconfig` does not need

    async with with_snapshot(snapshot, cluster_context) as (cluster, source):
        keys = await keys_through(cluster, encryption_config) if encryption_config else cluster
        yield RecoverySession(await find_api(cluster), cluster.inventory.cluster, source, keys, cluster.reporter)


def export_error(recovery: Recovery) -> OrchestratorError | None:
    """Return the error, if any, for a recovery that is only printed as manifests.

    The exit code never suggests that objects were written.
    """
    unwritten = tuple(item for item in recovery.items if item.fate not in WRITTEN)
    return recovery_error(replace(recovery, items=unwritten, missing={}), Outcome({}), None)
