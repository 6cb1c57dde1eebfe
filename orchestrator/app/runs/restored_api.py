"""Read lists from the API servers of a restored cluster, and send them single requests."""

from collections.abc import Callable
from dataclasses import dataclass
from urllib.parse import urlencode

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.health.lists import ListError, ListPage, Object, OversizedPageError, read_page
from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse, api_request_script, read_response_batch
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Failure
from orchestrator.core.model.plan import Plan
from orchestrator.core.runs.lock_out import with_lock_out
from orchestrator.core.verification.api_queries import api_access, list_query

PAGE_SIZE = 250
_MAX_PAGES = 5000
_MAX_OBJECTS = 200_000
"""Kubernetes supports 150,000 pods. A faulty host could send pages without end."""


@dataclass(slots=True)
class RestoredApi:
    """A client that queries the first of ``hosts``. Reading raises ListError.

    Attributes:
        attempt: The attempt that sends the requests. They fail once it is locked out.
        now_s: That host's time at the latest response.
    """

    cluster: Cluster
    plan: Plan
    hosts: list[str]
    attempt: str = ""
    now_s: float = 0

    def use_next_host(self) -> None:
        self.hosts.append(self.hosts.pop(0))

    def page_query(self, host: str, page: str) -> Script:
        return list_query(self.plan, host, page)

    async def read_all[Item](self, path: str, read_item: Callable[[Object], Item], **query: str) -> list[Item]:
        items: list[Item] = []
        size = PAGE_SIZE
        for _ in range(_MAX_PAGES):
            try:
                page = await self.read_page(path, read_item, size, **query)
            except OversizedPageError:
                if size == 1:
                    raise
                size //= 2
                continue
            items += page.items
            if not page.next_token:
                return items
            if len(items) > _MAX_OBJECTS:
                break
            query["continue"] = page.next_token
        raise ListError("the list has too many pages or objects")

    async def read_page[Item](
        self, path: str, read_item: Callable[[Object], Item], size: int, **query: str
    ) -> ListPage[Item]:
        host = self.hosts[0]
        parameters = urlencode({**query, "limit": size}, errors="replace")
        output = await self.cluster.query(host, self.page_query(host, f"{path}?{parameters}"))
        if output.failure is Failure.TOO_LONG:
            raise OversizedPageError(output.detail)
        if output.exit_code != 0:
            raise ListError(output.detail or f"{host} cannot authenticate to its API server")
        page = read_page(output.stdout, read_item)
        self.now_s = page.at_s
        return page

    async def send(self, *requests: ApiRequest) -> ApiResponse:
        """Send the requests in one call, in their order, and return the last response."""
        host = self.hosts[0]
        script = api_request_script(api_access(self.plan, host), requests)
        output = await self.cluster.query(host, with_lock_out(script, self.plan, self.attempt, host))
        responses = read_response_batch(output.text, len(requests)).responses
        return responses[-1] if responses else ApiResponse(0)
