"""Decides the order in which hosts forward a file to one another.

A chain starts at a sender, which is the laptop or a master that has the whole file. Each host forwards the data to the
next host as it arrives, so the laptop uploads only one copy, regardless of the number of masters. All hosts of a chain
receive the same bytes, so a resumed chain starts at the offset of the host that has received the least.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

LAPTOP = ""
"""The name of the sender when a chain starts at the laptop."""

MAX_OFFSET_GAP_FRACTION = 0.02
"""The largest gap in received bytes, as a fraction of the file, between hosts that share an upload from the laptop.

The gap is measured from the first host of the chain, which receives those bytes a second time. An interrupted transfer
leaves the hosts within a few megabytes of each other. A host that is further behind gets the rest from a master.
"""

LATE_S = 5.0
"""The time that a host always gets to finish after its predecessor has the whole file, before it counts as slow."""
LATE_FRACTION = 0.25
"""That time as a fraction of the predecessor's transfer time. The longer of this time and LATE_S applies."""


@dataclass(frozen=True, slots=True)
class Chain:
    """A series of hosts along which a file is forwarded.

    ``sender`` sends to the first of ``hosts``, the first sends to the second, and so on. The stream starts at byte
    ``offset`` of the file.
    """

    sender: str
    hosts: tuple[str, ...]
    offset: int

    @property
    def links(self) -> tuple[tuple[str, str], ...]:
        pairs = zip((self.sender, *self.hosts), self.hosts, strict=False)
        return tuple(pair for pair in pairs if pair[0] != LAPTOP)


@dataclass(frozen=True, slots=True)
class TransferState:
    """The state of a transfer, from which the next chains are planned.

    Attributes:
        received_bytes: For each host that waits for a chain, in inventory order, how many bytes it already has.
        receiving: The hosts that are in a running chain.
        complete: The hosts that have the whole file.
        links: The (sender, receiver) pairs of masters that can transfer a file directly.
        slow: The hosts that have delayed other hosts. They are placed last in new chains.
    """

    size_bytes: int
    received_bytes: Mapping[str, int]
    receiving: frozenset[str] = frozenset()
    complete: Sequence[str] = ()
    links: frozenset[tuple[str, str]] = frozenset()
    slow: frozenset[str] = frozenset()


def next_chains(state: TransferState) -> tuple[Chain, ...]:
    """Return the chains to start now.

    If a host can be reached from a master that is still receiving the file, the host waits for that master. It does not
    get its own upload from the laptop.
    """
    receivers = {receiver for _, receiver in state.links}
    remaining = sorted(
        state.received_bytes, key=lambda host: (host in state.slow, -state.received_bytes[host], host in receivers)
    )
    chains: list[Chain] = []
    for sender in state.complete:
        if hosts := _follow_links(sender, remaining, state.links):
            chains.append(_make_chain(sender, hosts, state))
            remaining = [host for host in remaining if host not in hosts]
    remaining = _hosts_without_link(remaining, state.receiving.union(*(chain.hosts for chain in chains)), state.links)
    while remaining:
        head, *others = remaining
        nearby = [
            host
            for host in others
            if state.received_bytes[head] - state.received_bytes[host] <= MAX_OFFSET_GAP_FRACTION * state.size_bytes
        ]
        hosts = (head, *_follow_links(head, nearby, state.links))
        chains.append(_make_chain(LAPTOP, hosts, state))
        remaining = _hosts_without_link([host for host in others if host not in hosts], frozenset(hosts), state.links)
    return tuple(chains)


def first_chains(hosts: Sequence[str], links: frozenset[tuple[str, str]], sender: str = LAPTOP) -> tuple[Chain, ...]:
    """Return the chains for a new transfer, in which only ``sender`` has any part of the file."""
    received_bytes = {host: 0 for host in hosts if host != sender}
    complete = () if sender == LAPTOP else (sender,)
    return next_chains(TransferState(size_bytes=1, received_bytes=received_bytes, complete=complete, links=links))


def find_slow_host(chain: Chain, complete_for_s: Mapping[str, float], took_s: Mapping[str, float]) -> str:
    """Return the host that delays the hosts after it in the chain, or an empty string if there is none.

    A host is slow if it still lacks the file long after its predecessor has received the whole file. The hosts after
    the slow host do not count as slow, because they are only waiting for it.

    For each host that has the whole file, ``complete_for_s`` is the time since it finished, and ``took_s`` is how long
    its transfer took.
    """
    for predecessor, host in zip(chain.hosts, chain.hosts[1:-1], strict=False):
        if host in complete_for_s:
            continue
        lag_s = complete_for_s.get(predecessor, 0.0)
        return host if lag_s > max(LATE_S, LATE_FRACTION * took_s.get(predecessor, 0.0)) else ""
    return ""


def _make_chain(sender: str, hosts: tuple[str, ...], state: TransferState) -> Chain:
    return Chain(sender, hosts, min(state.received_bytes[host] for host in hosts))


def _follow_links(sender: str, hosts: Sequence[str], links: frozenset[tuple[str, str]]) -> tuple[str, ...]:
    """Return the hosts of a chain from the sender. Each is the first unused host that its predecessor can reach."""
    series: list[str] = []
    while True:
        last = series[-1] if series else sender
        next_host = next((host for host in hosts if host not in series and (last, host) in links), None)
        if next_host is None:
            return tuple(series)
        series.append(next_host)


def _hosts_without_link(hosts: Sequence[str], senders: frozenset[str], links: frozenset[tuple[str, str]]) -> list[str]:
    """Return the hosts to which none of the senders has a link."""
    return [host for host in hosts if not any((sender, host) in links for sender in senders)]
