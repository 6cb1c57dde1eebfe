"""Inventories that are made from other tools' files."""

import os
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.config.ansible_files import add_configuration, add_variable_files, listed_by_ansible
from orchestrator.adapters.config.text_file import absolute
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.adapters.templates import read_templates
from orchestrator.core.inventory.ansible import draft_of
from orchestrator.core.inventory.ansible_groups import read_groups
from orchestrator.core.inventory.declared import Policies
from orchestrator.core.inventory.draft import Draft, DraftHost, text_of
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.inventory.kinds import Kind
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.core.text import one_per_line
from orchestrator.distros import DISTROS
from orchestrator.distros.installers import guess_from_ansible
from orchestrator.errors import UsageError, suggest_external


def load_ansible(path: Path, text: str, note: Callable[[str], object]) -> Inventory:
    """Use an Ansible inventory as it is. ``note`` receives each part that is left out. Raises UsageError."""
    draft, unknown = read_ansible(path, text, "", ask_ansible=False)
    if unknown:
        convert = suggest_external("orchestrator", "init", "--from", str(path))
        raise UsageError(f"{path} is {Kind.ANSIBLE} that does not give {unknown[0].partition(';')[0]}", convert)
    for sentence in draft.left_out:
        note(f"left out of {path}: {sentence}")
    # The operator has to say what happens to volumes.
    return load_draft(draft, str(path)).model_copy(update={"policies": Policies()})


def load_draft(draft: Draft, source: str) -> Inventory:
    """Return the inventory that a draft's file would be read as. Raises UsageError with its faults, but without their
    lines: that file does not exist."""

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
        raise UsageError(f"{path}: {error.message}", suggest_external("${EDITOR:-vi}", str(path))) from error
    return with_full_paths(replace(draft, guess=guess, left_out=(*draft.left_out, *left_out)), directory), unknown


def with_full_paths(draft: Draft, directory: Path) -> Draft:
    """Resolve the relative paths of another tool's file: from the working directory, as that tool does, if they exist
    there, else from the file's ``directory``."""

    def full(name: str) -> str:
        if name in ("", "none"):
            return name
        if name.startswith("~"):
            absolute(name, directory)  # refuses the home directory of an unknown user
            return name
        return absolute(name, Path.cwd() if os.access(name, os.F_OK) else directory.absolute())

    def resolved(host: DraftHost) -> DraftHost:
        known_hosts = tuple(map(full, host.known_hosts))
        return replace(host, key=full(host.key), config=full(host.config), known_hosts=known_hosts)

    return replace(draft, key=full(draft.key)).map_hosts(resolved)
