"""A person who restores a cluster by a runbook: types its commands on the hosts, and compares what they show."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Mapping
from pathlib import Path

import asyncssh

from tools.demo.cluster import Cluster

HERE = "the machine with this runbook"
_FOLDER = re.compile(r"^- (\S+) \(.*?\): `(cd .*?)`$", re.MULTILINE)
_BLOCK = re.compile(
    r"Type this on ([^:\n]+?)(?:, in its folder)?[:.][^\n]*\n\n```sh\n(.*?)```\n(?:\n[^\n]*?`([^`\n]+)`)?", re.DOTALL
)


class WrongAnswerError(Exception):
    """A command of the runbook did not end as the runbook says."""


async def type_all(cluster: Cluster, runbook: Path, environment: Mapping[str, str]) -> None:
    """Type every command, from the top to the bottom. Raises WrongAnswerError."""
    text = runbook.read_text().partition("\n## The files\n")[0]
    folders = dict(_FOLDER.findall(text))
    ready = re.findall(r"Each line must end with `([^`]+)`", text)
    for where, lines, shows in _BLOCK.findall(text):
        for name in where.split(", "):
            for line in lines.splitlines():
                if name == HERE:
                    said = await _here(line, runbook.parent, environment)
                    _compare(name, line, said, ready[0] if "# Begin of the files" in line else "")
                elif line == "systemctl reboot":
                    await _reboot(cluster, name)
                else:
                    said = await _there(cluster, name, f"{folders[name]} && {line}")
                    _compare(name, line, said, shows)


async def _here(line: str, folder: Path, environment: Mapping[str, str]) -> str:
    process = await asyncio.create_subprocess_shell(
        line, cwd=folder, env=environment, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
    )
    said, _ = await process.communicate()
    return said.decode()


async def _there(cluster: Cluster, name: str, line: str) -> str:
    host = next(host for host in cluster.site.hosts if host.name == name)
    async with cluster.connected(host) as connection:
        result = await connection.run(f"{{ {line}; }} 2>&1")
    return str(result.stdout)


async def _reboot(cluster: Cluster, name: str) -> None:
    """Reboot a worker, and wait until one can log in again."""
    host = next(host for host in cluster.site.hosts if host.name == name)
    with contextlib.suppress(asyncssh.Error):  # the host closes the connection
        await cluster.run(host, "systemctl reboot")
    await asyncio.sleep(1)
    await cluster.answers(host)
    print(f"{name}$ systemctl reboot", flush=True)


def _compare(name: str, line: str, said: str, shows: str) -> None:
    print(f"{name}$ {line[:100]}\n{said}", end="", flush=True)
    if shows and shows not in (said.splitlines() or [""])[-1]:
        raise WrongAnswerError(f"{name}: {line}: the last line must show {shows!r}: {said}")
