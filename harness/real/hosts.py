"""Start, inspect and remove the containers that are the real lab's hosts. A layout installs the cluster on them."""

import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import asyncssh

from harness.commands import each, run, wait
from harness.lab.hosts import Archive, Host, Keys, login_files
from harness.real.disks.cloud import Cloud
from harness.real.images import HostImage

REPOSITORY = Path(__file__).parents[2]
ENDPOINT = "cp.lab"
"""The host name of kubeadm's control plane endpoint."""
_NAME = "real"
_LABEL = "orchestrator.real"
TIMEOUT_S = 600.0
"""The timeout for one step of starting the hosts, on two shared cores."""
_INOTIFY = Path("/proc/sys/fs/inotify/max_user_instances")
_INOTIFY_BEFORE = Path("/run/orchestrator-real.inotify")
_INOTIFY_WANTED = 1024  # the default, 128 for all of root's processes, is used up by two labs
_CPU_SHARES = 2048
"""Each host weighs as much as two other processes on this machine. With Docker's defaults all hosts together weigh as
much as one, and the members repeatedly lose their leader on a busy machine."""
_VOLUMES = ("/var/lib/containerd", "/var/lib/docker", "/var/lib/kubelet", "/var/lib/etcd", "/mnt/master-pd")
_started_s = time.monotonic()


def log_progress(text: str) -> None:
    """Print a progress line with the elapsed seconds."""
    print(f"real: {time.monotonic() - _started_s:4.0f} s  {text}", file=sys.stderr, flush=True)


def raise_inotify() -> None:
    """Raise the inotify limit, and save the original value to restore when the last lab is removed."""
    current = int(_INOTIFY.read_text())
    if current < _INOTIFY_WANTED:
        _INOTIFY_BEFORE.write_text(f"{current}\n")
        _INOTIFY.write_text(f"{_INOTIFY_WANTED}\n")


def _restore_inotify() -> None:
    others = run(["docker", "ps", "--all", "--quiet", "--filter", f"label={_LABEL}"])
    if not others and _INOTIFY_BEFORE.exists():
        _INOTIFY.write_text(_INOTIFY_BEFORE.read_text())
        _INOTIFY_BEFORE.unlink()


def _cgroup_option(image: HostImage) -> str:
    if image is HostImage.PLAIN:
        return "--volume=/sys/fs/cgroup:/sys/fs/cgroup"
    return "--cgroupns=private"


def _cpu_options() -> list[str]:
    options = [f"--cpu-shares={_CPU_SHARES}"]
    # Shares count only among siblings. With the systemd driver, the hosts' slice already weighs as much as all users.
    if run(["docker", "info", "--format", "{{.CgroupDriver}}"]).strip() == "cgroupfs":
        options.append("--cgroup-parent=/")
    return options


@dataclass(frozen=True, slots=True)
class Hosts:
    """A cluster's hosts by role.

    ``masters`` run an etcd member and ``servers`` run an API server. By default they are the same hosts.
    With ``has_cloud``, they share the stand-in cloud's directory and can use loop devices.
    """

    masters: tuple[Host, ...] = (Host("master-1", 11), Host("master-2", 12), Host("master-3", 13))
    servers: tuple[Host, ...] = masters
    workers: tuple[Host, ...] = (Host("worker-1", 21),)
    bastions: tuple[Host, ...] = ()
    image: HostImage = HostImage.PLAIN
    has_cloud: bool = False

    @classmethod
    def stacked(cls, count: int) -> Hosts:
        """Return ``count`` masters, each with an API server, and one worker."""
        masters = tuple(Host(f"master-{number}", 10 + number) for number in range(1, count + 1))
        return cls(masters, masters)

    @property
    def control(self) -> tuple[Host, ...]:
        """The hosts that a restore stops."""
        return tuple(dict.fromkeys(self.masters + self.servers))

    @property
    def nodes(self) -> tuple[Host, ...]:
        """The hosts that run a kubelet."""
        return self.servers + self.workers

    @property
    def all(self) -> tuple[Host, ...]:
        return self.control + self.workers + self.bastions


@dataclass(frozen=True, slots=True)
class Machines:
    """The hosts' containers. ``name`` prefixes their names, and ``subnet`` is the first three octets of their IPs."""

    name: str = _NAME
    subnet: str = "172.30.87"
    hosts: Hosts = field(default_factory=Hosts)

    @classmethod
    def from_environment(cls, hosts: Hosts) -> Machines:
        """Return the machines selected by REAL and REAL_SUBNET."""
        return cls(os.environ.get("REAL", _NAME), os.environ.get("REAL_SUBNET", "172.30.87"), hosts)

    @property
    def directory(self) -> Path:
        """The directory for keys, certificates, the inventory and run logs. Only its owner can read it."""
        base = REPOSITORY / ".real"
        return base if self.name == _NAME else base / self.name

    @property
    def cloud(self) -> Path:
        return self.directory / "cloud"

    @property
    def addresses(self) -> dict[str, str]:
        return {host.name: f"{self.subnet}.{host.number}" for host in self.hosts.all}

    def container(self, host: str) -> str:
        return f"{self.name}-{host}"

    # -- start and stop

    def up(self, programs: Callable[[Host], Mapping[str, Path]]) -> None:
        """Start every host with its keys and binaries. ``programs`` maps paths on a host to local binaries."""
        self.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        keys = Keys(host_keys={host.name: asyncssh.generate_private_key("ssh-ed25519") for host in self.hosts.all})
        keys.write(self.directory, self.addresses)
        bridge = f"com.docker.network.bridge.name=br-{self.name}"
        run(["docker", "network", "create", "--subnet", f"{self.subnet}.0/24", "--opt", bridge, self.name])
        each(self.hosts.all, lambda host: self.create(host, keys, programs(host)))
        each(self.hosts.all, lambda host: self._wait_booted(host.name))

    def down(self) -> None:
        """Remove the containers, their volumes, the network and the keys. Keep the logs of past runs."""
        label = f"label={_LABEL}={self.name}"
        containers = run(["docker", "ps", "--all", "--quiet", "--filter", label]).split()
        if containers:
            run(["docker", "rm", "--force", "--volumes", *containers])
        if self.name in run(["docker", "network", "ls", "--format", "{{.Name}}"]).split():
            run(["docker", "network", "rm", self.name])
        _restore_inotify()
        Cloud(self.cloud).remove()
        shutil.rmtree(self.directory / "bin", ignore_errors=True)
        for path in self.directory.glob("*"):
            if path.is_file():
                path.unlink()

    def create(self, host: Host, keys: Keys, programs: Mapping[str, Path]) -> None:
        tar = Archive()
        login_files(tar, host.name, keys)
        run([
            *("docker", "create", "--name", self.container(host.name), "--hostname", host.name, "--tty"),
            *("--label", f"{_LABEL}={self.name}", "--restart", "always", "--stop-signal", "SIGRTMIN+3"),
            *("--network", self.name, "--ip", self.addresses[host.name], "--sysctl", "net.ipv4.ip_forward=1"),
            *("--cap-add", "SYS_ADMIN", "--cap-add", "NET_ADMIN", "--cap-add", "SYS_PTRACE"),
            *("--security-opt", "seccomp=unconfined", "--security-opt", "apparmor=unconfined"),
            *("--security-opt", "label=disable", "--init=false"),
            *_cpu_options(),
            *("--tmpfs", "/run", "--tmpfs", "/run/lock"),
            _cgroup_option(self.hosts.image),
            *self._cloud_options(),
            *(f"--volume={path}" for path in _VOLUMES),
            *(f"--volume={program}:{path}:ro" for path, program in programs.items()),
            *(f"--add-host={name}:{address}" for name, address in self.addresses.items() if name != host.name),
            f"--add-host={ENDPOINT}:{self.addresses[self.hosts.servers[0].name]}",
            self.hosts.image.tag,
        ])  # fmt: skip
        run(["docker", "cp", "-", f"{self.container(host.name)}:/"], tar.finish())
        run(["docker", "start", self.container(host.name)])

    def _cloud_options(self) -> list[str]:
        if not self.hosts.has_cloud:
            return []
        return [f"--volume={self.cloud}:/cloud", "--device=/dev/loop-control", "--device-cgroup-rule=b 7:* rwm"]

    def _wait_booted(self, host: str) -> None:
        ready = ["systemctl", "is-active", "--quiet", "real-host.service", "ssh.service"]
        wait(lambda: self.succeeds(host, ready), f"systemd on {host}", TIMEOUT_S)

    # -- inspect and modify

    def exec(self, host: str, argv: Iterable[str], stdin: bytes = b"", within_s: float = TIMEOUT_S) -> str:
        """Run a command as root and return its standard output. Raises LabError if it fails."""
        return run(["docker", "exec", "-i", self.container(host), *argv], stdin, within_s=within_s)

    def shell(self, host: str, script: str, stdin: bytes = b"") -> str:
        return self.exec(host, ["sh", "-c", script], stdin)

    def write(self, host: str, path: str, content: str | bytes, mode: str = "600") -> None:
        data = content.encode() if isinstance(content, str) else content
        self.shell(host, f"mkdir -p $(dirname {path}) && cat >{path} && chmod {mode} {path}", data)

    def read(self, host: str, path: str) -> bytes:
        return self.exec(host, ["cat", path]).encode()

    def succeeds(self, host: str, argv: Iterable[str]) -> bool:
        result = subprocess.run(["docker", "exec", self.container(host), *argv], capture_output=True, check=False)
        return result.returncode == 0

    def running(self) -> bool:
        """Return whether every host's container is running."""
        names = run(["docker", "ps", "--format", "{{.Names}}"]).split()
        return all(self.container(host.name) in names for host in self.hosts.all)

    @contextmanager
    def half_of_the_cpus(self, host: str) -> Iterator[None]:
        """During the block, let the host weigh as much as all others together. What it does not use stays theirs."""
        shares = _CPU_SHARES * (len(self.hosts.all) - 1)
        run(["docker", "update", f"--cpu-shares={shares}", self.container(host)])
        try:
            yield
        finally:
            run(["docker", "update", f"--cpu-shares={_CPU_SHARES}", self.container(host)])

    def kill(self, host: str) -> None:
        """Cut the host's power."""
        run(["docker", "kill", self.container(host)])

    def wake(self, host: str) -> None:
        """Power on or unpause the host, and wait until it has booted."""
        subprocess.run(["docker", "unpause", self.container(host)], capture_output=True, check=False)
        run(["docker", "start", self.container(host)])
        self._wait_booted(host)
