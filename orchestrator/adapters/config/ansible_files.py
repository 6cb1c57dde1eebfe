"""Read the files that accompany an Ansible inventory: `group_vars`, `host_vars` and ansible.cfg."""

import configparser
import os
import re
from collections.abc import Iterator
from pathlib import Path

from orchestrator.adapters.config.text_file import read_text
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.adapters.file_status import is_directory
from orchestrator.core.inventory.ansible_groups import VAULT_MARKER, AnsibleInventory, Variables, as_variables
from orchestrator.errors import UsageError

_SUFFIXES = ("", ".yml", ".yaml", ".json")
_LIST_COMMAND = "ansible-inventory --list"
_QUOTED = re.compile(r""""[^"]*"|'[^']*'""")
_CONFIG_SETTINGS = {
    "ansible_user": ("defaults", "remote_user", "ANSIBLE_REMOTE_USER"),
    "ansible_port": ("defaults", "remote_port", "ANSIBLE_REMOTE_PORT"),
    "ansible_private_key_file": ("defaults", "private_key_file", "ANSIBLE_PRIVATE_KEY_FILE"),
    "ansible_become_method": ("privilege_escalation", "become_method", "ANSIBLE_BECOME_METHOD"),
    "ansible_ssh_args": ("ssh_connection", "ssh_args", "ANSIBLE_SSH_ARGS"),
    "ansible_ssh_common_args": ("ssh_connection", "ssh_common_args", "ANSIBLE_SSH_COMMON_ARGS"),
    "ansible_ssh_extra_args": ("ssh_connection", "ssh_extra_args", "ANSIBLE_SSH_EXTRA_ARGS"),
}
"""Where the default of each inventory variable is set: (ansible.cfg section, ansible.cfg key, environment variable)."""


def add_variable_files(inventory: AnsibleInventory, directory: Path) -> list[str]:
    """Add `group_vars` and `host_vars` to the inventory, and return a warning for each file that cannot be read."""
    warnings: list[str] = []
    variables_by_directory = {
        "group_vars": {name: group.file_variables for name, group in inventory.groups.items()},
        "host_vars": inventory.hosts,
    }
    for subdirectory, variables_by_name in variables_by_directory.items():
        try:
            root = directory / subdirectory
            entries = {path.name for path in root.iterdir()} if is_directory(root) else set()
            for name, variables in variables_by_name.items():
                entry = next((name + suffix for suffix in _SUFFIXES if name + suffix in entries), None)
                if entry is None:
                    continue
                for path in _variable_files(root / entry):
                    variables.update(_read_variables(path, warnings))
        except OSError as error:
            warnings.append(f"{error.filename}: {error.strerror}")
    return warnings


def _variable_files(path: Path) -> Iterator[Path]:
    if not is_directory(path):
        yield path
        return
    for child in sorted(path.iterdir()):
        is_hidden = child.name.startswith(".") or child.name.endswith("~")
        if not is_hidden and child.suffix in (("",) if is_directory(child) else _SUFFIXES):
            yield from _variable_files(child)


def _read_variables(path: Path, warnings: list[str]) -> Variables:
    try:
        text = read_text(path, "file")
    except UsageError as error:
        warnings.append(error.message)
        return {}
    if text.startswith(VAULT_MARKER):
        warnings.append(f"{path}: encrypted with ansible-vault; to use it, convert the output of `{_LIST_COMMAND}`")
        return {}
    document = read_yaml(text, as_ansible=True)
    warnings += [f"{path}: cannot read line {fault.mark.line}" for fault in document.faults[:1]]
    return as_variables(document.data)


def add_ansible_cfg_defaults(inventory: AnsibleInventory, directory: Path) -> list[str]:
    """Add to the inventory the defaults from the environment and from the ansible.cfg that Ansible would use.

    ``directory`` contains the inventory file. Return a list with one warning if ansible.cfg cannot be read.
    """
    inventory.defaults["inventory_dir"] = str(directory)
    parser = configparser.ConfigParser(inline_comment_prefixes=(";",), interpolation=None)
    path, warnings = _find_ansible_cfg(), []
    try:
        parser.read_string(read_text(path, "file") if path else "")
    except UsageError, configparser.Error:
        parser.clear()
        warnings.append(f"{path}: cannot be read")
    for name, (section, key, variable) in _CONFIG_SETTINGS.items():
        value = parser.get(section, key, fallback="")
        if quoted := _QUOTED.fullmatch(value):
            value = quoted[0][1:-1]
        if path and value and key == "private_key_file" and not value.startswith("~"):
            value = str(path.absolute().parent / value)
        if value := os.environ.get(variable, value):
            inventory.defaults[name] = value
    return warnings


def _find_ansible_cfg() -> Path | None:
    from_environment = [Path(name) for name in (os.environ.get("ANSIBLE_CONFIG"),) if name]
    # Like Ansible, ignore a file that any user could have put into the working directory.
    in_working_directory = [] if Path().stat().st_mode & 0o002 else [Path("ansible.cfg")]
    candidates = [*from_environment, *(path / "ansible.cfg" for path in from_environment), *in_working_directory]
    candidates += [Path.home() / ".ansible.cfg", Path("/etc/ansible/ansible.cfg")]
    return next((path for path in candidates if os.access(path, os.R_OK) and path.is_file()), None)
