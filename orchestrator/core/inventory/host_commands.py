"""Commands for root on a host, written as lines that the operator can read and run on the laptop."""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import replace

from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.inventory.ssh_command import SshRoute
from orchestrator.core.text import quote_readably
from orchestrator.errors import NextStep, suggest_external


def suggest_on_host(name: str, commands: Sequence[str], inventory: Inventory) -> NextStep | None:
    if not commands:
        return None
    host = inventory.host(name)
    if host.user != "root":  # sudoers need not allow any other program than sh
        commands = [f"sudo sh -c {quote_readably(command)}" for command in commands]
    login = suggest_external(*SshRoute.to(host, inventory).argv("-t"))
    return replace(login, commands=tuple(map(_for_ssh, commands)))


def suggest_on_hosts(commands: Mapping[str, Sequence[str]], inventory: Inventory) -> NextStep:
    """Return one line, with one login for each host, that stops at the first error."""
    steps = []
    for name, lines in commands.items():
        grouped = (f"({line})" if "||" in line else line for line in lines)  # it would hide an earlier error
        steps.append(suggest_on_host(name, [" && ".join(grouped)], inventory))
    first, *others = filter(None, steps)
    return replace(first, then=tuple(others))


def _for_ssh(command: str) -> str:
    """Leave plain words unquoted, because ssh joins its arguments with spaces."""
    is_plain = all(shlex.quote(word) == word for word in command.split(" "))
    return command if is_plain else quote_readably(command)
