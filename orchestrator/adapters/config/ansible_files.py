"""What Ansible reads besides an inventory file: `group_vars`, `host_vars` and ansible.cfg; and Ansible itself."""

from __future__ import annotations

import codecs
import configparser
import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from orchestrator.adapters.config.text_file import read_text
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.inventory.ansible_groups import VAULT, Groups, Variables, as_variables
from orchestrator.core.timeouts import LOOK_S
from orchestrator.errors import UsageError

_ENDINGS = ("", ".yml", ".yaml", ".json")
_SETTINGS = {
    "ansible_user": ("defaults", "remote_user", "ANSIBLE_REMOTE_USER"),
    "ansible_port": ("defaults", "remote_port", "ANSIBLE_REMOTE_PORT"),
    "ansible_private_key_file": ("defaults", "private_key_file", "ANSIBLE_PRIVATE_KEY_FILE"),
    "ansible_become_method": ("privilege_escalation", "become_method", "ANSIBLE_BECOME_METHOD"),
    "ansible_ssh_args": ("ssh_connection", "ssh_args", "ANSIBLE_SSH_ARGS"),
    "ansible_ssh_common_args": ("ssh_connection", "ssh_common_args", "ANSIBLE_SSH_COMMON_ARGS"),
    "ansible_ssh_extra_args": ("ssh_connection", "ssh_extra_args", "ANSIBLE_SSH_EXTRA_ARGS"),
}
"""The section and key in ansible.cfg, and the environment variable, that give a variable its default."""
# Without these, Ansible runs an executable file as a script, and only warns about a file that it read in part.
_STRICT = {"ANSIBLE_INVENTORY_ENABLED": "yaml,ini", "ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED": "true"}


def listed_by_ansible(path: Path) -> object:
    """Return the output of `ansible-inventory --list`; None if it is not installed, or is known to misread the file.
    Raises ValueError if it fails, for example over a vault."""
    binary = shutil.which("ansible-inventory")
    if not binary or not path.is_file():
        return None
    argv = [binary, "--list", "--inventory", str(path.absolute())]
    try:
        if path.read_bytes().startswith((codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
            return None
        done = subprocess.run(
            argv, stdin=subprocess.DEVNULL, capture_output=True, check=False, timeout=LOOK_S, env=os.environ | _STRICT
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise ValueError(str(error)) from error
    if done.returncode != 0:  # its stderr quotes lines of the files, which may hold passwords
        raise ValueError(f"exit code {done.returncode}")
    return json.loads(done.stdout)


def add_variable_files(inventory: Groups, directory: Path) -> list[str]:
    """Add `group_vars` and `host_vars` to the inventory. Return a sentence for each file that cannot be read."""
    left_out: list[str] = []
    targets = {
        "group_vars": {name: group.from_files for name, group in inventory.groups.items()},
        "host_vars": inventory.hosts,
    }
    for kind, variables in targets.items():
        try:
            present = {path.name for path in (directory / kind).iterdir()} if (directory / kind).is_dir() else set()
            for name, own in variables.items():
                first = next((name + ending for ending in _ENDINGS if name + ending in present), None)
                for path in _files(directory / kind / first) if first else ():
                    own.update(_read_variables(path, left_out))
        except OSError as error:
            left_out.append(f"{error.filename}: {error.strerror}")
    return left_out


def _files(path: Path) -> Iterator[Path]:
    if not path.is_dir():
        yield path
        return
    for child in sorted(path.iterdir()):
        is_hidden = child.name.startswith(".") or child.name.endswith("~")
        if not is_hidden and child.suffix in (("",) if child.is_dir() else _ENDINGS):
            yield from _files(child)


def _read_variables(path: Path, left_out: list[str]) -> Variables:
    try:
        text = read_text(path, "file")
    except UsageError as error:
        left_out.append(error.message)
        return {}
    if text.startswith(VAULT):
        left_out.append(f"{path}: encrypted with ansible-vault")
        return {}
    document = read_yaml(text, as_ansible=True)
    left_out += [f"{path}: cannot read the line {fault.mark.line}" for fault in document.faults[:1]]
    return as_variables(document.data)


def add_configuration(inventory: Groups, directory: Path) -> list[str]:
    """Add the defaults of the ansible.cfg that Ansible would use. Return a sentence if it cannot be read."""
    inventory.defaults["inventory_dir"] = str(directory)
    parser = configparser.ConfigParser(inline_comment_prefixes=(";",), interpolation=None)
    path, left_out = _configuration_file(), []
    try:
        parser.read_string(read_text(path, "file") if path else "")
    except (UsageError, configparser.Error):
        parser.clear()
        left_out.append(f"{path}: cannot be read")
    for name, (section, key, variable) in _SETTINGS.items():
        value = parser.get(section, key, fallback="")
        if path and value and key == "private_key_file" and not value.startswith("~"):
            value = str(path.absolute().parent / value)
        if value := os.environ.get(variable, value):
            inventory.defaults[name] = value
    return left_out


def _configuration_file() -> Path | None:
    named = [Path(name) for name in (os.environ.get("ANSIBLE_CONFIG"),) if name]
    # Like Ansible, ignore a file that any user could have put into the working directory.
    local = [] if Path().stat().st_mode & 0o002 else [Path("ansible.cfg")]
    candidates = [*named, *(path / "ansible.cfg" for path in named), *local]
    candidates += [Path.home() / ".ansible.cfg", Path("/etc/ansible/ansible.cfg")]
    return next((path for path in candidates if os.access(path, os.R_OK) and path.is_file()), None)
