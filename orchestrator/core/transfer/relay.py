"""Determines which masters can send a file to which others, and which compression they use.

The links between masters are found before anything is changed on the hosts. A link has two conditions. First, the
sender must see the same SSH host key for the receiver as the laptop does. Second, the receiver's sshd must accept a key
with a forced command.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from pydantic import Field

from orchestrator.core.text import to_int
from orchestrator.core.transfer.chains import LAPTOP, first_chains
from orchestrator.frozen import Frozen

_PUBLIC_KEY = re.compile(r"ssh-ed25519 [A-Za-z0-9+/]{68}")
NO_SSHD_REPORT = "the host did not report its sshd settings"
"""The default reason why a host cannot receive from other masters. It applies if the host's output gives no reason."""
SENDER_EXECUTABLES = frozenset(("ssh", "ssh-keygen", "ssh-keyscan"))
"""The executables that a master needs in order to send to another master."""


class TransferCompression(StrEnum):
    """The compression of a transfer. A transfer uses the first of these methods that every master supports."""

    ZSTD = "zstd"
    GZIP = "gzip"
    NONE = "none"


class Link(Frozen):
    """An SSH route over which one master can send a file to another.

    Attributes:
        giver: The master that sends.
        taker: The master that receives.
        address: The address at which the sender reaches the receiver's sshd.
        port: The port of that sshd.
        login: The user name with which the sender logs in.
        keys: The path of that user's authorized_keys file, to which a temporary key is added.
        host_key: The receiver's host key, such as `ssh-ed25519 AAAA...`.
    """

    giver: str
    taker: str
    address: str
    port: int
    login: str
    keys: str
    host_key: str


class Relay(Frozen):
    """How the masters can forward files to one another.

    Attributes:
        packing: The compression to use.
        links: The routes over which one master can send to another.
        refused: The masters that cannot receive from any other master, each with the reason.
    """

    packing: TransferCompression = TransferCompression.NONE
    links: tuple[Link, ...] = ()
    refused: dict[str, str] = Field(default_factory=dict)

    @property
    def pairs(self) -> frozenset[tuple[str, str]]:
        return frozenset((link.giver, link.taker) for link in self.links)

    @property
    def order(self) -> tuple[str, ...]:
        """The masters that have a link, in inventory order."""
        return tuple(dict.fromkeys(name for link in self.links for name in (link.giver, link.taker)))

    def link(self, sender: str, receiver: str) -> Link:
        """Return the link from ``sender`` to ``receiver``. Raises KeyError if there is none."""
        for link in self.links:
            if (link.giver, link.taker) == (sender, receiver):
                return link
        raise KeyError(f"there is no link from {sender} to {receiver}")


def is_public_key(text: str) -> bool:
    """Return whether the text is exactly one ed25519 public key.

    The text comes from the sender and is written to the receiver's authorized_keys file, so it must hold nothing else.
    """
    return bool(_PUBLIC_KEY.fullmatch(text))


@dataclass(frozen=True, slots=True)
class TransferFacts:
    """What `observe/transfer.sh` reports about one master.

    Attributes:
        executables: The SSH and compression executables that are installed.
        login: The user name with which other masters can log in.
        authorized_keys: The path of that user's authorized_keys file.
        login_problem: Why a login with a temporary key would fail, or empty if it would work.
        peer_host_keys: The host key that this master sees at each (name, address, port) of the other masters.
    """

    executables: frozenset[str]
    login: str = ""
    authorized_keys: str = ""
    login_problem: str = NO_SSHD_REPORT
    peer_host_keys: Mapping[tuple[str, str, int], str] = field(default_factory=dict)


def parse_transfer_facts(text: str) -> TransferFacts:
    """Parse the output of `observe/transfer.sh`. Unknown lines are ignored."""
    executables: set[str] = set()
    peer_host_keys: dict[tuple[str, str, int], str] = {}
    login = keys = ""
    login_problem = NO_SSHD_REPORT
    for line in text.splitlines():
        match line.split():
            case ["has", executable]:
                executables.add(executable)
            case ["keys", login, keys]:
                login_problem = ""
            case ["closed", *reason]:
                login_problem = " ".join(reason)
            case ["sees", name, address, port, kind, key]:
                peer_host_keys[name, address, to_int(port)] = f"{kind} {key}"
    return TransferFacts(frozenset(executables), login, keys, login_problem, peer_host_keys)


def keyscan_type(key: str) -> str:
    """Return the type of a host key (`ssh-ed25519 AAAA...`) as ssh-keyscan(1) names it."""
    kind = key.partition(" ")[0]
    return "ecdsa" if kind.startswith("ecdsa-") else kind.removeprefix("ssh-")


def plan_relay(
    facts_by_host: Mapping[str, TransferFacts],
    addresses: Mapping[str, Sequence[tuple[str, int]]],
    host_keys: Mapping[str, str],
) -> Relay:
    """Find the links between the masters, and choose the compression.

    All arguments are keyed by master. ``addresses`` has the (address, port) pairs at which each master may be
    reachable, best first. ``host_keys`` has each master's host key as the laptop knows it, such as `ssh-ed25519
    AAAA...`.
    """
    links = [
        link
        for sender in facts_by_host
        for receiver in facts_by_host
        if sender != receiver
        and (link := _find_link(sender, receiver, facts_by_host, addresses[receiver], host_keys[receiver]))
    ]
    common_executables = (
        frozenset.intersection(*(host_facts.executables for host_facts in facts_by_host.values()))
        if facts_by_host
        else frozenset()
    )
    packing = next(
        (packing for packing in (TransferCompression.ZSTD, TransferCompression.GZIP) if packing in common_executables),
        TransferCompression.NONE,
    )
    receivers = {link.taker for link in links}
    refused = {
        name: _explain_missing_link(name, facts_by_host, addresses[name])
        for name in facts_by_host
        if name not in receivers and len(facts_by_host) > 1
    }
    return Relay(packing=packing, links=tuple(links), refused=refused)


def _find_link(
    sender: str,
    receiver: str,
    facts_by_host: Mapping[str, TransferFacts],
    addresses: Sequence[tuple[str, int]],
    host_key: str,
) -> Link | None:
    receiver_facts = facts_by_host[receiver]
    if receiver_facts.login_problem or not facts_by_host[sender].executables >= SENDER_EXECUTABLES or not host_key:
        return None
    for address, port in addresses:
        if facts_by_host[sender].peer_host_keys.get((receiver, address, port)) == host_key:
            return Link(
                giver=sender,
                taker=receiver,
                address=address,
                port=port,
                login=receiver_facts.login,
                keys=receiver_facts.authorized_keys,
                host_key=host_key,
            )
    return None


def _explain_missing_link(
    receiver: str, facts_by_host: Mapping[str, TransferFacts], addresses: Sequence[tuple[str, int]]
) -> str:
    """Return why no other master can send to the receiver."""
    others = {name: host_facts for name, host_facts in facts_by_host.items() if name != receiver}
    if facts_by_host[receiver].login_problem:
        return facts_by_host[receiver].login_problem
    if not any(host_facts.executables >= SENDER_EXECUTABLES for host_facts in others.values()):
        return (
            f"{', '.join(others)} has no OpenSSH client"
            if len(others) == 1
            else "no other master has an OpenSSH client"
        )
    peer_host_keys = [
        host_facts.peer_host_keys[receiver, *address_and_port]
        for host_facts in others.values()
        for address_and_port in addresses
        if (receiver, *address_and_port) in host_facts.peer_host_keys
    ]
    if peer_host_keys:
        return "the other masters see a different host key there than this laptop"
    locations = ", ".join(dict.fromkeys(f"{address}:{port}" for address, port in addresses))
    return f"the other masters cannot reach its sshd at {locations}"


def describe_relay(relay: Relay, masters: Sequence[str], sender: str = LAPTOP) -> str:
    """Describe how the snapshot gets to all masters. ``sender`` is the master that already has it, if any."""
    chains = first_chains(masters, relay.pairs, sender)
    forwarded = [" -> ".join((chain.sender or "this laptop", *chain.hosts)) for chain in chains if chain.links]
    direct_hosts = [*chain.hosts for chain in chains if not chain.links]
    compression = "uncompressed" if relay.packing is TransferCompression.NONE else f"compressed with {relay.packing}"
    notes = []
    if forwarded:
        notes.append(
            f"forwarded as it arrives, {compression}, with keys generated for this transfer: {'; '.join(forwarded)}"
        )
    if direct_hosts:
        hosts_by_reason: dict[str, list[str]] = {}
        for host in direct_hosts:
            hosts_by_reason.setdefault(relay.refused.get(host, ""), []).append(host)
        host_groups = [
            f"{', '.join(hosts)}{f' ({reason})' if reason else ''}" for reason, hosts in hosts_by_reason.items()
        ]
        notes.append(f"directly from this laptop, {compression}, to {'; '.join(host_groups)}")
    return "; ".join(notes)


def count_laptop_uploads(relay: Relay | None, masters: Sequence[str], sender: str = LAPTOP) -> int:
    links = relay.pairs if relay else frozenset()
    return sum(chain.sender == LAPTOP for chain in first_chains(masters, links, sender))
