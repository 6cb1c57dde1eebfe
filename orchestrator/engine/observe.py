"""Query the hosts for the facts that planning needs, and read their small files. This changes nothing on any host."""

import asyncio
import math
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass, field, replace

from orchestrator.core.checks.hosts import LOGIN_REFUSED_REMEDY, UNREACHABLE_REMEDY
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.member_paths import member_paths_from_peers
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.hosts.new_cluster import mark_new_clusters, suspect_new_clusters
from orchestrator.core.inventory.inventory import UNCONTACTED_ROLES, Host, Inventory, Role
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.outcome import MAX_OUTPUT_BYTES, Failure, Output
from orchestrator.core.text import group_reasons, one_per_line, with_advice
from orchestrator.core.timeouts import QUERY_S, SLOW_HOST_ADVICE
from orchestrator.engine.deadline import SharedDeadline
from orchestrator.errors import (
    LoginError,
    NextStep,
    OrchestratorError,
    UnreachableError,
    suggest_command,
    suggest_retry,
)
from orchestrator.parse_limit import MAX_PARSE_MEMORY_BYTES, MEMORY_LIMIT_MESSAGE, estimate_parse_memory
from orchestrator.ports import Connections, HostReadError, Remote, WallClock

STOPPED_ROLES = (Role.MASTER, Role.API)
"""The roles of the hosts on which a restore stops services. Every host with such a role must be reachable."""


_TIMEOUT_FACTOR = 5
"""After a timeout, the error suggests a timeout that is this many times longer."""
_LOGIN_FAILURES = (Failure.LOGIN, Failure.SUDO)


@dataclass(frozen=True, slots=True)
class Observation:
    """The result of querying the hosts.

    Attributes:
        unreachable: The output of the failed query, for each host that did not respond.
    """

    facts_by_host: dict[str, HostFacts] = field(default_factory=dict)
    unreachable: dict[str, Output] = field(default_factory=dict)

    @property
    def reasons(self) -> dict[str, str]:
        return {name: output.reason for name, output in self.unreachable.items()}

    @property
    def timed_out(self) -> tuple[str, ...]:
        """The hosts that could be contacted but did not respond within the timeout."""
        return tuple(name for name, output in self.unreachable.items() if output.failure is Failure.TIMEOUT)

    def require_reachable(self, inventory: Inventory, remedy: str | None = None) -> None:
        """Raise UnreachableError or LoginError if a master or an API server host did not respond.

        A restore must stop the services on all of these hosts.
        """
        raise_if_unreachable(
            {name: output for name, output in self.unreachable.items() if inventory.host(name).role in STOPPED_ROLES},
            remedy,
        )


@dataclass(frozen=True, slots=True)
class KnownFacts:
    """The facts that each host has already reported during this command, with and without its etcd facts."""

    whole: dict[str, HostFacts | Output] = field(default_factory=dict)
    without_member: dict[str, HostFacts | Output] = field(default_factory=dict)


async def observe(
    inventory: Inventory,
    connections: Connections,
    distro: Distro,
    scripts: Mapping[str, str],
    clock: WallClock,
    only: Collection[str] | None = None,
    *,
    known: KnownFacts | None = None,
    with_members: bool = True,
    deadline: SharedDeadline | None = None,
    wait_for: Callable[[str], Awaitable[None]] | None = None,
) -> Observation:
    """Gather the facts of all hosts concurrently, or only of the hosts named in ``only``.

    ``wait_for`` gives an unresponsive host more time to connect, while the others are examined. A worker that exceeds
    the timeout of ``deadline`` is marked as unreachable.
    """
    names = connections.hosts if only is None else connections.hosts.intersection(only)
    hosts = [host for host in inventory.hosts if host.name in names and host.role not in UNCONTACTED_ROLES]
    answers = known or KnownFacts()

    async def facts_of(host: Host) -> HostFacts | Output:
        if wait_for and host.name in connections.silent:
            await wait_for(host.name)
        if host.name in connections.failures:
            return connections.failures[host.name]
        store = answers.whole if with_members or host.name in answers.whole else answers.without_member
        if host.name not in store:
            gathering = _gather_facts(host, connections, distro, scripts, clock, with_member=with_members)
            if deadline and host.role is Role.WORKER:
                answer = await deadline.wait(host.name, gathering) or deadline.failure(host.name)
                if isinstance(answer, Output):
                    connections.give_up(host.name, answer)
                    return answer
                store[host.name] = answer
            else:
                store[host.name] = await gathering
        return store[host.name]

    async def relocate(name: str, member_path: str) -> None:
        host = inventory.host(name)
        result = await _gather_facts(host, connections, distro, scripts, clock, with_member=True, at=member_path)
        results[name] = answers.whole[name] = result

    gathered = await asyncio.gather(*map(facts_of, hosts))
    results = {host.name: result for host, result in zip(hosts, gathered, strict=True)}
    if with_members:
        paths = member_paths_from_peers({name: each for name, each in results.items() if isinstance(each, HostFacts)})
        await asyncio.gather(*map(relocate, paths, paths.values(), strict=True))
    facts_by_host = {name: result for name, result in results.items() if isinstance(result, HostFacts)}
    unreachable = {name: result for name, result in results.items() if not isinstance(result, HostFacts)}
    marked = await _mark_new_clusters(Membership(inventory, facts_by_host), connections, scripts, clock)
    return Observation(marked, unreachable)


async def _mark_new_clusters(
    membership: Membership, connections: Connections, scripts: Mapping[str, str], clock: WallClock
) -> dict[str, HostFacts]:
    """Detect etcd members that have bootstrapped a new, empty cluster, and discard the status that they reported.

    A member is suspect if its cluster has fewer members than there are masters. A query then checks whether another
    master's database knows the suspect's kube-system namespace. Usually there is no suspect, so no query is sent.
    """
    checks = list(suspect_new_clusters(membership, clock.time()))
    results = await asyncio.gather(
        *(connections.query(check.other, check.query.command(scripts[check.query.file])) for check in checks)
    )
    confirmed = [check for check, output in zip(checks, results, strict=True) if output.text.strip() == "no"]
    return mark_new_clusters(membership.facts, confirmed)


def raise_if_unreachable(failures: Mapping[str, Output], remedy: str | None = None) -> None:
    """Raise one error that lists every host in ``failures``. Do nothing if there are no failures.

    The error is a LoginError if every host refused the login or sudo, and an UnreachableError otherwise. The default
    ``remedy`` depends on the kind of failure. There is none for a host key failure, whose message includes advice.
    """
    if not failures:
        return
    messages = group_reasons({name: output.reason for name, output in failures.items()})
    message = messages[0] if len(messages) == 1 else one_per_line(f"cannot examine {len(failures)} hosts", messages)
    refused = [output for output in failures.values() if output.failure in _LOGIN_FAILURES]
    error_class: type[OrchestratorError] = LoginError if len(refused) == len(failures) else UnreachableError
    if all(output.failure is Failure.TIMEOUT for output in failures.values()):
        limit_s = max(QUERY_S, *(output.limit_s for output in failures.values()))
        raise error_class(
            with_advice(message, SLOW_HOST_ADVICE), suggest_retry(host_timeout=f"{_TIMEOUT_FACTOR * limit_s:.0f}")
        )
    # `check` can say what a host's absence means for the cluster, but it would be refused the same login.
    is_absent = any(output.failure not in (*_LOGIN_FAILURES, Failure.HOST_KEY) for output in failures.values())
    if remedy is None and is_absent:
        remedy = UNREACHABLE_REMEDY
    elif remedy is None and refused:
        remedy = LOGIN_REFUSED_REMEDY
    message = with_advice(message, remedy) if remedy else message
    next_step = suggest_new_host_key(failures)
    if next_step is None and is_absent:
        next_step = suggest_command("check")
    raise error_class(message, next_step, is_lasting=True)


def suggest_new_host_key(failures: Mapping[str, Output]) -> NextStep | None:
    """Return the step for the first host whose key has changed, if there is one."""
    return next((output.next_step for output in failures.values() if output.next_step), None)


async def _gather_facts(
    host: Host,
    connections: Connections,
    distro: Distro,
    scripts: Mapping[str, str],
    clock: WallClock,
    *,
    with_member: bool,
    at: str | None = None,
) -> HostFacts | Output:
    """Return the facts of one host, or the failed output. ``at`` is its `member` directory, if its peers show that."""
    remote = connections.remotes[host.name]
    before = clock.time()
    script = distro.host_query(host)
    output = await remote.query(script.command(scripts[script.file]))
    facts = parse_facts(output.text)
    if output.exit_code != 0 or not facts:
        return _as_failure(output)
    host_facts = distro.read_host(host, facts, _clock_offset_s(facts, before, clock.time()))
    if at and host_facts.member.config:
        etcd = replace(host_facts.member.config, member_path=at, seeks_member=False)
        host_facts = replace(host_facts, member=replace(host_facts.member, config=etcd))
    volume_script = distro.volume_query(host, host_facts) if with_member and host.role is not Role.WORKER else None
    if volume_script is None:
        return host_facts
    output = await remote.query(volume_script.command(scripts[volume_script.file]))
    if output.exit_code != 0:
        return _as_failure(output)
    return distro.read_volume(host_facts, parse_facts(output.text))


def _clock_offset_s(facts: dict[str, str], before: float, after: float) -> float:
    """Return by how many seconds the host's clock is certainly ahead of the laptop's (negative if it is behind).

    The laptop read its clock before and after the query, and the host read its own clock twice during the query. These
    four readings give an upper and a lower bound for the offset. The result is the value closest to zero within these
    bounds, or NaN if the host reported no time.
    """
    try:
        upper_bound = float(facts["clock_first"]) - before
        lower_bound = float(facts["clock_last"]) - after
    except KeyError, ValueError:
        return math.nan
    return max(lower_bound, 0.0) + min(upper_bound, 0.0)


def _as_failure(output: Output) -> Output:
    if output.failure:
        return output
    return Output(None, failure=Failure.UNREACHABLE, detail=f"cannot examine the host: {output.reason}")


async def read_bytes(remote: Remote, path: str, max_bytes: int = MAX_OUTPUT_BYTES) -> bytes:
    """Return the content of a file. Raises HostReadError if it is unreadable or longer than ``max_bytes``."""
    return b"".join([chunk async for chunk in remote.read(path, max_bytes)])


async def read_text(remote: Remote, path: str) -> str:
    """Return the text of a file without surrounding whitespace.

    Raises HostReadError if the file is unreadable, or exceeds the size or memory limit for a host's output.
    """
    content = await read_bytes(remote, path)
    if estimate_parse_memory(content) > MAX_PARSE_MEMORY_BYTES:
        raise HostReadError(f"{remote.name}: cannot read {path}: {MEMORY_LIMIT_MESSAGE}")
    return content.decode("utf-8", "replace").strip()


async def read_newest_attempt_name(remotes: Mapping[str, Remote], host: Host, run: str) -> str:
    """Return the name of the newest attempt that the host has recorded for a run. Raises HostReadError."""
    return await read_text(remotes[host.name], f"{host.paths.state}/{run}/attempt")
