"""The `check` command: run the preflight checks, and decide what the operator should do next."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.app.session import checking
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.checks.diagnosis import Diagnosis

if TYPE_CHECKING:
    from orchestrator.app.session.local_snapshot import ReadableSnapshot


async def diagnose_cluster(
    cluster: Cluster,
    snapshot: ReadableSnapshot | None,
    overrides: frozenset[str],
    take_over: str,
    identity: Path | None,
    *,
    compare_data: bool,
) -> tuple[checking.PreflightResult, Diagnosis]:
    """Check the cluster, and the snapshot if there is one. An unreachable master is a finding, not an error.

    ``take_over`` is the id of an unfinished run that a restore would replace, or is empty. With ``compare_data``, the
    members' data is compared even if the databases are large. ``identity`` is needed only as an option of the next
    command that the diagnosis suggests.
    """
    facts, metadata, nodes, plan_options = None, b"", None, []
    if snapshot:  # without a snapshot, `check` starts faster by not importing the planner
        from orchestrator.app.restore.cost import scan_snapshot
        from orchestrator.app.restore.planning import selection_options

        scan = scan_snapshot(cluster, snapshot.path, overrides)
        facts, metadata, nodes = scan.facts, snapshot.metadata, scan.nodes
        plan_options = selection_options(cluster.inventory, snapshot.address, sorted(overrides), take_over)
        plan_options += ["--identity", str(identity)] if identity else []
    method = checking.restore_method(checking.resolve_strategy(cluster, ""), None, take_over)
    preflight = await checking.run_preflight(
        cluster, facts, overrides, method, backup_metadata=metadata, nodes=nodes, all_must_answer=False
    )
    return await checking.examine_and_diagnose(cluster, preflight, plan_options, compare_data=compare_data)
