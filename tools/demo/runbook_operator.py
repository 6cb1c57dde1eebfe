"""Simulate an operator who follows a runbook: run its commands on the hosts and check their output."""

import asyncio
import contextlib
import re
import textwrap
from collections.abc import Mapping
from pathlib import Path

import asyncssh

from tools.demo.cluster import Cluster
from tools.demo.narration import COLUMNS, say

HERE = "the machine with this runbook"
_CD_COMMAND = re.compile(r"^- (\S+) \(.*?\): `(cd .*?)`$", re.MULTILINE)
_BLOCK = re.compile(
    r"Type this on ([^:\n]+?)(?:, in its directory)?[:.][^\n]*\n\n```sh\n(.*?)```\n(?:\n[^\n]*?`([^`\n]+)`)?", re.DOTALL
)


class UnexpectedOutputError(Exception):
    """A command did not produce the expected output or exit code."""


async def follow_runbook(cluster: Cluster, runbook: Path, environment: Mapping[str, str]) -> None:
    """Run every command of the runbook in order. Raises UnexpectedOutputError."""
    text = runbook.read_text().partition("\n## The files\n")[0]
    cd_commands = dict(_CD_COMMAND.findall(text))
    ready = re.findall(r"Each line must end with `([^`]+)`", text)
    for targets, lines, expected in _BLOCK.findall(text):
        for name in targets.split(", "):
            for line in lines.splitlines():
                if name == HERE:
                    output = await _run_locally(line, runbook.parent, environment)
                    _check_output(name, line, output, ready[0] if "# Begin of the files" in line else "")
                elif line.endswith("# reboots the host"):
                    await _reboot(cluster, name, cd_commands[name], line)
                else:
                    output = await _run_on_host(cluster, name, f"{cd_commands[name]} && {line}")
                    _check_output(name, line, output, expected)


async def _run_locally(line: str, directory: Path, environment: Mapping[str, str]) -> str:
    process = await asyncio.create_subprocess_shell(
        line, cwd=directory, env=environment, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
    )
    output, _ = await process.communicate()
    return output.decode()


async def _run_on_host(cluster: Cluster, name: str, line: str) -> str:
    host = next(host for host in cluster.site.hosts if host.name == name)
    async with cluster.connected(host) as connection:
        result = await connection.run(f"{{ {line}; }} 2>&1")
    return str(result.stdout)


async def _reboot(cluster: Cluster, name: str, cd_command: str, line: str) -> None:
    """Reboot a worker, and wait until it accepts logins again."""
    host = next(host for host in cluster.site.hosts if host.name == name)
    with contextlib.suppress(asyncssh.Error):  # the host closes the connection
        await _run_on_host(cluster, name, f"{cd_command} && {line.partition(' #')[0]}")
    await asyncio.sleep(1)
    await cluster.wait_for_ssh(host)
    print(f"{name}$ {line}", flush=True)


def _check_output(name: str, line: str, output: str, expected: str) -> None:
    print(textwrap.shorten(f"{name}$ {line}", COLUMNS))
    for printed in output.splitlines():
        say(printed)
    if expected and expected not in (output.splitlines() or [""])[-1]:
        raise UnexpectedOutputError(f"{name}: {line}: the last line must show {expected!r}: {output}")
