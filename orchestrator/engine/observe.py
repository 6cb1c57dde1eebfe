"""Observes all hosts before planning: runs the looks and reads the views. Changes nothing on any host."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from orchestrator.core.checks.hosts import REFUSED_REMEDY, SILENT_REMEDY
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.newborn import doubts, without_newborn
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.outcome import Failure, Output
from orchestrator.core.text import one_per_line, with_advice
from orchestrator.core.timeouts import LOOK_S, SLOW_REMEDY
from orchestrator.errors import (
    LoginError,
    NextStep,
    OrchestratorError,
    UnreachableError,
    suggest_command,
    suggest_retry,
)
from orchestrator.ports import Connections, WallClock

STOPPED = (Role.MASTER, Role.API)
"""The roles of hosts that a restore stops. All of these hosts must answer."""


_LONGER = 5
"""By which factor the suggested time limit exceeds the one that a slow host has missed."""
_REFUSED = (Failure.LOGIN, Failure.SUDO)


@dataclass(frozen=True, slots=True)
class Seen:
    """The views of the hosts that answered. ``silent`` are the others, with what they gave instead."""

    views: dict[str, HostFacts] = field(default_factory=dict)
    silent: dict[str, Output] = field(default_factory=dict)

    @property
    def reasons(self) -> dict[str, str]:
        """Why each of the silent hosts did not answer."""
        return {name: why_silent(output) for name, output in self.silent.items()}

    @property
    def slow(self) -> tuple[str, ...]:
        """The silent hosts that are reachable, and took too long."""
        return tuple(name for name, output in self.silent.items() if output.failure is Failure.TIMEOUT)

    def refuse_silent(self, inventory: Inventory) -> None:
        """Raises UnreachableError or LoginError if a host that a restore stops did not answer."""
        refuse_silent({name: output for name, output in self.silent.items() if inventory.host(name).role in STOPPED})


async def observe(
    inventory: Inventory,
    opened: Connections,
    distro: Distro,
    scripts: Mapping[str, str],
    clock: WallClock,
    only: Collection[str] | None = None,
) -> Seen:
    """Probe every host at once, or ``only`` these hosts."""
    names = opened.hosts if only is None else opened.hosts.intersection(only)
    hosts = [host for host in inventory.hosts if host.name in names and host.role is not Role.SKIPPED]
    answers = await asyncio.gather(*(_look_at(host, opened, distro, scripts, clock) for host in hosts))
    views: dict[str, HostFacts] = {}
    silent: dict[str, Output] = {}
    for host, answer in zip(hosts, answers, strict=True):
        if isinstance(answer, HostFacts):
            views[host.name] = answer
        else:
            silent[host.name] = answer
    return Seen(await _without_newborn(views, opened, scripts), silent)


async def _without_newborn(
    views: dict[str, HostFacts], opened: Connections, scripts: Mapping[str, str]
) -> dict[str, HostFacts]:
    """Ask the masters about members that may have begun a cluster of their own: nearly always there is none."""
    asked = list(doubts(views))
    answers = await asyncio.gather(
        *(opened.look(doubt.other, doubt.look.command(scripts[doubt.look.file])) for doubt in asked)
    )
    newborn = {doubt.host for doubt, output in zip(asked, answers, strict=True) if output.text.strip() == "no"}
    return without_newborn(views, newborn)


def refuse_silent(failures: Mapping[str, Output], remedy: str | None = None, following: NextStep | None = None) -> None:
    """Raises UnreachableError or LoginError for the hosts that do not answer, with all their names.

    Without a ``remedy`` it is the one for what has failed. What a host key needs stands in its own text.
    """
    if not failures:
        return
    texts = [_named(name, why_silent(output)) for name, output in failures.items()]
    text = texts[0] if len(texts) == 1 else one_per_line(f"cannot examine {len(texts)} hosts", texts)
    refused = [output for output in failures.values() if output.failure in _REFUSED]
    error: type[OrchestratorError] = LoginError if len(refused) == len(failures) else UnreachableError
    if all(output.failure is Failure.TIMEOUT for output in failures.values()):
        limit_s = max(LOOK_S, *(output.limit_s for output in failures.values()))
        raise error(with_advice(text, SLOW_REMEDY), suggest_retry("--host-timeout", f"{_LONGER * limit_s:.0f}"))
    if remedy is None:
        silent = any(output.failure not in (*_REFUSED, Failure.HOST_KEY) for output in failures.values())
        remedy = SILENT_REMEDY if silent else REFUSED_REMEDY if refused else ""
    raise error(with_advice(text, remedy) if remedy else text, following or suggest_command("check"))


def why_silent(output: Output) -> str:
    """Why a host did not answer, in words."""
    return output.detail or str(output.failure)


def _named(host: str, detail: str) -> str:
    return detail if detail.startswith(host) else f"{host}: {detail}"


async def _look_at(
    host: Host, opened: Connections, distro: Distro, scripts: Mapping[str, str], clock: WallClock
) -> HostFacts | Output:
    if host.name in opened.failures:
        return opened.failures[host.name]
    remote = opened.remotes[host.name]
    before = clock.time()
    script = distro.look_at_host(host)
    output = await remote.query(script.command(scripts[script.file]))
    facts = parse_facts(output.text)
    if output.exit_code != 0 or not facts:
        return _without_answer(output)
    view = distro.read_host(host, facts, _offset(facts, before, clock.time()))
    volume = distro.look_at_volume(host, view) if host.role is not Role.WORKER else None
    if volume is None:
        return view
    output = await remote.query(volume.command(scripts[volume.file]))
    if output.exit_code != 0:
        return _without_answer(output)
    return distro.read_volume(view, parse_facts(output.text))


FACTS = {"lib/host_facts.sh": "clock_first clock_last"}


def _offset(facts: dict[str, str], before: float, after: float) -> float:
    """Seconds that the host's clock is ahead, at least: it was read twice between our two readings."""
    try:
        most = float(facts["clock_first"]) - before
        least = float(facts["clock_last"]) - after
    except (KeyError, ValueError):
        return math.nan
    return max(least, 0.0) + min(most, 0.0)


def _without_answer(output: Output) -> Output:
    if output.failure:
        return output
    said = output.stderr.decode("utf-8", "replace").strip() or f"exit {output.exit_code}"
    return Output(None, failure=Failure.UNREACHABLE, detail=f"cannot examine the host: {said}")
