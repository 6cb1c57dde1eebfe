"""Check that what the operator has confirmed is still true. `core.checks.stale_plan` has the rules.

The query runs beside the phases that prepare the run, and is repeated only while its response is too old. So it
adds no time to a short run, and one round trip to a long one.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.checks.stale_plan import (
    describe_other_data,
    describe_other_runs,
    find_returned_quorum,
    is_fresh,
    may_have_regained_quorum,
)
from orchestrator.core.hosts.current_data import CurrentData, parse_current_data
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.finding import Severity, apply_overrides
from orchestrator.core.model.outcome import ActionResult
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.recheck import recheck_queries
from orchestrator.core.plans.safeguard import safeguard_phase
from orchestrator.core.plans.withdrawal import can_withdraw, withdrawal_actions
from orchestrator.core.runs.choices import absent_hosts, restore_choices
from orchestrator.core.runs.progress import suggest_resume
from orchestrator.core.runs.unresumable import explain_fallback, fallback_command
from orchestrator.core.text import format_duration, group_reasons, join_names, one_per_line, with_advice
from orchestrator.core.timeouts import MAX_QUERY_SKEW_S
from orchestrator.core.times import to_unix_time
from orchestrator.errors import HaltedError, NextStep, NotConfirmedError, Task, suggest_command

_MAX_TRIES = 4


class StalePlanError(NotConfirmedError):
    """Something has made the plan dangerous. The run has stopped nothing, and still has its locks."""

    is_lasting = False


@dataclass(frozen=True, slots=True)
class _Reading:
    """What the hosts have reported.

    Attributes:
        failures: The reason for each host that did not respond.
        members: The masters' full facts, if a quorum may have returned.
    """

    began_s: float
    current: Mapping[str, CurrentData]
    failures: Mapping[str, str]
    members: Mapping[str, HostFacts]


@dataclass(slots=True)
class RunRecheck:
    """The ``ports.Recheck`` of one attempt. ``overrides`` are those of the plan and of the command."""

    cluster: Cluster
    plan: Plan
    attempt: str
    overrides: frozenset[str]
    _reading: asyncio.Task[_Reading] | None = field(default=None, init=False)
    _durations_s: list[float] = field(default_factory=list, init=False)
    _has_accepted_quorum: bool = field(default=False, init=False)

    async def begin(self) -> None:
        self._reading = asyncio.ensure_future(self._read())
        # After a prompt, nobody should wait for an upload only to learn that the plan was stale before it.
        has_waited = self.cluster.clock.time() - to_unix_time(self.plan.made_at_utc) > MAX_QUERY_SKEW_S
        if has_waited and self.plan.estimate.upload_bytes:
            self._evaluate(await self._reading)

    async def finish(self) -> None:
        reading = await self._reading if self._reading else None
        for number in range(_MAX_TRIES):
            if number:
                self.cluster.reporter.note("the responses to the last check are too old: checking again")
            if reading is None or not self._is_fresh(reading):
                reading = await self._read()
            if reading.failures:
                raise self._halt(group_reasons(reading.failures))
            if serving := self._evaluate(reading):
                await self._accept_quorum(serving)
            if self._is_fresh(reading):
                return
        slowest = format_duration(max(self._durations_s))
        raise self._halt([f"the masters' responses were too old {_MAX_TRIES} times; they took up to {slowest}"])

    def cancel(self) -> None:
        if self._reading:
            self._reading.cancel()

    def _is_fresh(self, reading: _Reading) -> bool:
        earlier_s = self._durations_s[:-1]  # the last one is this reading's own
        return is_fresh(self.cluster.clock.steady_time() - reading.began_s, earlier_s)

    def _halt(self, reasons: list[str]) -> HaltedError:
        text = one_per_line("cannot check that the plan is still safe", reasons)
        return HaltedError(with_advice(text, "nothing was stopped"), suggest_resume(self.plan.run))

    async def _read(self) -> _Reading:
        cluster = self.cluster
        began_s = cluster.clock.steady_time()
        current, failures = await self._query_current_data()
        members: Mapping[str, HostFacts] = {}
        if not failures and not self._has_accepted_quorum and may_have_regained_quorum(self.plan, current):
            observation = await cluster.observe(self.plan.masters, all_must_answer=False, afresh=True)
            failures = observation.reasons
            members = {} if failures else observation.facts_by_host
        self._durations_s.append(cluster.clock.steady_time() - began_s)
        return _Reading(began_s, current, failures, members)

    async def _query_current_data(self) -> tuple[dict[str, CurrentData], dict[str, str]]:
        """Return the data of the hosts that respond, and the reason for each of the others."""
        cluster = self.cluster
        queries = recheck_queries(self.plan)
        if not queries:
            observation = await cluster.observe(self.plan.masters, all_must_answer=False, afresh=True)
            observed = {host: CurrentData.of(facts) for host, facts in observation.facts_by_host.items()}
            return observed, observation.reasons
        calls = (cluster.connections.query(query.host, self.plan.command(query.call)) for query in queries)
        current = {}
        failures = {}
        for query, output in zip(queries, await asyncio.gather(*calls), strict=True):
            if output.exit_code == 0:
                current[query.host] = parse_current_data(parse_facts(output.text))
            else:
                failures[query.host] = output.reason
        return current, failures

    def _evaluate(self, reading: _Reading) -> Mapping[str, HostFacts]:
        """Raise StalePlanError, or return the members of a quorum that has returned and that the operator accepts."""
        plan = self.plan
        if runs := describe_other_runs(plan, reading.current):
            raise StalePlanError(f"since the plan was made, {'; '.join(runs)}", suggest_command("check"))
        serving = self._evaluate_quorum(reading.members) if reading.members else {}
        if changes := list(describe_other_data(plan, reading.current)):
            raise StalePlanError(f"since the plan was made, {'; '.join(changes)}", _plan_again(plan))
        return serving

    def _evaluate_quorum(self, members: Mapping[str, HostFacts]) -> Mapping[str, HostFacts]:
        membership = Membership(self.plan.inventory, members)
        finding = find_returned_quorum(membership)
        if finding is None or apply_overrides(finding, self.overrides).severity is not Severity.BLOCK:
            return membership.serving
        when = "etcd has recovered" if finding.name == Check.QUORUM_HEALTHY else "etcd may have recovered"
        message = f"{when} since the plan was made: {finding.what}; to restore anyway: --override {finding.name}"
        raise StalePlanError(message, suggest_command("check"))

    async def _accept_quorum(self, serving: Mapping[str, HostFacts]) -> None:
        self._has_accepted_quorum = True
        note = self.cluster.reporter.note
        note("warning: etcd has a quorum again; the restore deletes its newer writes, and does not protect them")
        masters = []
        for name, facts in serving.items():
            assert facts.member.config is not None
            masters.append(Master(self.plan.inventory.host(name), self.plan.run, facts, facts.member.config))
        phase = safeguard_phase(masters, self.cluster.distro)
        if not phase.steps:
            note(f"warning: {phase.note}")
            return
        # The quorum may be lost again at any moment, and that must not halt the restore.
        take = phase.steps[0]
        assert isinstance(take.act, Script)
        note(f"taking a safety snapshot on {take.host}")
        remote = self.cluster.remotes[take.host]
        outcome = await remote.run_action(take.name, self.attempt, self.cluster.command(take.act))
        if outcome.result is not ActionResult.DONE:
            note(f"warning: no safety snapshot: {take.host}: {outcome.last_line}")


def _plan_again(plan: Plan) -> NextStep:
    if plan.kind is PlanKind.RESTORE:
        return suggest_command("restore", **restore_choices(plan))
    return suggest_command("check")


async def end_stale_run(cluster: Cluster, plan: Plan, attempt: str, error: StalePlanError, *, has_locked: bool) -> None:
    """Withdraw the run if this attempt ``has_locked`` the masters, and complete the error with what is left to do."""
    if not (has_locked and can_withdraw(plan)):
        _advise_locked_run(plan, error)
        return
    hosts = [host for host in plan.inventory.hosts_to_stop if host.name in cluster.remotes]
    calls = []
    for host in hosts:
        actions = [(name, cluster.command(script)) for name, script in withdrawal_actions(plan, host)]
        calls.append(cluster.remotes[host.name].run_actions(attempt, actions))
    outcomes = await asyncio.gather(*calls)
    locked = [host.name for host, each in zip(hosts, outcomes, strict=True) if each[-1].result is not ActionResult.DONE]
    if locked:
        error.next_step = suggest_command("unlock", plan.run)
        error.message += f"\n  nothing was stopped, but run {plan.run} could not unlock {join_names(locked)}"
    else:
        error.message += "\n  nothing was changed"


def _advise_locked_run(plan: Plan, error: StalePlanError) -> None:
    """Suggest the command that only frees the locks. One that replaces the data is never the next step."""
    error.message += "\n  this run has stopped nothing, and keeps its locks"
    if cancel := _cancel_command(plan, is_down=bool(error.down)):
        error.next_step = cancel
        error.message += f": {explain_fallback(cancel)}"
        return
    fallback = fallback_command(plan, PhaseName.CLAIM)
    error.tasks = (
        Task(f"Only if the current data may be lost, {explain_fallback(fallback)}:", fallback),
        Task("First see what the cluster has now:"),
    )
    error.next_step = suggest_command("check")


def _cancel_command(plan: Plan, *, is_down: bool) -> NextStep | None:
    """Return None if `abort` and `unlock` would refuse. ``is_down``: an earlier run has left services stopped."""
    is_take_over = plan.kind is PlanKind.RESTORE and bool(plan.undoes)
    if plan.is_edited_rollback or (is_take_over and is_down):
        return None
    return suggest_command("abort" if plan.kind.can_roll_back else "unlock", plan.run, without=absent_hosts(plan))
