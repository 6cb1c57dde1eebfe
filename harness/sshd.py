"""A real OpenSSH server on loopback with temporary keys and users, started and stopped by the tests."""

import contextlib
import os
import pwd
import shutil
import signal
import socket
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from harness.ports import free_ports
from harness.programs import UNPACKED

CONFIG = """
ListenAddress 127.0.0.1
Port {port}
HostKey {folder}/host_key
PidFile none
AuthorizedKeysFile {folder}/authorized_keys
StrictModes no
UsePAM no
PasswordAuthentication no
KbdInteractiveAuthentication no
PermitRootLogin yes
PermitUserRC no
PrintMotd no
Subsystem sftp internal-sftp
MaxSessions {max_sessions}
LogLevel VERBOSE
SetEnv "HOME={folder}" "PATH={path}"
"""
# HOME is overridden so that no user's .bashrc slows down a login or prints anything.

FAKE_ROOT_ID = """#!/bin/sh
# Stand-in for id(1): reports an ordinary user as root, so that the product does not call sudo.
[ "$*" = -u ] || exec /usr/bin/id "$@"
echo 0
"""


def free_port() -> int:
    (port,) = free_ports(1)
    return port


def make_key(path: Path, *, kind: str = "ed25519", passphrase: str = "") -> str:
    """Create a key pair and return the public key line."""
    path.unlink(missing_ok=True)
    argv = ["ssh-keygen", "-q", "-t", kind, "-N", passphrase, "-C", "throw-away", "-f", str(path)]
    subprocess.run(argv, check=True, stdin=subprocess.DEVNULL)
    return path.with_name(path.name + ".pub").read_text()


def fingerprint(path: Path) -> str:
    """Return the fingerprint that ssh-keygen computes, as an independent check of the product's."""
    result = subprocess.run(["ssh-keygen", "-lf", str(path)], check=True, capture_output=True, text=True)
    return result.stdout.split()[1]


@dataclass
class Sshd:
    """One sshd. ``directory`` holds its host key, the client's key and a matching known_hosts file."""

    directory: Path
    port: int
    process: subprocess.Popen[bytes] | None = None
    max_sessions: int = 10
    address: str = "127.0.0.1"
    options: str = ""  # lines that take precedence over CONFIG

    @classmethod
    def make(cls, directory: Path, *, max_sessions: int = 10, address: str = "127.0.0.1", options: str = "") -> Self:
        directory.mkdir(parents=True, exist_ok=True)
        directory.chmod(0o755)
        make_key(directory / "host_key")
        (directory / "authorized_keys").write_text(make_key(directory / "id"))
        server = cls(directory, free_port(), max_sessions=max_sessions, address=address, options=options)
        server.write_known_hosts()
        server.start()
        return server

    @property
    def key(self) -> Path:
        return self.directory / "id"

    @property
    def known_hosts(self) -> Path:
        return self.directory / "known_hosts"

    @property
    def log(self) -> str:
        return (self.directory / "log").read_text(errors="replace")

    def write_known_hosts(self) -> None:
        public = (self.directory / "host_key.pub").read_text()
        self.known_hosts.write_text(f"[{self.address}]:{self.port} {public}")

    def start(self) -> None:
        binary = shutil.which("sshd")
        if binary is None:
            raise RuntimeError("these tests need OpenSSH's server: run them with `make test`")
        config = self.directory / "sshd_config"
        text = CONFIG.format(port=self.port, folder=self.directory, max_sessions=self.max_sessions, path=self._path())
        config.write_text(self.options + text.replace("ListenAddress 127.0.0.1", f"ListenAddress {self.address}"))
        argv = [*self._privilege_separation(), binary, "-D", "-f", str(config), "-E", str(self.directory / "log")]
        self.process = subprocess.Popen(argv, stdin=subprocess.DEVNULL)
        for _ in range(200):
            with contextlib.suppress(OSError), socket.create_connection((self.address, self.port)):
                return
            if self.process.poll() is not None:
                break
            time.sleep(0.02)
        raise RuntimeError(f"sshd does not start: {self.log}")

    def _path(self) -> str:
        """Return the PATH of a login."""
        system = f"/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:{UNPACKED}"
        if os.getuid() == 0:
            return system
        (self.directory / "bin").mkdir(exist_ok=True)
        (self.directory / "bin/id").write_text(FAKE_ROOT_ID)
        (self.directory / "bin/id").chmod(0o755)
        return f"{self.directory}/bin:{system}"

    def _privilege_separation(self) -> list[str]:
        """Return a command prefix that provides the `sshd` user, which root's sshd needs, if that user is missing."""
        if os.getuid() != 0:
            return []
        Path("/run/sshd").mkdir(mode=0o755, exist_ok=True)
        if any(user.pw_name == "sshd" for user in pwd.getpwall()):
            return []
        users = self.directory / "passwd"
        users.write_text(Path("/etc/passwd").read_text() + "sshd:x:65533:65534::/run/sshd:/usr/sbin/nologin\n")
        return ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/passwd && exec "$@"', str(users)]

    def stop(self) -> None:
        """Stop the server and its sessions."""
        assert self.process is not None
        while self.kill_sessions():  # kill the sessions first, because they outlive the server
            time.sleep(0.01)
        self.process.terminate()
        self.process.wait(10)
        # A child that was forked at the last moment still listens, and would pass for the next server.
        with contextlib.suppress(ConnectionError):
            for _ in range(100):
                socket.create_connection((self.address, self.port), timeout=5).close()
                time.sleep(0.05)

    def freeze(self) -> None:
        """Suspend every session's sshd. To the client, this looks like a network that drops all packets."""
        assert self.process is not None
        for session in children(self.process.pid):
            _signal(session, signal.SIGSTOP)

    def kill_sessions(self) -> int:
        """Kill every session's sshd, as if the network had failed. Return the number of sessions."""
        assert self.process is not None
        sessions = children(self.process.pid)
        for session in sessions:
            for pid in (*children(session), session):  # the unprivileged child first
                if _is_sshd(pid):
                    _signal(pid, signal.SIGKILL)
        return len(sessions)


def children(pid: int) -> list[int]:
    """Return the pids of a process's children, or none if it has just exited (reads then fail with ESRCH)."""
    pids: list[int] = []
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for task in Path(f"/proc/{pid}/task").glob("*/children"):
            pids += [int(child) for child in task.read_text().split()]
    return pids


def _is_sshd(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/comm").read_text().strip() == "sshd"
    except OSError:
        return False


def _signal(pid: int, number: signal.Signals) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


def add_user(name: str, password: str, sudo: str, shell: str = "/bin/bash") -> None:
    """Create a temporary user with a password and a sudoers rule, but no home directory."""
    if os.getuid() != 0 or shutil.which("sudo") is None:
        raise RuntimeError("these tests make users: they need root and sudo (apt-get install sudo)")
    remove_user(name)
    subprocess.run(["useradd", "--no-create-home", "--shell", shell, name], check=True)
    subprocess.run(["chpasswd"], input=f"{name}:{password}\n", text=True, check=True)
    rules = Path(f"/etc/sudoers.d/{name}")
    rules.write_text(sudo.format(name=name))
    rules.chmod(0o440)
    subprocess.run(["visudo", "-cqf", str(rules)], check=True)


def remove_user(name: str) -> None:
    """Undo ``add_user``. This also cleans up after a test run that was killed."""
    Path(f"/etc/sudoers.d/{name}").unlink(missing_ok=True)
    Path(f"/var/lib/sudo/lectured/{name}").unlink(missing_ok=True)
    subprocess.run(["userdel", "--force", name], check=False, capture_output=True)


def login_name() -> str:
    return pwd.getpwuid(os.getuid()).pw_name
