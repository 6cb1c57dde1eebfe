"""Logging in with an RSA key to a host that accepts only SHA-1. The host is a stand-in: asyncssh's own server."""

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


@pytest.mark.parametrize("announces_algorithms", [True, False])
@pytest.mark.parametrize(("setting", "is_accepted"), [("PubkeyAcceptedAlgorithms +ssh-rsa", True), ("", False)])
async def test_sha1_is_used_only_if_the_config_allows_it(
    tmp_path, monkeypatch, announces_algorithms, setting, is_accepted
):
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    if not announces_algorithms:  # like OpenSSH before 7.2
        monkeypatch.setattr(asyncssh.SSHServerConnection, "_send_ext_info", lambda _: None)
    make_key(tmp_path / "key", kind="rsa")
    host_key = make_key(tmp_path / "host_key")
    config = tmp_path / "config"
    config.write_text(f"{setting}\n")
    async with asyncssh.listen(
        "127.0.0.1",
        server_host_keys=[tmp_path / "host_key"],
        authorized_client_keys=str(tmp_path / "key.pub"),
        pubkey_signature_algs=["ssh-rsa"],
    ) as server:
        host = Host(
            name="old",
            role=Role.MASTER,
            address="127.0.0.1",
            node="old",
            port=server.get_port(),
            key=str(tmp_path / "key"),
            host_key=(host_key.strip(),),
            config=str(config),
        )
        endpoint = resolve_host_endpoint(host, inventory(host))
        dialogue = LoginDialogue(endpoint, LoginScope(), 15, key_sufficed=False)
        login = log_in(dialogue, None, None, keepalive_s=10, must_answer=False)
        if is_accepted:
            connection, _ = await login
            assert connection.get_extra_info("username")
            connection.close()
            await connection.wait_closed()
        else:
            with pytest.raises(SshError, match="login refused"):
                await login
