"""Convert other tools' host lists, such as Ansible inventories, into this program's inventories.

A draft is the intermediate form. It holds the hosts and settings that could be extracted from the other tool's file.
"""

import os
import re
from collections.abc import Callable, Mapping, Sequence
from copy import replace
from itertools import islice
from pathlib import Path

from orchestrator.adapters.config.ansible_files import add_ansible_cfg_defaults, add_variable_files
from orchestrator.adapters.config.text_file import resolve_path
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.adapters.templates import read_templates
from orchestrator.core.inventory.ansible import draft_from_ansible
from orchestrator.core.inventory.ansible_groups import read_groups
from orchestrator.core.inventory.ansible_roles import GroupChoice, UnknownMastersError
from orchestrator.core.inventory.declared import Policies
from orchestrator.core.inventory.defaults import complete_policies
from orchestrator.core.inventory.draft import Draft, DraftHost, render_draft
from orchestrator.core.inventory.file_kinds import HostFileKind
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.core.text import join_names, one_per_line, shell_line
from orchestrator.distros import DISTROS
from orchestrator.distros.recognition import guess_from_ansible
from orchestrator.errors import UsageError, suggest_external

_MAX_OFFERS = 6


class UnparsedInventoryError(UsageError):
    """Our parser cannot read an Ansible inventory. Ansible itself might."""


def load_ansible(path: Path, text: str, note: Callable[[str], object]) -> Inventory:
    """Load an Ansible inventory directly, without first converting it with `orchestrator init`.

    ``text`` is the content of the file. ``note`` is called with a message for each part of the file that is ignored.
    Raises UsageError.
    """
    try:
        draft, unknown_addresses = read_ansible(path, text, "")
    except UnknownMastersError as error:
        raise offer_groups(path, error, ("--from", str(path))) from error
    if unknown_addresses:
        init_command = suggest_external("orchestrator", "init", "--from", str(path))
        raise UsageError(
            f"{path} is {HostFileKind.ANSIBLE} that does not give {unknown_addresses[0].partition(';')[0]}",
            init_command,
        )
    for warning in draft.left_out:
        note(f"ignored in {path}: {warning}")
    # The operator has not chosen the draft's policies, so they must not count as set.
    policies = complete_policies(Policies(), draft.distribution)
    return replace(load_draft(draft, str(path)), policies=policies)


def offer_groups(path: Path, error: UnknownMastersError, init_options: Sequence[str]) -> UsageError:
    """Return an error with an `init` command for each group that may hold the masters."""
    lines = [f"{path}: {error.message}"]
    has_several_workers = len({choice.masters for choice in error.choices}) < len(error.choices)
    for choice, masters in islice(error.choices.items(), _MAX_OFFERS):
        words = ["init", *init_options]
        words += [word for group in choice.masters for word in ("--masters", group)]
        words += [word for group in choice.workers for word in ("--workers", group)]
        condition = f"If etcd runs on {join_names(masters)}"
        if has_several_workers and choice.workers:
            condition += f", and the workers are in {join_names(choice.workers)}"
        elif has_several_workers:
            condition += ", and the file lists no workers"
        if len(error.choices) == 1:
            lines.append(f"{condition}, run the next command. Otherwise, change its --masters.")
            return UsageError("\n  ".join(lines), suggest_external("orchestrator", *words))
        lines.append(f"{condition}: `orchestrator {shell_line(words)}`")
    lines.append("To discover the hosts from one master instead, use `orchestrator init USER@MASTER`.")
    return UsageError("\n  ".join(lines))


def load_draft(draft: Draft, source: str) -> Inventory:
    """Convert a draft to an inventory, as if it had been written to a file and loaded from there.

    ``source`` names the draft's origin in error messages. Raises UsageError if the draft is invalid. The message has no
    line numbers, because the draft was never written to a file.
    """
    try:
        return parse_inventory(read_yaml(render_draft(draft, read_templates())), "draft", DISTROS)
    except UsageError as error:
        faults = re.findall(r"^ *draft:[0-9]+:[0-9]+ (.*)", error.message, re.MULTILINE) or [error.message]
        raise UsageError(one_per_line(f"cannot create an inventory from {source}", faults)) from error


def read_ansible(path: Path, text: str, name: str, choice: GroupChoice | None = None) -> tuple[Draft, tuple[str, ...]]:
    """Return the draft for an Ansible inventory, and a message for each host whose address is unknown.

    ``text`` is the content of the file, and ``name`` is the name to give the cluster. Ansible is never run, so a file
    reads alike on every laptop. Raises UsageError.
    """
    data = read_yaml(text, as_ansible=True).data
    directory = path.absolute().parent
    edit_command = suggest_external("${EDITOR:-vi}", str(path))
    is_listing = isinstance(data, Mapping) and "_meta" in data
    try:
        groups = read_groups(text, data)
    except UsageError as error:
        error_type = UsageError if is_listing else UnparsedInventoryError
        raise error_type(f"{path}: {error.message}", edit_command) from error
    warnings = []
    if not is_listing:  # `ansible-inventory --list` has read these files, even the encrypted ones
        warnings += add_variable_files(groups, directory)
    warnings += add_ansible_cfg_defaults(groups, directory)
    try:
        distribution, guess = guess_from_ansible(groups)
        draft, unknown_addresses = draft_from_ansible(groups, name, distribution, choice)
    except UnknownMastersError:
        raise
    except UsageError as error:
        raise UsageError(f"{path}: {error.message}", edit_command) from error
    draft = replace(draft, guess=guess, left_out=(*draft.left_out, *warnings))
    return with_absolute_paths(draft, directory), unknown_addresses


def with_absolute_paths(draft: Draft, directory: Path) -> Draft:
    """Return the draft with its relative paths made absolute.

    If a path exists relative to the working directory, it is resolved from there, as the tool that owns the imported
    file would do. Any other path is resolved from ``directory``, which contains the imported file.
    """

    def resolve_name(name: str) -> str:
        if name in ("", "none"):
            return name
        if name.startswith("~"):
            resolve_path(name, directory)  # raises for the home directory of an unknown user
            return name
        return resolve_path(name, Path.cwd() if os.access(name, os.F_OK) else directory.absolute())

    def resolve_host(host: DraftHost) -> DraftHost:
        known_hosts = tuple(map(resolve_name, host.known_hosts))
        return replace(host, key=resolve_name(host.key), config=resolve_name(host.config), known_hosts=known_hosts)

    return replace(draft, key=resolve_name(draft.key)).map_hosts(resolve_host)
