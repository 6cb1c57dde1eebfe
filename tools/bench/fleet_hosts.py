"""Two hundred OpenSSH servers on loopback, and an inventory of them for each tool."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import yaml

from tests.integration.ssh.sshd import Sshd, login_name, make_key

_ANSIBLE_CFG = """[defaults]
gathering = explicit
interpreter_python = {python}
nocows = true
[ssh_connection]
pipelining = true
control_path_dir = {folder}/cp
ssh_common_args = -F none -o UserKnownHostsFile={folder}/known_hosts
"""


PROBE_S = 0.05
"""How long the worker probe takes on an idle host."""

_REPLAY_SCRIPT = """case $SSH_ORIGINAL_COMMAND in
*' sh -s '*) cat >/dev/null; sleep {look_s}; cat {folder}/answer ;;
*base64*) sleep {look_s}; cat {folder}/answer ;;
*) exec sh -c "$SSH_ORIGINAL_COMMAND" ;;
esac
"""


@dataclass(frozen=True)
class Hosts:
    """The servers, their host keys in one known_hosts file, and one key that can log in to all of them.

    If ``recorded`` is set, logins use a second key. The servers then wait as long as the probe would take and send a
    recorded response, which simulates hosts with their own CPUs.
    """

    folder: Path
    servers: Sequence[Sshd]
    recorded: bool = False

    @property
    def key(self) -> Path:
        return self.folder / ("id-recorded" if self.recorded else "id")

    def first(self, count: int) -> Hosts:
        """Return a copy with only the first ``count`` hosts."""
        return replace(self, servers=self.servers[:count])

    def record(self, probe: str) -> Hosts:
        """Run the probe once, and replay its output to every later login with the second key."""
        answer = subprocess.run(["sh", "-c", probe], check=True, capture_output=True).stdout
        (self.folder / "answer").write_bytes(answer)
        (self.folder / "answer.sh").write_text(_REPLAY_SCRIPT.format(look_s=PROBE_S, folder=self.folder))
        public = make_key(self.folder / "id-recorded")
        for server in self.servers:
            with (server.directory / "authorized_keys").open("a") as keys:
                keys.write(f'command="sh {self.folder}/answer.sh" {public}')
        return replace(self, recorded=True)

    def close_sessions(self) -> None:
        """Close every session, so that the next tool cannot reuse a connection of the previous one."""
        for server in self.servers:
            while server.kill_sessions():
                pass

    def cpu_s(self) -> float:
        """Return the CPU time of the servers and their ended sessions so far (proc(5), /proc/pid/stat)."""
        ticks = 0
        for server in self.servers:
            assert server.process is not None
            fields = Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()
            ticks += sum(int(field) for field in fields[11:15])
        return ticks / os.sysconf("SC_CLK_TCK")

    def write_inventory(self) -> Path:
        """Write the product's inventory. The format requires a master, but nothing connects to it."""
        defaults = {"user": login_name(), "key": str(self.key), "known_hosts": [str(self.folder / "known_hosts")]}
        hosts = {f"worker-{port}": {"address": "127.0.0.1", "port": port} for port in self._ports()}
        return self._write(
            f"ours-{len(self.servers)}-{self.key.name}.yml",
            yaml.safe_dump(
                {
                    "format": 1,
                    "cluster": "bench",
                    "distribution": "kublr",
                    "defaults": {**defaults, "config": "none", "paths": {"state": str(self.folder / "state")}},
                    "masters": {"hosts": {"master-1": {"address": "127.0.0.1"}}},
                    "workers": {"hosts": hosts},
                }
            ),
        )

    def write_ansible_inventory(self) -> Path:
        """Write Ansible's inventory and its configuration: pipelining, persistent connections, host keys checked."""
        self._write("ansible.cfg", _ANSIBLE_CFG.format(python=sys.executable, folder=self.folder))
        common = f"ansible_user={login_name()} ansible_ssh_private_key_file={self.key}"
        lines = (f"worker-{port} ansible_host=127.0.0.1 ansible_port={port} {common}" for port in self._ports())
        return self._write(f"ansible-{len(self.servers)}-{self.key.name}.ini", "\n".join(lines) + "\n")

    def write_pyinfra_inventory(self) -> Path:
        """Write pyinfra's inventory, a Python file."""
        data = {
            "ssh_hostname": "127.0.0.1",
            "ssh_user": login_name(),
            "ssh_key": str(self.key),
            "ssh_known_hosts_file": str(self.folder / "known_hosts"),
            "ssh_strict_host_key_checking": "yes",
        }
        hosts = [(f"worker-{port}", {**data, "ssh_port": port}) for port in self._ports()]
        return self._write(f"pyinfra_{len(self.servers)}_{self.recorded}.py", f"workers = {hosts!r}\n")

    def _ports(self) -> list[int]:
        return [server.port for server in self.servers]

    def _write(self, name: str, text: str) -> Path:
        path = self.folder / name
        path.write_text(text)
        return path


@contextmanager
def serving(directory: Path, count: int) -> Iterator[Hosts]:
    """Run ``count`` servers for the duration of the block. Each uses about 2 MB of memory."""
    directory.chmod(0o755)  # the login user must be able to read the keys
    public = make_key(directory / "id")
    with ExitStack() as stack:
        servers = []
        for number in range(count):
            server = Sshd.make(directory / f"host-{number}")
            stack.callback(server.stop)
            (server.directory / "authorized_keys").write_text(public)
            servers.append(server)
        (directory / "known_hosts").write_text("".join(server.known_hosts.read_text() for server in servers))
        yield Hosts(directory, servers)
