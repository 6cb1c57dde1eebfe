"""The draft of a cluster's first inventory, and its rendering as the YAML file that `init` writes."""

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import takewhile

lazy from jinja2 import DictLoader, Environment, StrictUndefined  # every command loads this module, but few need Jinja

from orchestrator.core.inventory.defaults import default_batch, default_max_failures, default_restart
from orchestrator.core.inventory.values import Login

_INVALID_NAME_CHARACTERS = re.compile(r"[^A-Za-z0-9._-]+")
_GENERIC_NAME = re.compile(
    r"(masters?|control|controllers?|planes?|cp|etcd|nodes?|servers?|hosts?|vm|ip|kubernetes|kube|k8s|cluster"
    r"|orchestrator|inventory|[-_.0-9])*[a-z]?",
    re.IGNORECASE,
)
"""Matches names that could belong to any cluster. Typing one to confirm a restore would not catch a wrong cluster."""


@dataclass(frozen=True, slots=True)
class DraftHost:
    """A host in a draft. The fields correspond to the inventory's keys, and empty ones are not written.

    Attributes:
        host_key: The host key or fingerprint to pin, if the operator confirmed one or the imported file has one.
        key: The path of the private key for the SSH login.
        jump: The name of the bastion through which the host is reached.
        node: The name of the host's Kubernetes Node, if it differs from ``name``.
        config: The path of the ssh_config file to use.
    """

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


class BastionCollector:
    """A collection of a draft's bastions (SSH jump hosts).

    Each bastion is stored once, and gets a name that no other host has.
    """

    def __init__(self, taken_names: Iterable[str]) -> None:
        self._taken = {to_valid_name(name) for name in taken_names}
        self._names: dict[DraftHost, str] = {}

    def add(self, route: Iterable[DraftHost]) -> str:
        """Add a chain of bastions, starting with the one nearest to the laptop.

        Return the name of the last bastion, or an empty string if the chain is empty.
        """
        name = ""
        for hop in route:
            bastion = replace(hop, jump=name)
            if bastion not in self._names:
                base = to_valid_name(bastion.name) if bastion.name != bastion.address else "bastion"
                name, number = base, len(self._names) + 1
                while name in self._taken:
                    name, number = f"{base}-{number}", number + 1
                self._taken.add(name)
                self._names[bastion] = name
            name = self._names[bastion]
        return name

    @property
    def hosts(self) -> tuple[DraftHost, ...]:
        return tuple(replace(bastion, name=name) for bastion, name in self._names.items())


@dataclass(frozen=True, slots=True)
class Draft:
    """The contents of an inventory that has not been written yet.

    Attributes:
        login: The default SSH user and port. They come from the operator's login to the first master, or from the
            settings that all hosts of an imported file share.
        key: The default private key file.
        etcd: A description of what starts etcd, if ``distribution`` does not imply it.
        guess: Why ``distribution`` was chosen, if it is only a guess; empty if the distribution is certain.
        left_out: Notes on the parts of an imported file that the draft omits.
    """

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
        """The non-empty groups, as pairs of the inventory key and the hosts."""
        for name in ("masters", "api_servers", "workers", "bastions"):
            if hosts := getattr(self, name):
                yield name, hosts

    @property
    def hosts(self) -> tuple[DraftHost, ...]:
        """All hosts, masters first."""
        return (*self.masters, *self.api_servers, *self.workers, *self.bastions)

    def with_host_keys(self, keys: Mapping[str, str]) -> Draft:
        return self.map_hosts(lambda host: replace(host, host_key=keys.get(to_valid_name(host.name), host.host_key)))

    def map_hosts(self, change: Callable[[DraftHost], DraftHost]) -> Draft:
        return replace(
            self,
            masters=tuple(map(change, self.masters)),
            api_servers=tuple(map(change, self.api_servers)),
            workers=tuple(map(change, self.workers)),
            bastions=tuple(map(change, self.bastions)),
        )

    def with_defaults(self) -> Draft:
        """Return a copy in which any user, port or key that all hosts share is moved to the defaults."""
        first = self.masters[0]
        user = first.user if all(host.user == first.user for host in self.hosts) else ""
        port = first.port if all(host.port == first.port for host in self.hosts) else None
        key = first.key if all(host.key == first.key for host in self.hosts) else ""
        return replace(self, login=Login(user, "", port), key=key).map_hosts(
            lambda host: replace(
                host, user="" if user else host.user, port=None if port else host.port, key="" if key else host.key
            )
        )


def to_valid_name(text: str) -> str:
    """Return the valid inventory name that is closest to the text."""
    return _INVALID_NAME_CHARACTERS.sub("-", text).strip("-._") or "host"


def derive_cluster_name(masters: tuple[DraftHost, ...]) -> str:
    """Derive a cluster name from the common prefix of the masters' names, without trailing digits."""
    columns = zip(*(host.name.partition(".")[0] for host in masters), strict=False)
    common = "".join(column[0] for column in takewhile(lambda column: len(set(column)) == 1, columns))
    return to_valid_name(common.rstrip("0123456789").rstrip("-_")) if common.strip("0123456789-_") else "cluster"


def distinctive_name(draft: Draft, file_stem: str) -> str:
    """Return a cluster name that is specific to this cluster, unlike `master` or `k8s`.

    The candidates are, in order: the draft's cluster name, ``file_stem`` (the new file's name without its extension),
    and a name made from the first master's address.
    """
    for name in (draft.cluster, file_stem):
        if not _GENERIC_NAME.fullmatch(name):
            return to_valid_name(name)
    return to_valid_name(f"cluster-{draft.masters[0].address}")


TEMPLATE = "inventory.yml"
_PLAIN_SCALAR = re.compile(r"[A-Za-z/][A-Za-z0-9._/-]*|[0-9]+(\.[0-9]+){3}")
_YAML_KEYWORDS = ("y", "n", "yes", "no", "on", "off", "true", "false", "null")
"""Words that YAML 1.1 reads as a boolean or as null."""


def render_draft(draft: Draft, templates: Mapping[str, str]) -> str:
    """Render the draft as commented YAML. Values are quoted or escaped as needed, because they may come from hosts."""
    environment = Environment(  # noqa: S701 - this is YAML, not HTML
        loader=DictLoader(dict(templates)), undefined=StrictUndefined, trim_blocks=True, lstrip_blocks=True
    )
    environment.filters |= {
        "yaml": _yaml_scalar,
        "name": to_valid_name,
        "flow": _flow_mapping,
        "comment": _escape_comment,
    }
    policy = {
        "restart": default_restart(draft.distribution),
        "batch": default_batch(len(draft.workers)),
        "max_failures": default_max_failures(len(draft.workers)),
    }
    return environment.get_template(TEMPLATE).render(it=draft, **policy) + "\n"


def _flow_mapping(host: DraftHost) -> str:
    """Format a host's own settings as a mapping on one line."""
    texts = {key: getattr(host, key) for key in ("address", "node", "user", "key", "jump", "config")}
    lists = {"host_key": (host.host_key,) if host.host_key else (), "known_hosts": host.known_hosts}
    pairs = [f"{key}: {_yaml_scalar(text)}" for key, text in texts.items() if text or key == "address"]
    pairs += [f"port: {host.port}"] if host.port else []
    pairs += [f"{key}: [{', '.join(map(_yaml_scalar, items))}]" for key, items in lists.items() if items]
    return "{" + ", ".join(pairs) + "}"


def _escape_comment(text: str) -> str:
    """Replace the characters that would end a comment."""
    return "".join(character if character.isprintable() else "?" for character in text)


def _yaml_scalar(text: str) -> str:
    """Format the text as a YAML scalar. If it could be misread, use JSON quoting, which is also valid YAML."""
    if _PLAIN_SCALAR.fullmatch(text) and text.lower() not in _YAML_KEYWORDS:
        return text
    # JSON allows some unprintable characters that YAML forbids or reads as line breaks, so escape all of them.
    return "".join(
        char if char.isprintable() else f"\\U{ord(char):08x}" for char in json.dumps(text, ensure_ascii=False)
    )
