"""Requests to an API server, and its answers, which are data whatever they say. Pure.

Both may contain Secrets: their texts never show a body.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.model.call import Script
from orchestrator.core.text import to_int
from orchestrator.core.timeouts import ANSWER_S

JSON, MERGE_PATCH, APPLY_PATCH = "application/json", "application/merge-patch+json", "application/apply-patch+yaml"
"""Media types of a body. YAML includes JSON."""
_REQUESTS, _BODY_BYTES = 15, 1 << 20
"""The most that one call of a host's script passes on."""


@dataclass(frozen=True, slots=True)
class ApiRequest:
    """One request; ``path`` is quoted. It may be repeated: whoever sends it must know an answer to the second one."""

    method: str
    path: str
    body: Any = field(default=None, repr=False)
    media: str = JSON

    @property
    def text(self) -> str:
        """The body, as one line of ASCII."""
        return "" if self.body is None else json.dumps(self.body, separators=(",", ":"))


@dataclass(frozen=True, slots=True)
class ApiResponse:
    """What the API server said. ``status`` is HTTP's, 0 without an answer; ``body`` is empty if it is no object."""

    status: int
    body: dict[str, Any] = field(default_factory=dict, repr=False)

    @property
    def is_good(self) -> bool:
        return 200 <= self.status < 300

    @property
    def message(self) -> str:
        """Why it refuses, in the API server's words."""
        if not self.status:
            return "no answer"
        said = self.body.get("message")
        return said if isinstance(said, str) and said else f"HTTP {self.status}"


def read_answer(status: int, body: str) -> ApiResponse:
    """Read one answer."""
    with suppress(ValueError, RecursionError):
        found = json.loads(body)
        if isinstance(found, dict):
            return ApiResponse(status, found)
    return ApiResponse(status)


# --- through a host with an API server: templates/host/recover/ask.sh --------------------------------------------

FACTS = {"recover/ask.sh": "answers readyz unasked"}


@dataclass(frozen=True, slots=True)
class Door:
    """How a host reaches its own API server."""

    port: int
    addresses: tuple[str, ...]
    kubeconfig: str


@dataclass(frozen=True, slots=True)
class Answers:
    """A host's answers; ``fault`` says why there are none."""

    answers: tuple[ApiResponse, ...] = ()
    fault: str = ""


def calls(requests: Sequence[ApiRequest]) -> Iterator[Sequence[ApiRequest]]:
    """Split requests into as many as one call of the script passes on."""
    call: list[ApiRequest] = []
    for request in requests:
        if len(call) == _REQUESTS or (call and sum(len(it.text) for it in (*call, request)) > _BODY_BYTES):
            yield call
            call = []
        call.append(request)
    if call:
        yield call


def ask_script(door: Door, requests: Sequence[ApiRequest]) -> Script:
    """The script that passes these requests on."""
    values: dict[str, str | tuple[str, ...]] = {
        "memory": "/run",
        "port": str(door.port),
        "addresses": " ".join(door.addresses),
        "kubeconfig": door.kubeconfig,
        "seconds": str(int(ANSWER_S)),
        "requests": "".join(f"{it.method} {it.media} {it.path}\n{it.text}\n" for it in requests),
    }
    return Script(file="recover/ask.sh", values=values, timeout_s=ANSWER_S * (len(requests) + 1))


def read_answers(printed: str, expected: int) -> Answers:
    """Parse what the script printed."""
    facts = parse_facts(printed)
    if not facts.get("readyz", "").strip():
        return Answers(fault="its API server does not answer")
    if unasked := facts.get("unasked", "").strip():
        return Answers(fault=unasked)
    found = tuple(_lines(facts.get("answers", "").split("\n")))
    return Answers(found) if len(found) == expected else Answers(fault="its answer is incomplete")


def _lines(lines: Iterable[str]) -> Iterator[ApiResponse]:
    for line in filter(None, lines):
        yield read_answer(to_int(line[-3:]), line[:-3])
