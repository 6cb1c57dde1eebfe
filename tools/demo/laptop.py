"""The operator's laptop. Its `orchestrator`, `kubectl` and `ssh` know the demo's cluster, and none of the user's."""

import asyncio
import os
import shlex
import sys
from collections.abc import Sequence
from pathlib import Path

from harness import programs
from tools.demo.cluster import Cluster
from tools.demo.narration import command_lines, say

PROJECT = Path(__file__).parents[2]
PROMPT = "demo$ "
_USERS_OWN = ("ORCHESTRATOR_", "KUBECONFIG", "SSH_AUTH_SOCK", "XDG_")
"""How the names of the variables begin that lead to the user's own clusters, keys and directories."""
_SSH_CONFIG = """\
User root
Port {port}
IdentityFile "{directory}/id_ed25519"
UserKnownHostsFile "{directory}/known_hosts"
"""


def install_commands(cluster: Cluster) -> None:
    python = ["env", f"PYTHONPATH={PROJECT}", sys.executable, "-m"]
    masters = ",".join(host.address for host in cluster.masters)
    _install(cluster, "orchestrator", [*python, "orchestrator"])
    _install(cluster, "kubectl", [*python, "tools.demo.kubectl", str(cluster.laptop), masters])
    if keygen := programs.find("age-keygen"):
        _install(cluster, "age-keygen", [str(keygen)])
    if ssh := programs.find("ssh"):
        # OpenSSH ignores $HOME, and would look for keys in the user's real home. A later -F replaces this one.
        config = cluster.laptop / ".ssh_config"
        config.write_text(_ssh_config(cluster))
        _install(cluster, "ssh", [str(ssh), "-F", str(config)])


def _ssh_config(cluster: Cluster) -> str:
    text = _SSH_CONFIG.format(port=cluster.site.ssh_port, directory=str(cluster.ssh).replace("%", "%%"))
    for host in cluster.site.hosts:
        text += f"Host {host.name}\n  HostName {host.address}\n"
    return text


def _install(cluster: Cluster, name: str, argv: Sequence[str]) -> None:
    script = cluster.laptop / "bin" / name
    script.parent.mkdir(exist_ok=True)
    script.write_text(f'#!/bin/sh\nexec {shlex.join(argv)} "$@"\n')
    script.chmod(0o755)


def environment(cluster: Cluster) -> dict[str, str]:
    """Return the user's environment, changed so that commands read and write only inside the demo's directory."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(_USERS_OWN)}
    return inherited | {
        "HOME": str(cluster.laptop),
        "XDG_STATE_HOME": str(cluster.laptop / "state"),
        "PATH": f"{cluster.laptop / 'bin'}:{os.environ.get('PATH', '')}",
        "USER": "ops",
        "LOGNAME": "ops",
    }


async def open_shell(cluster: Cluster, greeting: str, *suggestions: str) -> None:
    """Suggest commands, and open a shell for the user.

    It starts in the laptop's home, which every demo creates anew, so that `init` leaves no file in the clone.
    """
    print()
    say(f"This shell is on the operator's laptop. The hosts run until you type exit. {greeting}")
    for command in suggestions:
        print(command_lines(shlex.split(command), "  "))
    print(flush=True)
    (cluster.laptop / ".bashrc").write_text(f"PS1='{PROMPT}'\n")  # the system's bashrc replaces an inherited prompt
    variables = environment(cluster) | {"PS1": PROMPT}
    shell = await asyncio.create_subprocess_exec(os.environ.get("SHELL", "/bin/sh"), cwd=cluster.laptop, env=variables)
    await shell.wait()
