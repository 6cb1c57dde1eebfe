"""What the first inventory of a cluster says: `draft_text` writes it. Pure.

The first inventory of a cluster, as `init` writes it. Pure.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import takewhile

from jinja2 import DictLoader, Environment, StrictUndefined

from orchestrator.core.inventory.login import Login

_NO_NAME = re.compile(r"[^A-Za-z0-9._-]+")
_GENERIC = re.compile(
    r"(masters?|control|controllers?|planes?|cp|etcd|nodes?|servers?|hosts?|vm|ip|kubernetes|kube|k8s|cluster"
    r"|orchestrator|inventory|[-_.0-9])*[a-z]?",
    re.IGNORECASE,
)
"""Names that fit every cluster, so that typing one to confirm a restore proves nothing."""


@dataclass(frozen=True, slots=True)
class DraftHost:
    """A host as an inventory names it; ``host_key`` is the fingerprint that the operator has confirmed, if any."""

    name: str
    address: str
    host_key: str = ""
    user: str = ""
    port: int | None = None
    key: str = ""
    jump: str = ""
    node: str = ""
    config: str = ""
    known_hosts: tuple[str, ...] = ()


class Bastions:
    """Collects the bastions of a draft, each once, under names that no other host has."""

    def __init__(self, taken: Iterable[str]) -> None:
        self._taken = {name_for(name) for name in taken}
        self._names: dict[DraftHost, str] = {}

    def add(self, route: Iterable[DraftHost]) -> str:
        """Add a chain of bastions, the nearest first. Return the name of the last one; empty for an empty chain."""
        name = ""
        for hop in route:
            bastion = replace(hop, jump=name)
            if bastion not in self._names:
                base = name_for(bastion.name) if bastion.name != bastion.address else "bastion"
                name, number = base, len(self._names) + 1
                while name in self._taken:
                    name, number = f"{base}-{number}", number + 1
                self._taken.add(name)
                self._names[bastion] = name
            name = self._names[bastion]
        return name

    @property
    def hosts(self) -> tuple[DraftHost, ...]:
        """The bastions, under their names."""
        return tuple(replace(bastion, name=name) for bastion, name in self._names.items())


@dataclass(frozen=True, slots=True)
class Draft:
    """The values of an inventory. ``login`` is how the operator has reached the first master, with ``key``, a file.
    ``etcd`` is what starts etcd there, in words, if ``distribution`` does not say it. ``guess`` is why
    ``distribution`` was chosen, if it is not known. ``left_out`` names what another tool's file has and this lacks."""

    cluster: str
    distribution: str
    login: Login
    key: str
    masters: tuple[DraftHost, ...]
    api_servers: tuple[DraftHost, ...] = ()
    workers: tuple[DraftHost, ...] = ()
    etcd: str = ""
    bastions: tuple[DraftHost, ...] = ()
    guess: str = ""
    left_out: tuple[str, ...] = ()

    @property
    def groups(self) -> Iterator[tuple[str, tuple[DraftHost, ...]]]:
        """The groups that have hosts, by their keys in an inventory."""
        for name in ("masters", "api_servers", "workers", "bastions"):
            if hosts := getattr(self, name):
                yield name, hosts

    @property
    def hosts(self) -> tuple[DraftHost, ...]:
        """All hosts, masters first."""
        return (*self.masters, *self.api_servers, *self.workers, *self.bastions)

    def with_host_keys(self, keys: Mapping[str, str]) -> Draft:
        """Return the same draft with these fingerprints, by host."""
        return self.map_hosts(lambda host: replace(host, host_key=keys.get(name_for(host.name), host.host_key)))

    def map_hosts(self, change: Callable[[DraftHost], DraftHost]) -> Draft:
        """Return the same draft with each host changed."""
        return replace(
            self,
            masters=tuple(map(change, self.masters)),
            api_servers=tuple(map(change, self.api_servers)),
            workers=tuple(map(change, self.workers)),
            bastions=tuple(map(change, self.bastions)),
        )

    def with_defaults(self) -> Draft:
        """Move the user, the port and the key from the hosts to the defaults, each only if all hosts share it."""
        first = self.masters[0]
        user = first.user if all(host.user == first.user for host in self.hosts) else ""
        port = first.port if all(host.port == first.port for host in self.hosts) else None
        key = first.key if all(host.key == first.key for host in self.hosts) else ""
        return replace(self, login=Login(user, "", port), key=key).map_hosts(
            lambda host: replace(
                host, user="" if user else host.user, port=None if port else host.port, key="" if key else host.key
            )
        )


def name_for(text: str) -> str:
    """A name that an inventory accepts, as close to the text as possible."""
    return _NO_NAME.sub("-", text).strip("-._") or "host"


def cluster_name(masters: tuple[DraftHost, ...]) -> str:
    """A name for the cluster: what the names of its masters have in common, without numbers at the end."""
    letters = zip(*(host.name.partition(".")[0] for host in masters), strict=False)
    common = "".join(equal[0] for equal in takewhile(lambda each: len(set(each)) == 1, letters))
    return name_for(common.rstrip("0123456789").rstrip("-_")) if common.strip("0123456789-_") else "cluster"


def distinctive_name(draft: Draft, file_stem: str) -> str:
    """Return a name that tells the cluster from others: the draft's, the new file's, or one with a master's address."""
    for name in (draft.cluster, file_stem):
        if not _GENERIC.fullmatch(name):
            return name_for(name)
    return name_for(f"cluster-{draft.masters[0].address}")


TEMPLATE = "inventory.yml"
_PLAIN = re.compile(r"[A-Za-z/][A-Za-z0-9._/-]*|[0-9]+(\.[0-9]+){3}")
_WORDS = ("y", "n", "yes", "no", "on", "off", "true", "false", "null")
"""What YAML 1.1 reads as something other than text."""


def text_of(draft: Draft, templates: Mapping[str, str]) -> str:
    """Render the file, with comments. What hosts said is quoted as YAML needs it."""
    environment = Environment(  # noqa: S701 - this is YAML, not HTML
        loader=DictLoader(dict(templates)), undefined=StrictUndefined, trim_blocks=True, lstrip_blocks=True
    )
    environment.filters |= {"yaml": _scalar, "name": name_for, "flow": _flow, "comment": _comment}
    return environment.get_template(TEMPLATE).render(it=draft) + "\n"


def _flow(host: DraftHost) -> str:
    """Format a host's own settings as a mapping on one line."""
    texts = {key: getattr(host, key) for key in ("address", "node", "user", "key", "jump", "config")}
    lists = {"host_key": (host.host_key,) if host.host_key else (), "known_hosts": host.known_hosts}
    pairs = [f"{key}: {_scalar(text)}" for key, text in texts.items() if text or key == "address"]
    pairs += [f"port: {host.port}"] if host.port else []
    pairs += [f"{key}: [{', '.join(map(_scalar, items))}]" for key, items in lists.items() if items]
    return "{" + ", ".join(pairs) + "}"


def _comment(text: str) -> str:
    """Replace the characters that would end a comment."""
    return "".join(character if character.isprintable() else "?" for character in text)


def _scalar(text: str) -> str:
    """The text as a value of YAML, with quotes if it could be read as anything else: JSON's are YAML's, too."""
    if _PLAIN.fullmatch(text) and text.lower() not in _WORDS:
        return text
    # YAML has more line breaks than JSON, and forbids more characters.
    return "".join(it if it.isprintable() else f"\\U{ord(it):08x}" for it in json.dumps(text, ensure_ascii=False))
