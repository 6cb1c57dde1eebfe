"""The parts of an empty machine's `join` that need the masters' settings, which are not in the plan."""

from __future__ import annotations

import hashlib
from dataclasses import replace

from orchestrator.adapters.push_source import BytesSource
from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.core.model.newcomer import Newcomer
from orchestrator.core.model.plan import Plan, Push
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.settings.peers import judge_newcomer
from orchestrator.distros.join.kubeadm_carry import carry_settings
from orchestrator.errors import HaltedError, UnprovenError, suggest_command
from orchestrator.ports import PushSource


class NewcomerRun(RunExtension):
    @property
    def newcomer(self) -> Newcomer:
        assert self.plan.newcomer is not None
        return self.plan.newcomer

    async def open_push(self, push: Push, session: Session) -> PushSource | None:
        if push.source_host:
            return None
        return await _open_carried_settings(self.cluster, self.plan, self.newcomer, push)

    async def prove(self, completed: CompletedRun) -> CompletedRun:
        return await _with_settings_proof(self.cluster, self.newcomer, completed)


async def _open_carried_settings(cluster: Cluster, plan: Plan, newcomer: Newcomer, push: Push) -> BytesSource:
    """Make the machine's settings from the sponsor's. Raises HaltedError unless they are the planned ones."""
    names = [name for name in plan.masters if name != newcomer.host]
    observation = await cluster.observe(names, with_members=False)
    files = carry_settings(newcomer, {name: observation.facts_by_host[name] for name in names}).files
    if hashlib.sha256(files).hexdigest() != push.sha256:
        text = f"the settings of {newcomer.sponsor} have changed since the plan: give this run up, and `join` again"
        raise HaltedError(text, suggest_command("unlock"))
    return BytesSource(files)


async def _with_settings_proof(cluster: Cluster, newcomer: Newcomer, completed: CompletedRun) -> CompletedRun:
    observation = await cluster.observe([newcomer.sponsor, newcomer.host], all_must_answer=False, afresh=True)
    is_proven, verdict = judge_newcomer(newcomer, observation.facts_by_host)
    if is_proven or completed.error:
        return replace(completed, peer_settings=verdict)
    error = UnprovenError(f"{newcomer.host} has joined, but its settings are {verdict}", suggest_command("check"))
    return replace(completed, peer_settings=verdict, error=error)
