"""The parts of an empty machine's `join` that need the masters' settings, which are not in the plan."""

import hashlib
from dataclasses import replace
from typing import override

from orchestrator.adapters.push_source import BytesSource
from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.core.model.new_master import NewMasterSettings
from orchestrator.core.model.plan import Plan, Push
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.settings.peers import evaluate_new_master
from orchestrator.distros.join.kubeadm_carry import carry_settings
from orchestrator.errors import HaltedError, UnverifiedError, suggest_command
from orchestrator.ports import PushSource


class NewMasterRun(RunExtension):
    @property
    def new_master(self) -> NewMasterSettings:
        assert self.plan.newcomer is not None
        return self.plan.newcomer

    @override
    async def open_push(self, push: Push, session: Session) -> PushSource | None:
        if push.source_host:
            return None
        return await _open_carried_settings(self.cluster, self.plan, self.new_master, push)

    @override
    async def verify(self, completed: CompletedRun) -> CompletedRun:
        return await _with_settings_verification(self.cluster, self.new_master, completed)


async def _open_carried_settings(
    cluster: Cluster, plan: Plan, new_master: NewMasterSettings, push: Push
) -> BytesSource:
    """Derive the machine's settings from the sponsor's. Raises HaltedError if they differ from the plan."""
    names = [name for name in plan.masters if name != new_master.host]
    observation = await cluster.observe(names, with_members=False)
    files = carry_settings(new_master, {name: observation.facts_by_host[name] for name in names}).files
    if hashlib.sha256(files).hexdigest() != push.sha256:
        text = f"the settings of {new_master.sponsor} have changed since the plan: abandon this run, and `join` again"
        raise HaltedError(text, suggest_command("unlock"))
    return BytesSource(files)


async def _with_settings_verification(
    cluster: Cluster, new_master: NewMasterSettings, completed: CompletedRun
) -> CompletedRun:
    observation = await cluster.observe([new_master.sponsor, new_master.host], all_must_answer=False, afresh=True)
    is_verified, verdict = evaluate_new_master(new_master, observation.facts_by_host)
    if is_verified or completed.error:
        return replace(completed, peer_settings=verdict)
    error = UnverifiedError(f"{new_master.host} has joined, but its settings are {verdict}", suggest_command("check"))
    return replace(completed, peer_settings=verdict, error=error)
