"""Finds an API server that answers, through the hosts of the inventory."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from orchestrator.app.session import refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.api_calls import Answers, ApiRequest, ApiResponse, Door, ask_script, calls, read_answers
from orchestrator.core.hosts.network import api_addresses
from orchestrator.core.model.outcome import Failure
from orchestrator.errors import UnreachableError, suggest_command


@dataclass(frozen=True, slots=True)
class HostApi:
    """The API server on a host, asked by the host itself with the login that it has."""

    cluster: Cluster
    host: str
    door: Door

    async def send_requests(self, requests: Sequence[ApiRequest]) -> tuple[ApiResponse, ...]:
        found: list[ApiResponse] = []
        for call in calls(requests):
            said = await self.call(call)
            if said.fault:
                raise UnreachableError(f"{self.host}: {said.fault}", suggest_command("check"))
            found += said.answers
        return tuple(found)

    async def call(self, requests: Sequence[ApiRequest]) -> Answers:
        """The answers to the requests of one call, or of two if the objects are too large for one."""
        output = await self.cluster.query(self.host, ask_script(self.door, requests))
        if output.failure is Failure.TOO_LONG and (half := len(requests) // 2):
            return Answers((*await self.send_requests(requests[:half]), *await self.send_requests(requests[half:])))
        if output.exit_code != 0:
            return Answers(fault=output.detail or output.stderr.decode("utf-8", "replace").strip())
        return read_answers(output.text, len(requests))


async def find_api(cluster: Cluster) -> HostApi:
    """The first host whose API server answers. Raises LockedError during a run, UnreachableError if none answers."""
    # The declared kubeconfig alone: one that is found on the host may lack the right to write.
    declared = {host.name: host for host in cluster.inventory.stopped}
    seen = await cluster.observe(declared.keys() & cluster.remotes.keys(), all_must_answer=False)
    refusals.refuse_claimed(seen)
    faults = [f"{name}: {why}" for name, why in seen.reasons.items()]
    for name, view in seen.views.items():
        if not view.api.is_installed:
            continue
        host = declared[name]
        found = HostApi(cluster, name, Door(view.api.port, api_addresses(host, view), host.paths.kubeconfig))
        said = await found.call((ApiRequest("GET", "/readyz"),))
        if not said.fault and said.answers[0].is_good:
            return found
        faults.append(f"{name}: {said.fault or f'its API server is not ready: {said.answers[0].message}'}")
    cluster.refuse_silent_masters()
    raise UnreachableError(f"no API server answers: {'; '.join(faults) or 'no host has one'}", suggest_command("check"))
