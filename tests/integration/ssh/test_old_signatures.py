"""Logging in to old hosts with an RSA key. The hosts are stand-ins: asyncssh's own server."""

import os
import shutil

import asyncssh
import pytest

from harness.sshd import make_key
from orchestrator.adapters.ssh.dialogue import LoginDialogue
from orchestrator.adapters.ssh.errors import SshError
from orchestrator.adapters.ssh.login import log_in
from orchestrator.adapters.ssh.route import resolve_host_endpoint
from orchestrator.adapters.ssh.scope import LoginScope
from orchestrator.core.inventory.inventory import Host, Role
from tests.integration.ssh.conftest import inventory


@pytest.fixture(autouse=True)
def _no_agent(monkeypatch):
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)


async def is_accepted(directory, setting, **server_options):
    make_key(directory / "key", kind="rsa")
    host_key = make_key(directory / "host_key")
    config = directory / "config"
    config.write_text(f"{setting}\n")
    async with asyncssh.listen(
        "127.0.0.1",
        port=0,
        server_host_keys=[directory / "host_key"],
        authorized_client_keys=str(directory / "key.pub"),
        **server_options,
    ) as server:
        host = Host(
            name="old",
            role=Role.MASTER,
            address="127.0.0.1",
            node="old",
            port=server.get_port(),
            key=str(directory / "key"),
            host_key=(host_key.strip(),),
            config=str(config),
        )
        dialogue = LoginDialogue(resolve_host_endpoint(host, inventory(host)), LoginScope(), 15, key_sufficed=False)
        try:
            connection, _ = await log_in(dialogue, None, None, keepalive_s=10, must_answer=False)
        except SshError as error:
            if "login refused" not in error.detail:
                raise
            return False
        connection.close()
        await connection.wait_closed()
        return True


@pytest.mark.parametrize("announces_algorithms", [True, False])
@pytest.mark.parametrize(("sign", "expected"), [("+", True), ("-", False)])
async def test_sha1_is_used_only_if_the_config_allows_it(tmp_path, monkeypatch, announces_algorithms, sign, expected):
    if not announces_algorithms:  # like OpenSSH before 7.2
        monkeypatch.setattr(asyncssh.SSHServerConnection, "_send_ext_info", lambda _: None)
    setting = f"PubkeyAcceptedKeyTypes {sign}ssh-rsa"
    assert await is_accepted(tmp_path, setting, pubkey_signature_algs=["ssh-rsa"]) is expected


async def test_sha1_is_used_if_the_laptops_ssh_allows_it_by_default(tmp_path, monkeypatch):
    older_ssh = tmp_path / "ssh"
    older_ssh.write_text(f'#!/bin/sh\nexec "{shutil.which("ssh")}" -o PubkeyAcceptedKeyTypes=+ssh-rsa "$@"\n')
    older_ssh.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    assert await is_accepted(tmp_path, "", pubkey_signature_algs=["ssh-rsa"])


async def test_openssh_7_4_gets_sha2_although_it_announces_only_sha1(tmp_path, monkeypatch):
    monkeypatch.setattr("asyncssh.connection._get_server_sig_algs", lambda _: [b"ssh-ed25519", b"ssh-rsa"])
    assert await is_accepted(tmp_path, "PubkeyAcceptedKeyTypes -ssh-rsa", server_version="OpenSSH_7.4p1 Debian-10")
