"""Find a working API server on one of the inventory's hosts, and send requests to it over SSH."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from orchestrator.app.session import refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.app.session.sudo_log import warn_of_sudo_log
from orchestrator.core.hosts.api_calls import (
    CONNECTIONS,
    ApiAccess,
    ApiRequest,
    ApiResponse,
    ResponseBatch,
    api_request_script,
    batch_requests,
    read_response_batch,
)
from orchestrator.core.hosts.completion import admin_kubeconfigs
from orchestrator.core.hosts.network import api_addresses
from orchestrator.core.model.outcome import Failure
from orchestrator.core.text import group_reasons
from orchestrator.errors import UnreachableError, suggest_command

_MAY_DO_EVERYTHING = ApiRequest(
    "POST",
    "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
    {"spec": {"resourceAttributes": {"verb": "*", "group": "*", "resource": "*"}}},
)


@dataclass(frozen=True, slots=True)
class HostApiClient:
    """A client for the API server on one host. The host sends the requests itself, with its own credentials.

    Attributes:
        access: The port, addresses and kubeconfig with which the host reaches its own API server.
    """

    cluster: Cluster
    host: str
    access: ApiAccess

    async def send_requests(self, requests: Sequence[ApiRequest]) -> tuple[ApiResponse, ...]:
        """Send the requests and return the responses in order. Raises UnreachableError."""
        slots = asyncio.Semaphore(CONNECTIONS)

        async def send(batch: Sequence[ApiRequest]) -> ResponseBatch:
            async with slots:
                return await self.send_batch(batch)

        results = await asyncio.gather(*map(send, batch_requests(requests)))
        for result in results:
            if result.fault:
                raise UnreachableError(f"{self.host}: {result.fault}", suggest_command("check"))
        return tuple(response for result in results for response in result.responses)

    async def send_batch(self, requests: Sequence[ApiRequest]) -> ResponseBatch:
        """Send a batch of requests in one SSH call. If the call fails, the result has the reason instead of responses.

        If the output is too large, the two halves are sent one after the other.
        """
        if any("/secrets" in request.path for request in requests):
            await warn_of_sudo_log(self.cluster, self.host)
        output = await self.cluster.query(self.host, api_request_script(self.access, requests))
        if output.failure is Failure.TOO_LONG and (half := len(requests) // 2):
            first = await self.send_batch(requests[:half])
            second = first if first.fault else await self.send_batch(requests[half:])
            return second if second.fault else ResponseBatch((*first.responses, *second.responses))
        if output.exit_code != 0:
            return ResponseBatch(fault=output.reason)
        return read_response_batch(output.text, len(requests))


async def find_ready_api_server(session: Session) -> HostApiClient:
    """Return a client for the first host whose API server is ready, preferably with cluster-admin credentials.

    Raises LockedError if an unfinished run, such as a restore, has locked a host. Raises UnreachableError if no API
    server is ready.
    """
    cluster = await session.cluster(needs=())
    if cluster.connections.silent:
        with suppress(UnreachableError):
            return await _find_among_connected(session, cluster)
        await cluster.wait_for_silent()
    return await _find_among_connected(session, cluster)


async def _find_among_connected(session: Session, cluster: Cluster) -> HostApiClient:
    # The completed inventory may name the controller-manager's kubeconfig, which lacks write access.
    declared = {host.name: host for host in session.inventory.hosts_to_stop}
    observation = await cluster.observe(
        declared.keys() & cluster.remotes.keys(), all_must_answer=False, with_members=False
    )
    refusals.refuse_locked(observation)
    faults = group_reasons(observation.reasons)
    restricted: list[HostApiClient] = []
    for name, facts in observation.facts_by_host.items():
        if not facts.api.is_installed:
            continue
        host = declared[name]
        for kubeconfig in admin_kubeconfigs(host):
            client = HostApiClient(cluster, name, ApiAccess(facts.api.port, api_addresses(host, facts), kubeconfig))
            result = await client.send_batch((ApiRequest("GET", "/readyz"), _MAY_DO_EVERYTHING))
            is_first = kubeconfig == host.paths.kubeconfig
            if result.fault or not result.responses[0].is_success:
                if is_first:
                    reason = result.fault or f"its API server is not ready: {result.responses[0].message}"
                    faults.append(f"{name}: {reason}")
            elif _is_allowed(result.responses[1]):
                if not is_first:
                    session.warn(
                        f"{name}: using {kubeconfig}, because {host.paths.kubeconfig} does not grant full access"
                    )
                return client
            elif is_first:
                restricted.append(client)
    if restricted:
        return restricted[0]
    cluster.require_masters_connected()
    raise UnreachableError(
        f"no API server can be used: {'; '.join(faults) or 'no host has one'}", suggest_command("check")
    )


def _is_allowed(review: ApiResponse) -> bool:
    return review.is_success and bool((review.body.get("status") or {}).get("allowed"))
