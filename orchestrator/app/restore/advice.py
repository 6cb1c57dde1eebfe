"""What the operator could do instead of a restore. The plan's steps and checks do not depend on it."""

import asyncio
from collections.abc import Coroutine
from copy import replace
from dataclasses import dataclass
from typing import Self

from orchestrator.app.replay.hint import describe_at_end, list_own_wals
from orchestrator.app.restore.checks import CheckedRestore
from orchestrator.app.runs.history import build_run_state, list_run_ids, query_run_facts
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.session import Session
from orchestrator.core import timeouts
from orchestrator.core.checks.outage import needs_diagnosis, no_diagnosis_finding
from orchestrator.core.hosts.history import doubt_about_history, revisions_since_restore
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, unchecked, warn
from orchestrator.core.model.losses import LossReason, PlannedLoss
from orchestrator.core.model.plan import Plan
from orchestrator.core.runs.timeline import event_time
from orchestrator.core.settings.upgrade import Versions, has_upgrade_begun
from orchestrator.core.text import join_names, pluralize
lazy from orchestrator.app.diagnosis.gather import diagnose_for_plan, first_observations
lazy from orchestrator.app.replay.copies import find_copy_beside
lazy from orchestrator.app.replay.copy_offer import offer_copy
lazy from orchestrator.app.replay.wal import WalAccess
lazy from orchestrator.core.diagnosis.findings import unused_copies, verdict_findings, warn_of_unused
lazy from orchestrator.core.replay.copies import describe_offer

_CAUSE = "the cause of the outage"
_SAVING = "what `--at end` would save"


@dataclass(frozen=True, slots=True)
class Advice:
    findings: tuple[Finding, ...] = ()
    wal_hint: str = ""
    unused_copies: tuple[str, ...] = ()


async def with_advice(plan: Plan, checked: CheckedRestore, cluster: Cluster) -> Plan:
    outage, wals, further_loss = await asyncio.gather(
        _advise_on_outage(checked, cluster),
        _advise_on_wals(checked, cluster),
        optional(_describe_writes_since_restore(plan, checked, cluster), timeouts.ADVICE_S),
    )
    findings = (*plan.findings, *outage.findings, *wals.findings)
    losses = list(plan.losses)
    if isinstance(further_loss, str):  # otherwise the plan already says that the amount is unknown
        losses.insert(1, PlannedLoss(reason=LossReason.EARLIER_RUN, what=further_loss))  # it quantifies the first
    if checked.source.salvage_losses and outage.unused_copies:  # a salvage measures its loss within one history
        what = f"any write that only {join_names(outage.unused_copies)} has"
        losses.insert(0, PlannedLoss(reason=LossReason.NOT_SALVAGED, what=what))
    return replace(plan, findings=findings, wal_hint=wals.wal_hint, losses=tuple(losses))


class AdviceMeanwhile:
    """Prints the advice as it comes, during a confirmed run that never waits for it.

    The diagnosis ends before anything stops, because it would then blame the run itself. Without a quorum, the WALs
    are read only after the outage, which that work would prolong. The run keeps them.
    """

    def __init__(self, checked: CheckedRestore, cluster: Cluster, session: Session) -> None:
        self._checked = checked
        self._cluster = cluster
        self._session = session
        self._tasks: dict[str, asyncio.Task[Advice]] = {}

    def __enter__(self) -> Self:
        self._start(_CAUSE, _advise_on_outage(self._checked, self._cluster))
        if self._checked.has_quorum:
            self._start(_SAVING, _advise_on_wals(self._checked, self._cluster))
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type is None:
            self.give_up()
        for task in self._tasks.values():
            task.cancel()

    def give_up(self) -> None:
        for subject, task in self._tasks.items():
            if not task.cancelling() and task.cancel():
                self._cluster.reporter.note(f"not checked: {subject}: the restore does not wait for it")

    def start_postponed(self) -> None:
        if _SAVING not in self._tasks:
            self._start(_SAVING, _advise_on_wals(self._checked, self._cluster))

    def _start(self, subject: str, work: Coroutine[None, None, Advice]) -> None:
        self._tasks[subject] = asyncio.create_task(work)
        self._tasks[subject].add_done_callback(self._show)

    def _show(self, task: asyncio.Task[Advice]) -> None:
        if not task.cancelled():
            _print_advice(task.result(), self._session)


def _print_advice(advice: Advice, session: Session) -> None:
    for finding in advice.findings:
        if finding.severity is not Severity.INFO:
            session.warn(f"{finding.what} ({finding.remedy})" if finding.remedy else finding.what)
    if advice.wal_hint:
        session.reporter.note(advice.wal_hint)


async def _advise_on_outage(checked: CheckedRestore, cluster: Cluster) -> Advice:
    if checked.prepared.needs_diagnosis and not needs_diagnosis(checked.preflight.findings):
        return Advice()
    advice = await optional(_diagnose(checked, cluster), timeouts.ADVICE_S)
    if isinstance(advice, Unavailable):
        return Advice((no_diagnosis_finding(advice.reason),))
    return advice


async def _diagnose(checked: CheckedRestore, cluster: Cluster) -> Advice:
    preflight = checked.preflight
    source = checked.source
    seeks_cause = checked.prepared.needs_diagnosis
    first = first_observations(cluster, preflight.observation, source.address, checked.scan.versions(source.metadata))
    observations = replace(first, snapshot_facts=checked.scan.facts)
    diagnosis = await diagnose_for_plan(cluster, observations, preflight.findings, seeks_cause=seeks_cause)
    unused = tuple(unused_copies(diagnosis.state, source.salvaged_from))
    is_quorum_lost = any(finding.name == Check.QUORUM_LOST for finding in preflight.findings)
    causes = verdict_findings(diagnosis, knows_lost_quorum=is_quorum_lost) if seeks_cause else ()
    return Advice((*warn_of_unused(unused), *causes), unused_copies=unused)


async def _advise_on_wals(checked: CheckedRestore, cluster: Cluster) -> Advice:
    source = checked.source
    # With --with-settings the operator undoes an upgrade, which `--at end` would repeat.
    if source.replay or source.salvage_losses or checked.settings.are_restored:
        return Advice()
    advice = await optional(_describe_savable_writes(checked, cluster), timeouts.ADVICE_S)
    if isinstance(advice, Unavailable):
        what = f"{_SAVING}: {advice.reason}"
        return Advice((unchecked(Check.DIAGNOSIS, "", what, "plan with --at end to see it"),))
    return advice


async def _describe_savable_writes(checked: CheckedRestore, cluster: Cluster) -> Advice:
    masters = checked.masters
    wals = await list_own_wals(cluster, masters, checked.scan.facts)
    versions = checked.scan.versions(checked.source.metadata)
    wal_images = [*wal.images for wal in wals]
    if has_upgrade_begun(versions, checked.preflight.observation.facts_by_host.values(), wal_images):
        return Advice()
    # A member without a quorum may lag behind the WALs, so its revision would understate what they save.
    live_revision = max((facts.member.revision for facts in masters.values() if facts.member.has_quorum), default=0)
    if hint := await describe_at_end(checked.source, checked.scan.facts, wals, live_revision, cluster):
        return Advice(wal_hint=hint)
    return await _advise_on_copy(checked, versions, cluster)


async def _advise_on_copy(checked: CheckedRestore, versions: Versions, cluster: Cluster) -> Advice:
    """Offer the WAL beside the backup, which is all that is left of lost masters."""
    session = Session.on(cluster)
    async with session.cleanup:
        copy = await find_copy_beside(checked.source, session)
        if copy is None:
            return Advice()
        wal = WalAccess((), cluster.reporter, identity=checked.prepared.request.snapshot.identity).with_copy(copy)
        hosts = checked.preflight.observation.facts_by_host.values()
        offer = await offer_copy(checked.source, versions, hosts, wal, timeouts.ADVICE_S / 2)
    if offer is None or offer.at is None:
        return Advice()
    if offer.advised_at != "end":  # a hint makes `--at end` the next step, which a gap would refuse
        what = f"{describe_offer(offer)}, but {offer.caveat}" if offer.caveat else describe_offer(offer)
        return Advice((warn(Check.DIAGNOSIS, "", what, f"to replay them all the same, add --at {offer.at}"),))
    return Advice(wal_hint=f"with `--at end`, {describe_offer(offer)}; an earlier time stops before a mistake")


async def _describe_writes_since_restore(plan: Plan, checked: CheckedRestore, cluster: Cluster) -> str | None:
    """Count the lost revisions from an earlier restore's record, because the two histories cannot be compared."""
    snapshot = checked.scan.facts
    masters = checked.masters.values()
    if checked.source.salvage_losses or not doubt_about_history(snapshot, masters, plan.cost):
        return None
    for run in await list_run_ids(cluster):
        state = build_run_state(run, await query_run_facts(cluster, run, cluster.inventory.masters), cluster)
        if not state.plan_hashes:
            continue
        earlier = await state.read_likely_plan(cluster)
        if not earlier.kind.replaces_data:
            continue
        times_s = list(filter(None, map(event_time, state.events)))
        if earlier.restored is None or state.undone_by or not times_s:
            return None
        count = revisions_since_restore(snapshot, masters, earlier.restored.revision, min(times_s), max(times_s))
        return f"at least the {pluralize(count, 'revision')} since the restore {run}" if count else None
    return None
