"""An ssh_config has the same effect with the real `ssh`, with `ssh -G` and asyncssh, and with the built-in parser."""

import asyncio
import os
import re
import resource
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.sshd import CONFIG, Sshd, free_port, login_name, make_key
from orchestrator.adapters.ssh import openssh
from orchestrator.adapters.ssh.connection import Connection, Timeouts
from orchestrator.adapters.ssh.errors import SshError
from orchestrator.adapters.ssh.pool import MAX_CONCURRENT_LOOKUPS, ConnectionPool
from orchestrator.adapters.ssh.route import Endpoint, resolve_host_endpoint
from orchestrator.errors import UsageError
from tests.integration.ssh.conftest import TEXTS, host, inventory

LONG_TIMEOUTS = Timeouts(connect_timeout_s=30, connect_tries=1)
NETCAT = """
import os, select, socket, sys
peer = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
if sys.argv[2:]:
    sys.exit(socket.send_fds(socket.socket(fileno=1), [b"x"], [peer.fileno()]) - 1)
while True:
    for source in select.select([0, peer.fileno()], [], [])[0]:
        data = os.read(source, 65536) or sys.exit()
        os.write(1 if source else peer.fileno(), data)
        os.write(2, b"noise on stderr")
"""
BASE = """
Host m1 gate
HostName 127.0.0.1
Host *
Port {port}
UserKnownHostsFile "{dir}/known hosts"
GlobalKnownHostsFile /dev/null
IdentityAgent none
"""


@dataclass
class Laptop:
    """An operator's files and SSH agent. The agent holds seven wrong keys, then valid keys that have no file."""

    directory: Path
    server: Sshd

    def expand(self, text: str) -> str:
        netcat = shlex.join((sys.executable, "-IS", str(self.directory / "netcat.py")))
        return text.format(dir=self.directory, port=self.server.port, key=self.server.key, nc=netcat)

    def config(self, lines: str) -> Path:
        path = self.directory / "config"
        path.write_bytes(self.expand(lines + BASE).encode())
        return path

    def ssh(self, config: Path, address: str = "m1") -> str | None:
        """Return the key that `ssh` logs in with, or None if the login fails."""
        start = len(self.server.log)
        argv = ["ssh", "-F", str(config), "-o", "BatchMode=yes", address, "true"]
        result = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, check=False)
        return self._accepted(start) if result.returncode == 0 else None

    def endpoint(self, config: Path, address: str = "m1") -> Endpoint:
        unset = {"port": None, "user": None, "key": None, "known_hosts": ()}
        master = host(self.server, config=str(config), **unset).model_copy(update={"address": address})
        return resolve_host_endpoint(master, inventory(master))

    async def log_in(self, endpoint: Endpoint, timeout: Timeouts = LONG_TIMEOUTS) -> str:
        """Return the key that the product logs in with. Raise SshError if the login fails."""
        start = len(self.server.log)
        via = Connection(endpoint.via, None, timeout) if endpoint.via else None
        link = Connection(endpoint, via, timeout)
        try:
            await (await link.ensure_connected()).run("true", check=True)
        finally:
            await link.close()
            if via:
                await via.close()
        return self._accepted(start)

    def _accepted(self, start: int) -> str:
        return " via ".join(re.findall(r"Accepted publickey .* ssh2: (\S+ \S+)", self.server.log[start:]))


@pytest.fixture(scope="module")
def laptop(public_directory: Path) -> Iterator[Laptop]:
    directory = public_directory / "laptop"
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("harness.sshd.CONFIG", f"AcceptEnv TEST_*\n{CONFIG}")
        server = Sshd.make(directory)
    (directory / "netcat.py").write_text(NETCAT)
    host_key = (directory / "host_key.pub").read_text()
    (directory / "known hosts").write_text(f"[127.0.0.1]:{server.port},alias {host_key}")
    agent_keys = [*(f"wrong-{number}" for number in range(7)), "held", "vault", "vault-rsa", "loaded"]
    public = {name: make_key(directory / name, kind="rsa" if "rsa" in name else "ed25519") for name in agent_keys}
    make_key(directory / "signed")
    with (directory / "authorized_keys").open("a") as keys:
        keys.write(f"{public['held']}cert-authority {make_key(directory / 'ca')}")
    with subprocess.Popen(["ssh-agent", "-D", "-a", str(directory / "agent")], stdout=subprocess.PIPE) as agent:
        try:
            assert agent.stdout and agent.stdout.readline()
            environment = os.environ | {"SSH_AUTH_SOCK": str(directory / "agent")}
            sign = ["ssh-keygen", "-q", "-s", "ca", "-I", "test", "-n", login_name()]
            subprocess.run([*sign, "loaded.pub"], cwd=directory, check=True)
            subprocess.run(["ssh-add", "-q", *agent_keys], cwd=directory, env=environment, check=True)
            subprocess.run([*sign, "vault.pub", "vault-rsa.pub", "signed.pub"], cwd=directory, check=True)
            for name in (*agent_keys, "loaded-cert.pub"):
                (directory / name).unlink()
            shutil.copy(server.key, directory / "id-127.0.0.1-m1")
            yield Laptop(directory, server)
        finally:
            agent.terminate()
            server.stop()


@pytest.fixture(autouse=True)
def _environment(laptop: Laptop, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("SHELL", "/bin/sh")
    monkeypatch.setenv("MY_AGENT", str(laptop.directory / "agent"))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)


AGENT = 'IdentityAgent "{dir}/agent"\n'
KEY = 'IdentityFile "{key}"\n'
LOGINS = {
    "public key file": AGENT + 'IdentityFile "{dir}/held.pub"\nIdentitiesOnly yes',
    "named key before those of an agent in a variable": 'IdentityAgent $MY_AGENT\nIdentityFile "{dir}/held"',
    "certificate for the agent's key": AGENT + 'IdentityFile "{dir}/vault"\nCertificateFile "{dir}/vault-cert.pub"',
    "certificate beside the agent's RSA key": AGENT + 'IdentityFile "{dir}/vault-rsa"\nIdentitiesOnly yes',
    "certificate beside a key file": 'IdentityFile "{dir}/signed"',
    "tokens": 'IdentityFile "{dir}/id-%h-%n"',
    "shell syntax in a proxy": KEY + "ProxyCommand={nc} $(printf '%%s' \"${{UNSET:-%p}}\") # it's a comment",
    "proxy that passes its socket": KEY + "ProxyUseFdpass yes\nProxyCommand {nc} %p pass",
    "proxy before jump": KEY + "Host m1\nProxyCommand {nc} %p\nProxyJump gate",
    "jump before proxy": KEY + "Host m1\nProxyJump gate\nProxyCommand false",
    "no proxy before jump": KEY + "Host m1\nProxyCommand none\nProxyJump gate",
    "jump behind a proxy": KEY + "Host m1\nProxyJump gate\nHost gate\nProxyCommand {nc} %p",
    "alias and algorithms": KEY + "HostKeyAlias ALIAS\nHostKeyAlgorithms +ssh-rsa\nMACs -*sha1*\nRekeyLimit 1G",
    "CRLF and accents": '# J\u00f6rg\'s\u2028Port 1\r\n\tidentityfile = "{key}"\r\nSetEnv A=b C=d\r',
}
REFUSALS = {
    "no agent": 'IdentityFile "{dir}/held.pub"',
    "only another key": AGENT + 'IdentityFile "{dir}/wrong-0.pub"\nIdentitiesOnly yes',
    "other host key type": KEY + "HostKeyAlgorithms ecdsa-sha2-nistp256",
    "host key type removed": KEY + "HostKeyAlgorithms -*ed25519*",
    "other key exchange": KEY + "KexAlgorithms diffie-hellman-group14-sha1",
    "other address family": KEY + "AddressFamily inet6",
    "keys turned off": KEY + "PubkeyAuthentication no",
    "keys not preferred": KEY + "PreferredAuthentications password",
}
SAME_SETTINGS = {
    "patterns": "Host m? !m2\nUser one\nHost * !m1\nBindAddress 127.0.0.2\nHost *\nUser two",
    "conditions": "HostName %h.example\nMatch host *.example !originalhost m2 user *\nUser one\nMatch !all\nPort 1",
    "commands": 'Match exec "test %n = m2"\nUser one\nMatch exec "test %n = m1"\nUser two',
    "final pass": "Match final host 127.0.0.1\nUser one\n" + KEY,
    "included files": 'Include "{dir}/included-*" "{dir}/missing"\nConnectTimeout 1m30s # after them',
    "switches": "TCPKeepAlive no\nChallengeResponseAuthentication no\nPasswordAuthentication no\nIdentityAgent none",
    "lists": 'SendEnv A B\nSendEnv C\nSetEnv "D=e f" G=h=i\nSetEnv J=k\nRekeyLimit 4096 60\nIdentityFile ~/%r-%p',
}


def resolve_both_ways(laptop: Laptop, config: Path, monkeypatch: pytest.MonkeyPatch) -> list[Endpoint]:
    """Return the route resolved by `ssh -G` alone, and the route resolved without OpenSSH installed."""
    with monkeypatch.context() as patch:
        patch.delattr(openssh, "read_config")
        resolved = laptop.endpoint(config)
    with monkeypatch.context() as patch:
        patch.setenv("PATH", "/nonexistent")
        return [resolved, laptop.endpoint(config)]


@pytest.mark.parametrize("case", LOGINS)
async def test_login_uses_same_key_as_ssh(laptop: Laptop, case: str, monkeypatch: pytest.MonkeyPatch) -> None:
    config = laptop.config(LOGINS[case])
    expected = laptop.ssh(config)
    assert expected
    for endpoint in resolve_both_ways(laptop, config, monkeypatch):
        assert await laptop.log_in(endpoint) == expected


@pytest.mark.parametrize("case", REFUSALS)
async def test_login_fails_when_ssh_fails(laptop: Laptop, case: str, monkeypatch: pytest.MonkeyPatch) -> None:
    config = laptop.config(REFUSALS[case])
    assert laptop.ssh(config) is None
    for endpoint in resolve_both_ways(laptop, config, monkeypatch):
        with pytest.raises(SshError):
            await laptop.log_in(endpoint)


@pytest.mark.parametrize("case", SAME_SETTINGS)
def test_built_in_parser_agrees_with_ssh(laptop: Laptop, case: str, monkeypatch: pytest.MonkeyPatch) -> None:
    (laptop.directory / "included-1").write_text("User one\nHost other\nPort 1\n")
    (laptop.directory / "included-2").write_text("User two\nHostKeyAlias two\nHost other\n")
    from_ssh, built_in = resolve_both_ways(laptop, laptop.config(SAME_SETTINGS[case]), monkeypatch)
    assert built_in.settings == from_ssh.settings


async def test_options_reach_the_connection(laptop: Laptop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TEST_SENT", "sent")
    config = laptop.config(
        KEY + "Ciphers aes192-ctr\nMACs hmac-sha2-512\nBindAddress 127.0.0.2\n"
        'SendEnv TEST_S*\nSetEnv "TEST_GIVEN=a b=c"'
    )
    for endpoint in resolve_both_ways(laptop, config, monkeypatch):
        link = Connection(endpoint, None, LONG_TIMEOUTS)
        try:
            connection = await link.ensure_connected()
            result = await connection.run('echo "${SSH_CLIENT%% *},$TEST_SENT,$TEST_GIVEN"')
            assert result.stdout == "127.0.0.2,sent,a b=c\n"
            assert connection.get_extra_info("send_cipher") == "aes192-ctr"
            assert connection.get_extra_info("send_mac") == "hmac-sha2-512"
        finally:
            await link.close()


async def test_certificate_in_the_agent_is_offered_for_its_key(laptop: Laptop) -> None:
    config = laptop.config(AGENT + 'IdentityFile "{dir}/loaded.pub"\nIdentitiesOnly yes')
    assert (await laptop.log_in(laptop.endpoint(config))).startswith("ED25519-CERT ")


async def test_canonical_name_selects_its_settings(laptop: Laptop) -> None:
    """OpenSSH canonicalizes the address 127.1 without a name server."""
    config = laptop.config("CanonicalizeHostname yes\nHost 127.0.0.1\n" + KEY)
    assert await laptop.log_in(laptop.endpoint(config, "127.1")) == laptop.ssh(config, "127.1")


async def test_configured_key_file_is_tried_before_agent_keys(laptop: Laptop) -> None:
    assert await laptop.log_in(laptop.endpoint(laptop.config(AGENT + KEY)))


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
async def test_config_with_a_bom_is_read(laptop: Laptop, encoding: str) -> None:
    config = laptop.config(KEY)
    config.write_text(config.read_text(), encoding, newline="\r\n")
    assert await laptop.log_in(laptop.endpoint(config))


@pytest.mark.parametrize(
    "text",
    [
        "{entry}\n@revoked * {key} gestohlen, J\u00f6rg\n",
        "@revoked *\t{key}\r\n{entry} caf\u00e9\r\n",
        "127.0.0.1 {key}\n@revoked {entry}\n",
    ],
)
async def test_revoked_key_is_refused_like_ssh_does(laptop: Laptop, tmp_path: Path, text: str) -> None:
    key = " ".join((laptop.directory / "host_key.pub").read_text().split()[:2])
    (tmp_path / "known").write_bytes(text.format(key=key, entry=f"[127.0.0.1]:{laptop.server.port} {key}").encode())
    config = laptop.config(f'{KEY}UserKnownHostsFile "{tmp_path}/known"')
    assert laptop.ssh(config) is None
    with pytest.raises(SshError, match="host key revoked"):
        await laptop.log_in(laptop.endpoint(config))


async def test_stderr_of_a_proxy_is_in_the_error(laptop: Laptop) -> None:
    config = laptop.config("ProxyCommand sh -c 'printf \"Token has\\nexpired\\033\\n\" >&2; exit 255'")
    with pytest.raises(SshError, match=r"ProxyCommand failed with exit status 255: Token has expired$"):
        await laptop.log_in(laptop.endpoint(config))


async def test_hanging_proxy_is_stopped_with_its_children(laptop: Laptop, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "alive")
    config = laptop.config(f"ProxyCommand sh -c 'sleep 600 3>\"$0\" & wait' '{tmp_path}/alive'")
    login = asyncio.create_task(laptop.log_in(laptop.endpoint(config)))
    with await asyncio.to_thread((tmp_path / "alive").open) as alive:
        login.cancel()
        assert await asyncio.to_thread(alive.read) == ""


def test_name_with_shell_syntax_never_reaches_a_proxy(laptop: Laptop) -> None:
    with pytest.raises(UsageError, match="a shell would interpret"):
        laptop.endpoint(laptop.config("HostName a;b\nProxyCommand false %h"))


async def test_connect_timeout_of_ssh_config_extends_login_timeout(laptop: Laptop) -> None:
    endpoint = laptop.endpoint(laptop.config(KEY + "ConnectTimeout 1m"))
    assert await laptop.log_in(endpoint, Timeouts(connect_timeout_s=1e-6))


async def test_unknown_host_behind_a_proxy_is_added_with_ssh(laptop: Laptop, tmp_path: Path) -> None:
    config = laptop.config(f'{KEY}UserKnownHostsFile "{tmp_path}/known"\nProxyCommand {{nc}} %p')
    with pytest.raises(SshError, match="then add it: ssh -F") as raised:
        await laptop.log_in(laptop.endpoint(config))
    command = raised.value.detail.partition("then add it: ")[2].replace("Checking=ask", "Checking=accept-new")
    subprocess.run(["sh", "-c", command], stdin=subprocess.DEVNULL, capture_output=True, check=True)
    assert await laptop.log_in(laptop.endpoint(config))


async def test_lookups_are_concurrent_and_bounded(laptop: Laptop, tmp_path: Path) -> None:
    marks, probe = tmp_path / "marks", tmp_path / "probe"
    probe.write_text(
        f"echo 1 >>'{marks}'; until [ $(wc -l <'{marks}') -ge {MAX_CONCURRENT_LOOKUPS} ]; do sleep 0.05; "
        f"done; echo -1 >>'{marks}'"
    )
    config, port = laptop.config(f"HostName 127.0.0.1\nMatch exec \"sh '{probe}'\""), free_port()
    hosts = [host(laptop.server, name=f"m{n}", address=f"m{n}", port=port, config=str(config)) for n in range(12)]
    async with ConnectionPool(inventory(*hosts), TEXTS, None, timeouts=LONG_TIMEOUTS) as pool:
        await pool.open([master.name for master in hosts])
    deltas = [int(mark) for mark in marks.read_text().split()]
    assert deltas.count(1) == len(hosts)
    assert max(sum(deltas[:end]) for end in range(len(deltas))) == MAX_CONCURRENT_LOOKUPS


async def test_open_files_limit_is_raised(laptop: Laptop) -> None:
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, limits[1]))
    try:
        async with ConnectionPool(inventory(host(laptop.server)), TEXTS, None):
            assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] >= min(4096, limits[1])
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
