"""Files on the operator's laptop, read into models."""

from collections.abc import Callable
from pathlib import Path

from orchestrator.adapters.config.text_file import absolute, read_text
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.inventory.document import MarkedDocument
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.inventory.kinds import UNSUPPORTED, Kind, kind_of
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.distros import DISTROS
from orchestrator.errors import UsageError, suggest_external


def load_inventory(path: Path, note: Callable[[str], object] = lambda _: None) -> Inventory:
    """Read the inventory from a YAML file, or one of Ansible. Its laptop paths (key, known_hosts, config) become
    absolute. ``note`` receives a sentence for each part of an Ansible inventory that is left out.

    ``~`` is the home folder; relative paths start at the folder of the file. Raises UsageError: no such file, or
    all faults in it.
    """
    text, document, kind = recognise(path)
    if kind is Kind.ANSIBLE:
        from orchestrator.adapters.config.drafts import load_ansible  # rarely needed, and every command must start fast

        inventory = load_ansible(path, text, note)
    elif kind:
        raise UsageError(f"{path} is {kind}", suggest_external("orchestrator", "init", "--from", str(path)))
    else:
        inventory = parse_inventory(document, str(path), DISTROS)
    folder = path.resolve().parent
    hosts = tuple(_with_absolute_paths(host, folder) for host in inventory.hosts)
    return inventory.model_copy(update={"hosts": hosts})


def recognise(path: Path) -> tuple[str, MarkedDocument, Kind | None]:
    """Read a file that names a cluster's hosts: its text, its content, and which tool's it is if not ours. Raises
    UsageError, also for a tool whose clusters this program cannot restore."""
    text = read_text(path)
    document = read_yaml(text)
    kind = kind_of(text, document.data)
    if kind in UNSUPPORTED:
        raise UsageError(f"{path} is {kind}: {UNSUPPORTED[kind]}, and this program cannot restore that yet")
    return text, document, kind


def _with_absolute_paths(host: Host, folder: Path) -> Host:
    return host.model_copy(
        update={
            "key": host.key and absolute(host.key, folder),
            "known_hosts": tuple(absolute(name, folder) for name in host.known_hosts),
            "config": host.config if host.config in (None, "none") else absolute(host.config, folder),
        }
    )
