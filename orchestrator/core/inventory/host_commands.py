"""Commands for root on a host, written as lines that the operator can read and run on the laptop."""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import replace

from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.inventory.ssh_command import SshRoute
from orchestrator.core.text import quote_readably, shell_line
from orchestrator.errors import NextStep, suggest_external


def suggest_on_host(name: str, commands: Sequence[str], inventory: Inventory) -> NextStep | None:
    if not commands:
        return None
    host = inventory.host(name)
    login = suggest_external(*SshRoute.to(host, inventory).argv("-t"))
    return replace(login, commands=tuple(_for_ssh(_as_root(command, host)) for command in commands))


def line_on_host(name: str, command: str, inventory: Inventory) -> str:
    """Return the line for a pipeline. It has no terminal, which would garble binary output."""
    host = inventory.host(name)
    return f"{_login(host, inventory)} {_for_ssh(_as_root(command, host))}"


def terminal_line_on_host(name: str, command: str, inventory: Inventory) -> str:
    """Return a line with a terminal, at which sudo can ask for a password."""
    host = inventory.host(name)
    return f"{_login(host, inventory, '-t')} {_for_ssh(_as_root(command, host))}"


def _login(host: Host, inventory: Inventory, *options: str) -> str:
    return " ".join(map(quote_readably, SshRoute.to(host, inventory).argv(*options)))


def edit_command(paths: Sequence[str]) -> str:
    return f"${{EDITOR:-vi}} {shell_line(paths)}"


def suggest_on_hosts(commands: Mapping[str, Sequence[str]], inventory: Inventory) -> NextStep:
    """Return one line, with one login for each host, that stops at the first error."""
    steps = []
    for name, lines in commands.items():
        grouped = (f"({line})" if "||" in line else line for line in lines)  # it would hide an earlier error
        steps.append(suggest_on_host(name, [" && ".join(grouped)], inventory))
    first, *others = filter(None, steps)
    return replace(first, then=tuple(others))


def _as_root(command: str, host: Host) -> str:
    """Use sh, because sudoers need not allow any other program."""
    if host.user == "root" or host.sudo is Sudo.NEVER:
        return command
    return f"sudo sh -c {quote_readably(command)}"


def _for_ssh(command: str) -> str:
    """Leave plain words unquoted, because ssh joins its arguments with spaces."""
    is_plain = all(shlex.quote(word) == word for word in command.split(" "))
    return command if is_plain else quote_readably(command)
