"""A small Kublr cluster on this machine: three masters with a TLS etcd, two workers, SSH on all of them."""

import asyncio
import contextlib
import shutil
import subprocess
import time
from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass, field
from pathlib import Path

import asyncssh

from harness.certificates import CertificateAuthority
from tools.demo import etcd, host_files
from tools.demo.etcd import Member, MemberUnavailableError
from tools.demo.hosts import Host, Site
from tools.demo.inventory import inventory
from tools.demo.paths import create_hosts_directory, remove_hosts_directory

NAME = "demo"
POWER_CYCLE_S = 3.0  # long enough for a reboot to be noticed
POLL_S = 0.2


class NotUpError(Exception):
    """The cluster, or one of its hosts, did not come up in time."""


def hosts(subnet: str, masters: int = 3, workers: int = 2) -> tuple[Host, ...]:
    """Return the cluster's hosts. Members are numbered from 0, hosts from 1. ``subnet`` is the first three octets."""
    return (
        *(Host(f"master-{n}", f"{subnet}.{10 + n}", f"etcd{n - 1}") for n in range(1, masters + 1)),
        *(Host(f"worker-{n}", f"{subnet}.{20 + n}") for n in range(1, workers + 1)),
    )


def ports(site: type[Site], host: Host) -> tuple[int, ...]:
    """Return the TCP ports on which a host's services listen."""
    return (site.ssh_port, *((etcd.PORT, etcd.PEER_PORT, host_files.API_PORT) if host.member else ()))


@dataclass(slots=True)
class Cluster:
    """The hosts of a site, switched on and off together."""

    site: Site
    _powered: dict[str, asyncio.Task[None]] = field(default_factory=dict)
    _processes: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)

    @property
    def laptop(self) -> Path:
        """The operator's home directory, which holds an etcd client certificate."""
        return self.site.folder / "laptop"

    @property
    def ssh(self) -> Path:
        """The operator's .ssh directory, with the key and known_hosts."""
        return self.laptop / ".ssh"

    @property
    def inventory(self) -> Path:
        return self.site.folder / "inventory.yml"

    @property
    def masters(self) -> tuple[Host, ...]:
        return tuple(host for host in self.site.hosts if host.member)

    def create(self) -> None:
        """Write all files of a new cluster, replacing any previous cluster in the directory."""
        remove_hosts_directory(self.site.folder)
        shutil.rmtree(self.laptop, ignore_errors=True)
        self.ssh.mkdir(parents=True, mode=0o700)
        create_hosts_directory(self.site.folder, isolated=self.site.isolated)
        operator = asyncssh.generate_private_key("ssh-ed25519")
        key = self.ssh / "id_ed25519"
        key.touch(mode=0o600)  # OpenSSH refuses a key that others can read
        operator.write_private_key(str(key))
        ca = CertificateAuthority.new("demo authority")
        (self.laptop / "ca.crt").write_bytes(ca.pem)
        ca.issue(self.laptop / "client", ["laptop"])
        trust = host_files.Trust(ca, operator)
        keys = {host.address: host_files.write_host_files(self.site, host, trust) for host in self.site.hosts}
        known_hosts = "".join(f"{self._known_hosts_name(address)} {key}\n" for address, key in keys.items())
        (self.ssh / "known_hosts").write_text(known_hosts)
        self.inventory.write_text(inventory(NAME, self.site))

    def _known_hosts_name(self, address: str) -> str:
        return address if self.site.ssh_port == 22 else f"[{address}]:{self.site.ssh_port}"

    async def switch_on(self) -> None:
        """Start every host, and restart it whenever it reboots. Raises NotUpError if a host does not respond."""
        self.site.prepare()
        for host in self.site.hosts:
            self._powered[host.name] = asyncio.create_task(self._keep_powered(host))
        await asyncio.gather(*(self.wait_for_ssh(host) for host in self.site.hosts))

    async def _keep_powered(self, host: Host) -> None:
        while True:
            process = self._processes[host.name] = self.site.switch_on(host)
            while process.poll() is None:
                await asyncio.sleep(POLL_S)
            await asyncio.sleep(POWER_CYCLE_S)

    async def switch_off(self) -> None:
        """Stop all processes of this cluster."""
        for power in self._powered.values():
            power.cancel()
        for process in self._processes.values():
            self.site.switch_off(process)

    @contextlib.asynccontextmanager
    async def without_power(self, host: Host) -> AsyncIterator[None]:
        self._powered[host.name].cancel()
        self.site.switch_off(self._processes[host.name])
        yield
        self._powered[host.name] = asyncio.create_task(self._keep_powered(host))

    async def wait_for_ssh(self, host: Host, timeout_s: float = 120.0) -> None:
        """Wait until the host accepts SSH commands. Raises NotUpError."""
        deadline = time.monotonic() + timeout_s
        while True:
            try:
                await self.run(host, "true")
            except (OSError, asyncssh.Error) as error:
                if time.monotonic() > deadline:
                    raise NotUpError(f"{host.name} does not respond on {host.address}: {error}") from error
                await asyncio.sleep(POLL_S)
            else:
                return

    @contextlib.asynccontextmanager
    async def connected(self, host: Host) -> AsyncIterator[asyncssh.SSHClientConnection]:
        """Connect to one host as the operator."""
        async with asyncssh.connect(
            host.address,
            self.site.ssh_port,
            username="root",
            client_keys=[str(self.ssh / "id_ed25519")],
            known_hosts=str(self.ssh / "known_hosts"),
            agent_path=None,
            config=None,
        ) as connection:
            yield connection

    async def run(self, host: Host, command: str) -> str:
        """Return what a shell command on the host prints. Raises asyncssh.ProcessError if it fails."""
        async with self.connected(host) as connection:
            result = await connection.run(command, check=True)
        return str(result.stdout)

    def member(self, host: Host) -> Member:
        """Return a client for the host's etcd member."""
        return Member(host.address, self.laptop)

    async def wait_healthy(self, masters: Iterable[Host], timeout_s: float = 120.0) -> None:
        """Wait until each of these members serves a quorum read. Raises NotUpError."""
        deadline = time.monotonic() + timeout_s
        for host in masters:
            while True:
                try:
                    await asyncio.to_thread(self.member(host).revision)
                    break
                except MemberUnavailableError as error:
                    if time.monotonic() > deadline:
                        raise NotUpError(f"etcd on {host.name}: {error}") from error
                    await asyncio.sleep(POLL_S)
