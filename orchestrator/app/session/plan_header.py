"""Assemble a plan from its phases and the fields that all plans share: time, inventory, host facts and scripts."""

from collections.abc import Mapping
from typing import TypedDict, Unpack

from orchestrator import __version__
from orchestrator.adapters.build import build_id
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.checks.encryption import record_keys
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.applications import Applications, Protection
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.losses import PlannedLoss
from orchestrator.core.model.new_master import NewMasterSettings
from orchestrator.core.model.parking import Parking
from orchestrator.core.model.placement import Placement
from orchestrator.core.model.plan import Estimate, Phase, Plan, PlanKind, StrategyName, ToolFile
from orchestrator.core.model.rebuild import Rebuild
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.core.model.settings import PlannedSettings
from orchestrator.core.plans.recheck import is_rechecked, with_recheck
from orchestrator.core.plans.summary import binding_facts
from orchestrator.core.scripts import scripts_used_by
from orchestrator.core.transfer.relay import Relay
from orchestrator.etcd.details import Bump
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.kubernetes.volumes import Volume


class OptionalPlanFields(TypedDict, total=False):
    """The fields that only some kinds of plan have. ``Plan`` documents their meaning."""

    undoes: str
    strategy: StrategyName
    token: str
    tool: ToolFile | None
    bump: Bump | None
    members: dict[str, str]
    relay: Relay | None
    snapshot: SnapshotFacts
    snapshot_path: str
    settings: PlannedSettings
    rebuild: Rebuild | None
    newcomer: NewMasterSettings
    replay: ReplayFacts | None
    inventory_path: str
    overrides: tuple[str, ...]
    findings: tuple[Finding, ...]
    losses: tuple[PlannedLoss, ...]
    placement: Placement | None
    parking: Parking | None
    volumes: tuple[Volume, ...]
    host_volumes: str
    identity_path: str
    copied_from: SnapshotFacts | None
    cost: Cost
    applications: Applications | None
    protection: Protection | None


def assemble_plan(
    cluster: Cluster,
    kind: PlanKind,
    run: str,
    facts_by_host: Mapping[str, HostFacts],
    phases: tuple[Phase, ...],
    estimate: Estimate,
    **details: Unpack[OptionalPlanFields],
) -> Plan:
    """Build the plan of the run with the id ``run``, including the text of every script that its phases use."""
    plan = Plan(
        kind=kind,
        run=run,
        made_at_utc=cluster.clock.now_utc(),
        tool_version=__version__,
        tool_build=build_id(),
        inventory=cluster.inventory,
        facts=binding_facts(cluster.inventory, facts_by_host),
        host_keys={name: cluster.fingerprint(name) for name in cluster.remotes},
        key_fingerprints=record_keys(facts_by_host),
        authorities=tuple(sorted(cluster.authorities)),
        estimate=estimate,
        files=scripts_used_by(phases, cluster.scripts),
        phases=phases,
        **details,
    )
    return with_recheck(plan, facts_by_host, cluster.scripts) if is_rechecked(plan) else plan


def no_outage_estimate(total_s: int, kept_bytes: int = 0) -> Estimate:
    """Return the estimate for a plan that uploads no snapshot and causes no outage.

    ``kept_bytes`` is the size of the old data that the plan leaves on the hosts.
    """
    return Estimate(upload_bytes=0, kept_bytes=kept_bytes, outage_s=0, total_s=total_s)
