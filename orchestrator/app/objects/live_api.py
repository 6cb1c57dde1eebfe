"""Questions to a live API server that take more than one request."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse
from orchestrator.core.objects.dependencies import WEBHOOKS, webhook_fault
from orchestrator.core.objects.owners import Owner, ask_owner, ask_resources, live_uid
from orchestrator.core.objects.recovery import Item, Values
from orchestrator.core.objects.requests import failed_webhook, refusal
from orchestrator.core.objects.served_versions import definition_v1, group_of, in_served_version
from orchestrator.core.text import pluralize
from orchestrator.errors import RefusedError, suggest_retry
from orchestrator.ports import ApiClient, Clock, Reporter

Json = Any

_BATCH, _PAGE = 200, 200
_PROGRESS_S = 2.0


@dataclass(slots=True)
class Live:
    """The cluster that objects are recovered into."""

    api: ApiClient
    clock: Clock
    reporter: Reporter
    _webhooks: dict[str, list[Json]] = field(default_factory=dict)
    _reported_s: float | None = None

    async def ask(self, requests: Sequence[ApiRequest], verb: str = "") -> list[ApiResponse]:
        """Send requests whose order does not matter. With a ``verb``, report the progress of long work."""
        answers: list[ApiResponse] = []
        for start in range(0, len(requests), _BATCH):
            answers += await self.api.send_requests(requests[start : start + _BATCH])
            if verb:
                self.progress(len(answers), len(requests), verb)
        return answers

    def progress(self, done: int, total: int, verb: str) -> None:
        """Report, but at most every two seconds."""
        now_s = self.clock.monotonic()
        if self._reported_s is None:
            self._reported_s = now_s
        elif now_s - self._reported_s >= _PROGRESS_S:
            self._reported_s = now_s
            self.reporter.note(f"{done:,} of {pluralize(total, 'object')} {verb}")

    async def list_all(self, path: str) -> list[Json]:
        """List a collection, as far as the login may."""
        items, token = list[Json](), ""
        while True:
            (answer,) = await self.ask([ApiRequest("GET", f"{path}?limit={_PAGE}&continue={quote(token, safe='')}")])
            items += answer.body.get("items") or ()
            token = str((answer.body.get("metadata") or {}).get("continue") or "")
            if not (answer.is_good and token):
                return items

    async def in_served_versions(self, values: Values) -> Values:
        """Return the same objects, each in a version that the API server serves."""
        values = {key: definition_v1(it) for key, it in values.items()}
        known = await self._groups({group_of(it) for it in values.values()})
        return {key: in_served_version(it, known.get(group_of(it))) for key, it in values.items()}

    async def _groups(self, groups: set[str]) -> dict[str, ApiResponse]:
        names = sorted(groups - {""})
        answers = await self.ask([ApiRequest("GET", f"/apis/{quote(name)}") for name in names])
        return dict(zip(names, answers, strict=True))

    async def owner_uids(self, owners: Sequence[Owner]) -> dict[tuple[str, str], str]:
        """Return the UID of each owner that exists, by namespace and old UID. Raises RefusedError if that is
        unknown."""
        groups = await self._groups({it.api_version.rpartition("/")[0] for it in owners})
        served = [it._replace(api_version=_served(it.api_version, groups)) for it in owners]
        versions = sorted({it.api_version for it in served})
        resources = dict(zip(versions, await self.ask([ask_resources(it) for it in versions]), strict=True))
        asked = {it: request for it in served if (request := ask_owner(it, resources[it.api_version]))}
        answers = dict(zip(asked, await self.ask(list(asked.values()), "compared"), strict=True))
        for owner in served:
            require_answer(f"the owner {owner.kind} {owner.name}", answers.get(owner, resources[owner.api_version]))
        return {(it.namespace, it.uid): uid for it, answer in answers.items() if (uid := live_uid(answer))}

    async def refusal(self, item: Item, answer: ApiResponse) -> str:
        """Say why the API server refuses an item, with the configuration of a webhook that does not answer."""
        webhook = failed_webhook(answer)
        if not webhook:
            return refusal(item, answer)
        if not self._webhooks:
            self._webhooks = {it: await self.list_all(f"/apis/admissionregistration.k8s.io/v1/{it}") for it in WEBHOOKS}
        return f"{webhook_fault(webhook, self._webhooks)}: {answer.message.rpartition(': ')[2]}"


def require_answer(what: str, answer: ApiResponse) -> None:
    """Raise RefusedError if the API server failed to say whether an object exists.

    A login that may not read the object (403) does not block: it can still recover its own namespace.
    """
    if answer.status in (0, 401, 429) or answer.status >= 500:
        raise RefusedError(f"cannot ask for {what}: {answer.message}", suggest_retry())


def _served(api_version: str, groups: Mapping[str, ApiResponse]) -> str:
    named = {"apiVersion": api_version}
    return str(in_served_version(named, groups.get(group_of(named)))["apiVersion"])
