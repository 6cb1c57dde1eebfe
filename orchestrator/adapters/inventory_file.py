"""Files on the operator's laptop, read into models."""

import os
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.templates import read_templates
from orchestrator.adapters.text_file import read_text
from orchestrator.adapters.yaml import read_yaml
from orchestrator.core.inventory.ansible import draft_of
from orchestrator.core.inventory.ansible_groups import read_groups
from orchestrator.core.inventory.declared import Policies
from orchestrator.core.inventory.described import UNSUPPORTED, Kind, kind_of
from orchestrator.core.inventory.document import MarkedDocument
from orchestrator.core.inventory.draft import Draft, DraftHost
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.core.text import one_per_line
from orchestrator.distros import DISTROS
from orchestrator.distros.installers import guess_from_ansible
from orchestrator.errors import UsageError, program


def load_inventory(path: Path, note: Callable[[str], object] = lambda _: None) -> Inventory:
    """Read the inventory from a YAML file, or one of Ansible. Its laptop paths (key, known_hosts, config) become
    absolute. ``note`` receives a sentence for each part of an Ansible inventory that is left out.

    ``~`` is the home folder; relative paths start at the folder of the file. Raises UsageError: no such file, or
    all faults in it.
    """
    text, document, kind = recognise(path)
    convert = program("orchestrator", "init", "--from", str(path))
    if kind is Kind.ANSIBLE:
        draft, unknown = read_ansible(path, text, "", ask_ansible=False)
        if unknown:
            raise UsageError(f"{path} is {kind} that does not give {unknown[0].partition(';')[0]}", convert)
        for sentence in draft.left_out:
            note(f"left out of {path}: {sentence}")
        # The operator has to say what happens to volumes.
        inventory = load_draft(draft, str(path)).model_copy(update={"policies": Policies()})
    elif kind:
        raise UsageError(f"{path} is {kind}", convert)
    else:
        inventory = parse_inventory(document, str(path), DISTROS)
    folder = path.resolve().parent
    hosts = tuple(_with_absolute_paths(host, folder) for host in inventory.hosts)
    return inventory.model_copy(update={"hosts": hosts})


def load_draft(draft: Draft, source: str) -> Inventory:
    """Return the inventory that a draft's file would be read as. Raises UsageError with its faults, but without their
    lines: that file does not exist."""
    from orchestrator.core.inventory.draft_text import text_of  # needs a library that nothing else of `check` needs

    try:
        return parse_inventory(read_yaml(text_of(draft, read_templates())), "draft", DISTROS)
    except UsageError as error:
        faults = re.findall(r"^ *draft:[0-9]+:[0-9]+ (.*)", error.message, re.MULTILINE) or [error.message]
        raise UsageError(one_per_line(f"cannot make an inventory from {source}", faults)) from error


def read_ansible(path: Path, text: str, name: str, *, ask_ansible: bool) -> tuple[Draft, tuple[str, ...]]:
    """Return the draft for an Ansible inventory, and a sentence for each unknown address. Raises UsageError.

    With ``ask_ansible``, the answer of `ansible-inventory` is preferred. The file is parsed here first in any case,
    because Ansible has no limits.
    """
    from orchestrator.adapters.ansible_files import add_configuration, add_variable_files, listed_by_ansible

    data, directory = read_yaml(text, as_ansible=True).data, path.absolute().parent
    try:
        groups, listed, left_out = read_groups(text, data), None, []
        if ask_ansible and not (isinstance(data, Mapping) and "_meta" in data):
            try:
                listed = listed_by_ansible(path)
            except ValueError as error:
                left_out.append(f"what only Ansible's plugins know: ansible-inventory failed ({error})")
        if listed:
            groups = read_groups("", listed)
        else:
            left_out += add_variable_files(groups, directory)
        left_out += add_configuration(groups, directory)
        distribution, guess = guess_from_ansible(groups)
        draft, unknown = draft_of(groups, name, distribution)
    except UsageError as error:
        raise UsageError(f"{path}: {error.message}", program("${EDITOR:-vi}", str(path))) from error
    return with_full_paths(replace(draft, guess=guess, left_out=(*draft.left_out, *left_out)), directory), unknown


def with_full_paths(draft: Draft, directory: Path) -> Draft:
    """Resolve the relative paths of another tool's file: from the working directory, as that tool does, if they exist
    there, else from the file's ``directory``."""

    def full(name: str) -> str:
        if name in ("", "none"):
            return name
        if name.startswith("~"):
            _absolute(name, directory)  # refuses the home directory of an unknown user
            return name
        return _absolute(name, Path.cwd() if os.access(name, os.F_OK) else directory.absolute())

    def resolved(host: DraftHost) -> DraftHost:
        known_hosts = tuple(map(full, host.known_hosts))
        return replace(host, key=full(host.key), config=full(host.config), known_hosts=known_hosts)

    return replace(draft, key=full(draft.key)).map_hosts(resolved)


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
            "key": host.key and _absolute(host.key, folder),
            "known_hosts": tuple(_absolute(name, folder) for name in host.known_hosts),
            "config": host.config if host.config in (None, "none") else _absolute(host.config, folder),
        }
    )


def _absolute(name: str, folder: Path) -> str:
    try:
        return os.path.normpath(folder / Path(name).expanduser())
    except RuntimeError as error:
        raise UsageError(f"{name}: home folder does not exist; write the full path in the inventory") from error
