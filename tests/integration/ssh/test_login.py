"""Connecting to a host over a real sshd: host keys, logins, ssh_config and bastions."""

import asyncio
import shlex
import socket
import subprocess
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing, suppress
from itertools import accumulate
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from harness.next_steps import choices_of, render_after
from harness.sshd import CONFIG, Sshd, fingerprint, free_port, login_name, make_key
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.local_socket import is_listening
from orchestrator.adapters.ssh.connection import Connection, Timeouts
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.adapters.ssh.route import resolve_host_endpoint
from orchestrator.cli.choices import render_remedy
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.inventory.ssh_command import SshRoute
from orchestrator.core.model.outcome import ActionResult, Command, Failure, Output
from orchestrator.core.scripts import Scripts
from orchestrator.distros import DISTROS
from orchestrator.engine.observe import observe, raise_if_unreachable
from orchestrator.errors import LoginError, UnreachableError, UsageError
from orchestrator.ports import Remote
from tests.integration.ssh.conftest import SHORT_TIMEOUTS, TEXTS, check_every_operation, host, inventory
from tests.support.logins import log_in_all

ONE_TRY = Timeouts(connect_timeout_s=1, connect_tries=1, reconnect_s=1)
ONE_LONG_TRY = Timeouts(connect_timeout_s=15, connect_tries=1, reconnect_s=1)
"""For logins that must succeed, which can take seconds on a busy machine."""


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An operator's home directory with no known hosts, and no SSH agent."""
    (tmp_path / "home" / ".ssh").mkdir(parents=True)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    return tmp_path / "home"


@pytest.fixture
def server(public_directory: Path) -> Iterator[Sshd]:
    """A server of the test's own, which the test may modify."""
    new_server = Sshd.make(public_directory / f"server-{free_port()}")
    yield new_server
    new_server.stop()


@asynccontextmanager
async def connect(
    *hosts: Host, timeout: Timeouts = SHORT_TIMEOUTS
) -> AsyncIterator[tuple[ConnectionPool, Remote | Output]]:
    """Open a connection pool. Yield the pool and the result of connecting to the first host."""
    async with ConnectionPool(inventory(*hosts), TEXTS, None, timeouts=timeout) as pool:
        yield pool, (await log_in_all(pool, [hosts[0].name]))[hosts[0].name]


async def connection_failure(*hosts: Host, timeout: Timeouts = SHORT_TIMEOUTS) -> Output:
    async with connect(*hosts, timeout=timeout) as (_, output):
        assert isinstance(output, Output)
        assert output.exit_code is None
        return output


async def echo_hello(remote: Remote | Output) -> str:
    assert not isinstance(remote, Output), remote.detail
    return (await remote.query(Command(("echo", "hello"), as_root=False))).text


# --- host keys -------------------------------------------------------------------------------------------


async def test_fingerprint_is_reported(sshd: Sshd) -> None:
    async with connect(host(sshd)) as (pool, remote):
        assert await echo_hello(remote) == "hello\n"
        assert pool.fingerprint("master-1") == fingerprint(sshd.directory / "host_key.pub")


async def test_unknown_key_is_refused_with_command_to_add_it(sshd: Sshd, tmp_path: Path) -> None:
    file = tmp_path / "known hosts"
    output = await connection_failure(host(sshd, known_hosts=(str(file),)))
    assert output.failure is Failure.HOST_KEY
    assert fingerprint(sshd.directory / "host_key.pub") in output.detail
    add_command = output.detail.partition("then add it: ")[2]
    subprocess.run(["sh", "-c", add_command], check=True, capture_output=True)
    async with connect(host(sshd, known_hosts=(str(file),))) as (_, remote):
        assert await echo_hello(remote) == "hello\n"


async def test_changed_key_is_refused_with_command_to_remove_old_one(server: Sshd) -> None:
    old = fingerprint(server.directory / "host_key.pub")
    server.stop()
    make_key(server.directory / "host_key")
    server.start()
    output = await connection_failure(host(server))
    new = fingerprint(server.directory / "host_key.pub")
    assert output.failure is Failure.HOST_KEY
    assert "changed" in output.detail and output.detail.count(old) == 1 and new in output.detail
    remove_command = output.detail.partition("delete the old key (")[2].partition(")")[0]
    assert remove_command == f"ssh-keygen -R '[127.0.0.1]:{server.port}' -f {shlex.quote(str(server.known_hosts))}"
    removal, login = render_after()(output.next_step).split(" && ")
    assert removal == remove_command
    assert "StrictHostKeyChecking=ask" in login
    subprocess.run(shlex.split(remove_command), check=True, capture_output=True)
    assert "unknown host key" in (await connection_failure(host(server))).detail


async def test_key_of_other_type_counts_as_changed(server: Sshd) -> None:
    old = fingerprint(server.directory / "host_key.pub")
    server.stop()
    make_key(server.directory / "host_key", kind="ecdsa")
    server.start()
    output = await connection_failure(host(server))
    assert output.failure is Failure.HOST_KEY
    assert old in output.detail and fingerprint(server.directory / "host_key.pub") in output.detail


async def test_host_certificate_needs_a_trusted_ca_and_the_hosts_name(
    server: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ca, other_ca = make_key(tmp_path / "ca"), make_key(tmp_path / "other")
    sign = ["ssh-keygen", "-q", "-s", str(tmp_path / "ca"), "-h", "-I", "test", "-n", "127.0.0.1"]
    subprocess.run([*sign, str(server.directory / "host_key.pub")], check=True)
    monkeypatch.setattr("harness.sshd.CONFIG", f'HostCertificate "{{folder}}/host_key-cert.pub"{CONFIG}')
    server.stop()
    server.start()
    server.known_hosts.write_text(f"@cert-authority * {ca}")
    async with connect(host(server)) as (_, remote):
        assert await echo_hello(remote) == "hello\n"
    (tmp_path / "config").write_text("HostKeyAlias another-name\n")
    assert (await connection_failure(host(server, config=str(tmp_path / "config")))).failure is Failure.HOST_KEY
    for entries in (f"@cert-authority * {other_ca}", f"@cert-authority * {ca}@revoked * {ca}", f"* {ca}"):
        server.known_hosts.write_text(entries)
        assert (await connection_failure(host(server))).failure is Failure.HOST_KEY


async def test_host_certificate_without_principals_needs_the_plain_key(
    server: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ca = make_key(tmp_path / "ca")
    sign = ["ssh-keygen", "-qs", tmp_path / "ca", "-h", "-I", "test", server.directory / "host_key.pub"]
    subprocess.run(sign, check=True)
    monkeypatch.setattr("harness.sshd.CONFIG", f'HostCertificate "{{folder}}/host_key-cert.pub"{CONFIG}')
    server.stop()
    server.start()
    known = server.known_hosts.read_text()
    server.known_hosts.write_text(f"@cert-authority * {ca}")
    assert "has no principals" in (await connection_failure(host(server))).detail
    server.known_hosts.write_text(f"@cert-authority * {ca}{known}")
    async with connect(host(server)) as (_, remote):
        assert await echo_hello(remote) == "hello\n"


@pytest.mark.parametrize(
    ("signer", "options", "fault"),
    [
        ("ca", "-n another-name", "principal mismatch"),
        ("ca", "-n 127.0.0.1 -V 20200101:20200102", "expired"),
        ("other", "-n 127.0.0.1", "CA key is not trusted"),
    ],
)
async def test_unfit_certificate_falls_back_to_the_plain_key_as_in_ssh(
    server: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, signer: str, options: str, fault: str
) -> None:
    keys = {name: make_key(tmp_path / name) for name in ("ca", "other")}
    public = server.directory / "host_key.pub"
    subprocess.run(["ssh-keygen", "-qs", tmp_path / signer, "-h", "-I", "test", *options.split(), public], check=True)
    monkeypatch.setattr("harness.sshd.CONFIG", f'HostCertificate "{{folder}}/host_key-cert.pub"{CONFIG}')
    server.stop()
    server.start()
    known = server.known_hosts.read_text()
    ssh = ["ssh", "-F", "none", "-o", "BatchMode=yes", "-o", f'UserKnownHostsFile="{server.known_hosts}"']
    ssh += ["-o", "UpdateHostKeys=no", "-i", str(server.key), "-p", str(server.port), "127.0.0.1", "true"]
    refusals = {
        known: "",
        f"127.0.0.1 {public.read_text()}": "",
        "": f"{fault}); unknown host key ssh-ed25519 {fingerprint(public)}",
        f"* {keys['other']}": f"host key changed: it shows ssh-ed25519 {fingerprint(public)}",
        f"{known}@revoked * {keys[signer]}": "host key revoked",
        f"{known}@revoked * {public.read_text()}": "host key revoked",
    }
    for entries, refusal in refusals.items():
        server.known_hosts.write_text(f"@cert-authority * {keys['ca']}{entries}")
        by_ssh = subprocess.run(ssh, check=False, capture_output=True, stdin=subprocess.DEVNULL)
        assert by_ssh.returncode == (255 if refusal else 0), (entries, by_ssh.stderr)
        if refusal:
            assert refusal in (await connection_failure(host(server))).detail
        else:
            async with connect(host(server)) as (_, remote):
                assert await echo_hello(remote) == "hello\n"


@asynccontextmanager
async def hanging_up_with_its_offer(server: Sshd) -> AsyncIterator[Sshd]:
    """Yield the server behind a relay that delivers its offer and the end of the stream together."""

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError):
            while data := await reader.read(65536):
                writer.write(data)

    async def relay(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        from_server, to_server = await asyncio.open_connection(server.address, server.port)
        with closing(to_client), closing(to_server):
            forwarding = asyncio.create_task(copy(from_client, to_server))
            to_client.write(await from_server.readline())
            to_client.write(await from_server.read())
            to_client.write_eof()
            await forwarding

    relayed = Sshd(server.directory, free_port())
    relayed.write_known_hosts()
    async with await asyncio.start_server(relay, relayed.address, relayed.port):
        yield relayed


@pytest.mark.parametrize(
    ("option", "ours", "theirs"),
    [
        ("KexAlgorithms", "ecdh-sha2-nistp256", "curve25519-sha256"),
        ("Ciphers", "aes128-ctr", "aes256-ctr"),
        ("MACs", "hmac-sha2-256\nCiphers aes128-ctr", "hmac-sha2-512"),
        ("HostKeyAlgorithms", "rsa-sha2-512", "ssh-ed25519"),
    ],
)
async def test_lack_of_a_shared_algorithm_is_named(
    server: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, option: str, ours: str, theirs: str
) -> None:
    monkeypatch.setattr("harness.sshd.CONFIG", f"{option} {theirs}{CONFIG}")
    server.stop()
    server.start()
    (tmp_path / "config").write_text(f"{option} {ours}\n")
    async with hanging_up_with_its_offer(server) as relayed:
        output = await connection_failure(host(relayed, config=str(tmp_path / "config")))
    assert f"algorithm is shared: the host offers {theirs}; extend {option}" in output.detail


async def test_operators_hashed_known_hosts_are_read_despite_a_broken_line(sshd: Sshd, home: Path) -> None:
    file = home / ".ssh" / "known_hosts"
    file.write_text(sshd.known_hosts.read_text())
    subprocess.run(["ssh-keygen", "-H", "-f", str(file)], check=True, capture_output=True)
    assert "127.0.0.1" not in file.read_text()
    file.write_text(f"broken\na broken line\n{file.read_text()}")
    async with connect(host(sshd, known_hosts=())) as (_, remote):
        assert await echo_hello(remote) == "hello\n"


@pytest.mark.parametrize(
    "options",
    [
        "UserKnownHostsFile none\nGlobalKnownHostsFile none",
        "UserKnownHostsFile /dev/null\nGlobalKnownHostsFile /dev/null",
        "UserKnownHostsFile none\nStrictHostKeyChecking no",
    ],
)
async def test_ssh_config_cannot_disable_host_key_check(sshd: Sshd, home: Path, options: str) -> None:
    (home / ".ssh" / "known_hosts").write_text(sshd.known_hosts.read_text())
    config = home / ".ssh" / "config"
    config.write_text(f"Host *\n{options}\n")
    output = await connection_failure(host(sshd, known_hosts=(), config=str(config)))
    assert output.failure is Failure.HOST_KEY
    async with connect(host(sshd, config=str(config))) as (_, remote):
        assert await echo_hello(remote) == "hello\n", "the inventory's known_hosts file must still apply"


@pytest.mark.parametrize("option", ["UserKnownHostsFile", "GlobalKnownHostsFile"])
async def test_known_hosts_files_of_the_ssh_config_are_read(sshd: Sshd, home: Path, option: str) -> None:
    config = home / "config"
    config.write_text(f'{option} "{sshd.known_hosts}"\n')
    async with connect(host(sshd, known_hosts=(), config=str(config))) as (_, remote):
        assert await echo_hello(remote) == "hello\n"


async def test_unknown_key_under_an_alias_is_added_with_ssh(sshd: Sshd, home: Path) -> None:
    config = home / "config"
    config.write_text("Host 127.0.0.1\nHostKeyAlias some-name\n")
    output = await connection_failure(host(sshd, known_hosts=(), config=str(config)))
    assert f"add it: ssh -F {shlex.quote(str(config))} -o StrictHostKeyChecking=ask -p {sshd.port} " in output.detail


async def test_pinned_key_is_accepted(sshd: Sshd) -> None:
    for pin in (fingerprint(sshd.directory / "host_key.pub"), (sshd.directory / "host_key.pub").read_text().strip()):
        async with connect(host(sshd, known_hosts=(), host_key=(pin,))) as (_, remote):
            assert await echo_hello(remote) == "hello\n"


async def test_only_pinned_keys_are_accepted(sshd: Sshd, tmp_path: Path) -> None:
    make_key(tmp_path / "other")
    pin = fingerprint(tmp_path / "other.pub")
    output = await connection_failure(host(sshd, host_key=(pin,)))
    assert output.failure is Failure.HOST_KEY
    assert pin in output.detail and fingerprint(sshd.directory / "host_key.pub") in output.detail
    assert "`host_key:`" in output.detail
    with pytest.raises(UnreachableError) as raised:
        raise_if_unreachable({"master-1": output})
    assert render_remedy(raised.value, choices_of("check"), "prod 1.yml") == "${EDITOR:-vi} 'prod 1.yml'"


# --- ciphers ---------------------------------------------------------------------------------------------


async def negotiated_cipher(host: Host) -> str:
    """Return the cipher of a connection to the host."""
    link = Connection(resolve_host_endpoint(host, inventory(host)), None, SHORT_TIMEOUTS)
    try:
        return str((await link.ensure_connected()).get_extra_info("send_cipher"))
    finally:
        await link.close()


async def test_fastest_cipher_is_preferred(sshd: Sshd, home: Path) -> None:
    config = home / "config"
    config.write_text("Host elsewhere\nCiphers aes128-ctr\n")
    assert await negotiated_cipher(host(sshd)) == "aes256-gcm@openssh.com"
    assert await negotiated_cipher(host(sshd, config=str(config))) == "aes256-gcm@openssh.com"


@pytest.mark.parametrize(
    ("line", "chosen"),
    [
        ("-aes*", "chacha20-poly1305@openssh.com"),
        ("^aes192-ctr", "aes192-ctr"),
    ],
)
async def test_ciphers_of_ssh_config_are_respected(sshd: Sshd, home: Path, line: str, chosen: str) -> None:
    config = home / "config"
    config.write_text(f"Host 127.0.0.1\nCiphers {line}\n")
    assert await negotiated_cipher(host(sshd, config=str(config))) == chosen


async def test_host_without_preferred_cipher_is_reached(server: Sshd, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.sshd.CONFIG", f"Ciphers chacha20-poly1305@openssh.com\n{CONFIG}")
    server.stop()
    server.start()
    assert await negotiated_cipher(host(server)) == "chacha20-poly1305@openssh.com"


# --- logins ----------------------------------------------------------------------------------------------


async def test_missing_key_file_is_reported(sshd: Sshd, tmp_path: Path) -> None:
    output = await connection_failure(host(sshd, key=str(tmp_path / "nothing")))
    assert output.failure is Failure.LOGIN
    assert "nothing" in output.detail


@pytest.mark.e2e
async def test_login_without_shell_is_reported(sshd: Sshd) -> None:
    output = await connection_failure(host(sshd, user="nobody"))
    assert output.failure is Failure.LOGIN
    assert "not available" in output.detail, "the login shell's message is included"


async def test_notice_instead_of_shell_is_reported(server: Sshd) -> None:
    notice = 'Please login as the user \\"debian\\" rather than \\"root\\".'
    keys = server.directory / "authorized_keys"
    keys.write_text(f"command=\"echo '{notice}'; exit 142\" {keys.read_text()}")
    master = host(server)
    async with ConnectionPool(inventory(master), TEXTS, None, timeouts=SHORT_TIMEOUTS) as pool:
        opened = await pool.open([master.name])
        observation = await observe(inventory(master), opened, DISTROS["kublr"], Scripts(TEXTS), SystemClock())
    with pytest.raises(LoginError, match='no shell for this login: Please login as the user "debian"'):
        raise_if_unreachable(observation.unreachable)


async def test_encrypted_key_without_agent_is_reported(server: Sshd, tmp_path: Path) -> None:
    public = make_key(tmp_path / "locked", passphrase="throw-away")
    (server.directory / "authorized_keys").write_text(public)
    output = await connection_failure(host(server, key=str(tmp_path / "locked")))
    assert output.failure is Failure.LOGIN
    assert f"ssh-add {tmp_path / 'locked'}" in output.detail


async def test_agent_keys_are_used_but_agent_is_not_forwarded(
    sshd: Sshd, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    path = tmp_path / "agent"
    agent = subprocess.Popen(["ssh-agent", "-D", "-a", str(path)], stdout=subprocess.DEVNULL)
    try:
        monkeypatch.setenv("SSH_AUTH_SOCK", str(path))
        while not is_listening(path):
            await asyncio.sleep(0.02)
        subprocess.run(["ssh-add", "-q", str(sshd.key)], check=True, capture_output=True)
        async with connect(host(sshd, key=None)) as (_, remote):
            assert await echo_hello(remote) == "hello\n"
            assert not isinstance(remote, Output)
            forwarded = await remote.query(Command(("agent.sh",), "echo ${SSH_AUTH_SOCK-none}"))
            assert forwarded.text == "none\n"
    finally:
        agent.terminate()
        agent.wait()


async def test_default_keys_are_used(sshd: Sshd, home: Path) -> None:
    (home / ".ssh" / "id_ed25519").write_bytes(sshd.key.read_bytes())
    async with connect(host(sshd, key=None)) as (_, remote):
        assert await echo_hello(remote) == "hello\n"


async def test_ssh_config_supplies_missing_settings(sshd: Sshd, home: Path) -> None:
    (home / ".ssh" / "known_hosts").write_text(sshd.known_hosts.read_text())
    (home / ".ssh" / "config").write_text(
        f"Host first-master\nHostName 127.0.0.1\nPort {sshd.port}\nUser {login_name()}\n"
        f'IdentityFile "{sshd.key}"\nIdentityFile ~/.ssh/not-there\nRequestTTY force\nRemoteCommand false\n'
    )
    declared = host(sshd, address="first-master", port=None, user=None, key=None, known_hosts=(), config=None)
    async with connect(declared) as (_, remote):
        assert await echo_hello(remote) == "hello\n"


async def test_inventory_overrides_ssh_config(sshd: Sshd, home: Path) -> None:
    config = home / "config"
    config.write_text("User nobody\nPort 1\nIdentityFile /dev/null\n")
    async with connect(host(sshd, config=str(config))) as (_, remote):
        assert await echo_hello(remote) == "hello\n"


async def test_openssh_only_config_lines_do_not_prevent_login(sshd: Sshd, home: Path) -> None:
    config = home / "config"
    config.write_text(
        f"Match localnetwork 192.0.2.0/24\nPort 1\nMatch nonsense yes\nPort 2\n"
        f"Host *\nServerAliveInterval 1m30s\nConnectTimeout 1m # wait\nRekeyLimit 1G 1h\nAddressFamily any thing\n"
        f"Port {sshd.port} # of the site's gateway\nUser {login_name()}\nRemoteCommand echo it's\n"
    )
    async with connect(host(sshd, port=None, user=None, config=str(config))) as (_, remote):
        assert await echo_hello(remote) == "hello\n"


@pytest.mark.parametrize(
    "lines",
    [
        'IdentityFile "{key}"\nPKCS11Provider /usr/lib/opensc-pkcs11.so\nCertificateFile ~/.ssh/deleted-cert.pub',
        'Match final all\nIdentityFile "{key}"\nHostKeyAlgorithms ecdsa-sha2-nistp521,ssh-ed25519',
        "IdentityFile ~/%k.pem",
    ],
)
async def test_login_succeeds_with_configs_that_openssh_accepts(sshd: Sshd, home: Path, lines: str) -> None:
    (home / "first-master.pem").write_bytes(Path(sshd.key).read_bytes())
    (home / "known-127.0.0.1").write_text(sshd.known_hosts.read_text())
    config = home / "config"
    config.write_text(f"HostName 127.0.0.1\nUserKnownHostsFile ~/known-%h\n{lines.format(key=sshd.key)}\n")
    async with connect(host(sshd, address="first-master", key=None, known_hosts=(), config=str(config))) as (_, remote):
        assert await echo_hello(remote) == "hello\n"


async def test_broken_ssh_config_is_reported(sshd: Sshd, home: Path) -> None:
    config = home / "config"
    config.write_text("Port many\n")
    with pytest.raises(UsageError, match="line 1"):
        await connection_failure(host(sshd, config=str(config)))
    with pytest.raises(UsageError, match="does not exist"):
        await connection_failure(host(sshd, config=str(home / "nothing")))


# --- unreachable hosts -----------------------------------------------------------------------------------


async def test_unresolvable_name_is_unreachable(sshd: Sshd) -> None:
    output = await connection_failure(host(sshd, address="no-such-host.invalid"), timeout=ONE_TRY)
    assert output.failure is Failure.UNREACHABLE


async def test_unresponsive_host_is_unreachable(sshd: Sshd) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        output = await connection_failure(host(sshd, port=silent.getsockname()[1]), timeout=ONE_TRY)
    assert output.failure is Failure.UNREACHABLE
    assert "in time" in output.detail


async def test_connection_is_retried(server: Sshd) -> None:
    server.stop()
    timeouts = Timeouts(connect_timeout_s=3, connect_tries=30)
    async with ConnectionPool(inventory(host(server)), TEXTS, None, timeouts=timeouts) as pool:
        opening = asyncio.create_task(log_in_all(pool, ["master-1"]))
        await asyncio.sleep(0.3)
        server.start()
        assert await echo_hello((await opening)["master-1"]) == "hello\n"


async def test_refused_login_is_reported_and_not_retried(server: Sshd, tmp_path: Path) -> None:
    make_key(tmp_path / "stranger")
    output = await connection_failure(host(server, key=str(tmp_path / "stranger")))
    assert output.failure is Failure.LOGIN and "master-1" in output.detail
    assert server.log.count("Failed publickey") == 1


async def test_vanished_host_becomes_unreachable(server: Sshd) -> None:
    async with connect(host(server), timeout=ONE_LONG_TRY) as (_, remote):
        assert await echo_hello(remote) == "hello\n"
        assert not isinstance(remote, Output)
        server.stop()
        output = await remote.query(Command(("true",)))
        assert output.failure is Failure.UNREACHABLE and "master-1" in output.detail


async def test_frozen_connection_is_replaced(server: Sshd, tmp_path: Path) -> None:
    ran = tmp_path / "ran"
    timeouts = Timeouts(connect_timeout_s=3, reconnect_s=30, ping_s=0.5)
    async with connect(host(server, state=tmp_path / "state"), timeout=timeouts) as (_, remote):
        assert not isinstance(remote, Output)
        await remote.settle("run", "1-aaaa", 5)
        server.freeze()
        assert (await remote.query(Command(("echo", "there")))).text == "there\n"
        action = Command(("act.sh", str(ran)), 'echo >>"$1"')
        assert (await remote.run_action("stop.x", "1-aaaa", action)).result is ActionResult.DONE
    assert ran.read_text() == "\n"


async def test_action_is_reattached_after_frozen_connection(server: Sshd, tmp_path: Path) -> None:
    ran = tmp_path / "ran"
    timeouts = Timeouts(connect_timeout_s=3, reconnect_s=30, ping_s=0.5)
    async with connect(host(server, state=tmp_path / "state"), timeout=timeouts) as (_, remote):
        assert not isinstance(remote, Output)
        await remote.settle("run", "1-aaaa", 5)
        action = Command(("act.sh", str(ran)), 'echo >>"$1"; sleep 1; exit 3')
        task = asyncio.create_task(remote.run_action("stop.x", "1-aaaa", action))
        while not ran.exists():
            await asyncio.sleep(0.02)
        server.freeze()
        assert (await task).exit_code == 3
    assert ran.read_text() == "\n"


async def test_failing_host_does_not_block_others(sshd: Sshd) -> None:
    hosts = (host(sshd), host(sshd, name="master-2", port=free_port()))
    async with ConnectionPool(inventory(*hosts), TEXTS, None, timeouts=ONE_LONG_TRY) as pool:
        opened_hosts = await log_in_all(pool, ["master-1", "master-2"])
    closed = opened_hosts["master-2"]
    assert isinstance(closed, Output) and closed.failure is Failure.UNREACHABLE
    assert not isinstance(opened_hosts["master-1"], Output)


async def test_at_most_eight_concurrent_channels(sshd: Sshd, tmp_path: Path) -> None:
    marks = tmp_path / "marks"
    wait_for_five = 'until [ "$(wc -l <"$1")" -ge 5 ]; do sleep 0.05; done'
    probe = Command(("look.sh", str(marks)), f'echo 1 >>"$1"; {wait_for_five}; sleep 0.1; echo -1 >>"$1"')
    async with connect(host(sshd)) as (_, remote):
        assert not isinstance(remote, Output)
        outputs = await asyncio.gather(*(remote.query(probe) for _ in range(30)))
    assert {output.exit_code for output in outputs} == {0}
    concurrency = list(accumulate(int(mark) for mark in marks.read_text().split()))
    assert len(concurrency) == 60, "each probe ran once"
    assert 5 <= max(concurrency) <= 8


@pytest.mark.parametrize("max_sessions", [1, 2])
async def test_sshd_with_few_sessions_gets_more_connections(
    public_directory: Path, tmp_path: Path, max_sessions: int
) -> None:
    """A run needs one session for its heartbeat. Idle shells that wait for a script give up their sessions."""
    server = Sshd.make(public_directory / f"narrow-{max_sessions}", max_sessions=max_sessions)
    try:
        async with connect(host(server, state=tmp_path / "state")) as (_, remote):
            assert not isinstance(remote, Output)
            assert (await remote.settle("run", "1-aaaa", 5)).ok
            probes = (remote.query(Command(("sleep", "0.1"))) for _ in range(6))
            assert {output.exit_code for output in await asyncio.gather(*probes)} == {0}
            assert (await remote.run_action("stop.x", "1-aaaa", Command(("true",)))).result is ActionResult.DONE
            await check_every_operation(remote, tmp_path)
    finally:
        server.stop()


# --- bastions --------------------------------------------------------------------------------------------


def bastion(server: Sshd, name: str = "bastion-1", *, jump: str | None = None) -> Host:
    return host(server, name=name, role=Role.BASTION, node=name, jump=jump)


def login_count(server: Sshd) -> int:
    return server.log.count("Accepted publickey")


async def test_bastion_is_opened_once_and_shared(sshd: Sshd, server: Sshd) -> None:
    masters = [host(sshd, name=f"master-{n}", jump="bastion-1") for n in (1, 2, 3)]
    async with ConnectionPool(inventory(*masters, bastion(server)), TEXTS, None, timeouts=SHORT_TIMEOUTS) as pool:
        # Equal routes would share one connection, so three masters behind one sshd need three names.
        remotes = await log_in_all(pool, [master.name for master in masters])
        for remote in remotes.values():
            assert await echo_hello(remote) == "hello\n"
    assert login_count(server) == 1


async def test_chained_bastions_are_used(sshd: Sshd, server: Sshd, public_directory: Path) -> None:
    outer = Sshd.make(public_directory / "outer")
    try:
        bastions = (bastion(server, jump="bastion-2"), bastion(outer, "bastion-2"))
        async with connect(host(sshd, jump="bastion-1"), *bastions) as (_, remote):
            assert await echo_hello(remote) == "hello\n"
        assert (login_count(outer), login_count(server)) == (1, 1)
    finally:
        outer.stop()


async def test_bastion_of_ssh_config_is_shared_and_checked(sshd: Sshd, server: Sshd, home: Path) -> None:
    config = home / "config"
    config.write_text(
        f'Host gate\nHostName 127.0.0.1\nPort {server.port}\nUser {login_name()}\nIdentityFile "{server.key}"\n'
        f'UserKnownHostsFile "{server.known_hosts}"\nHost 127.0.0.1\nProxyJump gate\n'
    )
    masters = [
        host(sshd, name=f"master-{n}", config=str(config), user=user)
        for n, user in ((1, login_name()), (2, "no-such-user"))
    ]
    async with ConnectionPool(inventory(*masters), TEXTS, None, timeouts=SHORT_TIMEOUTS) as pool:
        remotes = await log_in_all(pool, ["master-1", "master-2"])
        assert await echo_hello(remotes["master-1"]) == "hello\n"
        refused = remotes["master-2"]
        assert isinstance(refused, Output) and refused.failure is Failure.LOGIN
    assert login_count(server) == 1
    server.known_hosts.write_text("")
    output = await connection_failure(masters[0])
    assert output.failure is Failure.HOST_KEY and "gate" in output.detail


async def test_circular_proxy_jump_is_reported(sshd: Sshd, home: Path) -> None:
    config = home / "config"
    config.write_text("Host *\nProxyJump gate\n")
    with pytest.raises(UsageError, match="form a cycle"):
        await connection_failure(host(sshd, config=str(config)))


async def test_broken_bastion_is_reopened(sshd: Sshd, server: Sshd) -> None:
    async with connect(host(sshd, jump="bastion-1"), bastion(server)) as (_, remote):
        assert await echo_hello(remote) == "hello\n"
        assert server.kill_sessions() == 1
        assert await echo_hello(remote) == "hello\n"
    assert login_count(server) == 2


async def test_bastion_that_refuses_login_is_reported(sshd: Sshd, server: Sshd, tmp_path: Path) -> None:
    (server.directory / "authorized_keys").write_text(make_key(tmp_path / "other"))
    output = await connection_failure(host(sshd, jump="bastion-1"), bastion(server))
    assert output.failure is Failure.LOGIN and "bastion-1" in output.detail


async def test_host_that_bastion_cannot_reach_is_unreachable(sshd: Sshd, server: Sshd) -> None:
    output = await connection_failure(
        host(sshd, jump="bastion-1", port=free_port()), bastion(server), timeout=ONE_LONG_TRY
    )
    assert output.failure is Failure.UNREACHABLE and "master-1" in output.detail


async def test_printed_command_adds_a_key_behind_a_bastion(sshd: Sshd, server: Sshd, tmp_path: Path) -> None:
    hosts = host(sshd, jump="bastion-1", known_hosts=(str(tmp_path / "known hosts"),)), bastion(server)
    command = (await connection_failure(*hosts)).detail.partition("add it: ")[2]
    assert await (await asyncio.create_subprocess_shell(command, stdin=asyncio.subprocess.DEVNULL)).wait() == 0
    async with connect(*hosts) as (_, remote):
        assert await echo_hello(remote) == "hello\n"


def test_suggested_ssh_command_passes_bastions_with_their_own_key(sshd: Sshd, server: Sshd) -> None:
    target = host(sshd, jump="bastion-2")
    second = bastion(server).model_copy(update={"name": "bastion-2", "jump": "bastion-1"})
    argv = SshRoute.to(target, inventory(target, bastion(server), second)).argv()
    result = subprocess.run([*argv, "echo hello"], stdin=subprocess.DEVNULL, capture_output=True, check=False)
    assert result.stdout == b"hello\n", result.stderr


async def test_refusal_of_sudo_rs_is_not_a_wrong_password(
    server: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    refusal = "sudo-rs: I'm sorry anna. I'm afraid I can't do that"
    for name, text in {"id": "echo 1000", "sudo": f'echo "{refusal}" >&2; exit 1'}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setattr(server, "_path", lambda: f"{tmp_path}:/usr/bin:/bin")
    server.stop()
    server.start()
    monkeypatch.setattr(Connection, "login", property(lambda _: "anna", lambda *_: None), raising=False)
    async with ConnectionPool(inventory(host(server)), TEXTS, AsyncMock(return_value="right")) as pool:
        output = (await log_in_all(pool, ["master-1"]))["master-1"]
    assert isinstance(output, Output) and output.failure is Failure.SUDO
    assert refusal in output.detail and "refused the password" not in output.detail
