"""Load an inventory, the file that lists a cluster's hosts and settings."""

import os
from collections.abc import Callable
from copy import replace
from itertools import count
from pathlib import Path

from orchestrator.adapters.config.drafts import load_ansible
from orchestrator.adapters.config.text_file import read_inventory_text, resolve_path
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.inventory.document import MarkedDocument
from orchestrator.core.inventory.file_kinds import UNSUPPORTED_REASONS, HostFileKind, detect_file_kind
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.distros import DISTROS
from orchestrator.errors import UsageError, suggest_external


def unused_name(path: Path) -> str:
    """Return a name for a new inventory beside this one."""
    names = (path.parent / f"{path.stem}-{number}{path.suffix}" for number in count(2))
    return str(next(name for name in names if not os.path.lexists(name)))


def load_inventory(path: Path, note: Callable[[str], object] = lambda _: None) -> Inventory:
    """Load an inventory in our own format or in Ansible's.

    The local paths in `key`, `known_hosts` and `config` are made absolute: ``~`` and variables are expanded, and
    relative paths start at the inventory's directory. ``note`` is called with a message for each ignored part of an
    Ansible inventory.

    Raises UsageError if the file does not exist or is invalid. The message lists all mistakes in the file.
    """
    text, document, kind = read_and_detect_format(path)
    if kind is HostFileKind.ANSIBLE:
        inventory = load_ansible(path, text, note)
    elif kind:
        raise UsageError(f"{path} is {kind}", suggest_external("orchestrator", "init", "--from", str(path)))
    else:
        inventory = parse_inventory(document, str(path), DISTROS)
    directory = path.resolve().parent
    hosts = tuple(_with_absolute_paths(host, directory) for host in inventory.hosts)
    return replace(inventory, hosts=hosts)


def read_and_detect_format(path: Path) -> tuple[str, MarkedDocument, HostFileKind | None]:
    """Read a file that lists a cluster's hosts, and detect which tool it belongs to.

    Return the text, the parsed document and the kind of file. The kind is None for our own inventory format. Raises
    UsageError if the file is unreadable or empty, or describes a kind of cluster that this program cannot restore.
    """
    text = read_inventory_text(path)
    if _is_empty(text):
        # `init` does not overwrite files, so it needs another name.
        raise UsageError(
            f"{path} is empty: write an inventory with `orchestrator init USER@MASTER -o NEW_FILE`",
            suggest_external("orchestrator", "init", "--help"),
        )
    document = read_yaml(text)
    kind = detect_file_kind(text, document.data)
    if kind in UNSUPPORTED_REASONS:
        raise UsageError(f"{path} is {kind}: {UNSUPPORTED_REASONS[kind]}, and this program cannot restore that yet")
    if kind is HostFileKind.KUBLR:
        raise no_hosts_error(f"{path} is {kind}, which cannot be converted to an inventory")
    return text, document, kind


def no_hosts_error(problem: str) -> UsageError:
    advice = "To discover the hosts from one master, run `orchestrator init USER@MASTER`."
    return UsageError(f"{problem}\n  {advice}", suggest_external("orchestrator", "init", "--help"))


def _is_empty(text: str) -> bool:
    """Return whether the text has only comments and what YAML tools write for an empty document."""
    lines = {line.partition("#")[0].strip() for line in text.split("\n")}
    return lines <= {"", "---", "...", "{}"}


def _with_absolute_paths(host: Host, directory: Path) -> Host:
    return replace(
        host,
        key=host.key and resolve_path(host.key, directory),
        known_hosts=tuple(resolve_path(name, directory) for name in host.known_hosts),
        config=host.config if host.config in (None, "none") else resolve_path(host.config, directory),
    )
