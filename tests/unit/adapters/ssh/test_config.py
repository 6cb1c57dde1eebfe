"""The built-in ssh_config parser on invalid lines, and the arguments that asyncssh gets."""

from pathlib import Path

import asyncssh
import pytest

from orchestrator.adapters.ssh.arguments import connect_arguments, supported_algorithms
from orchestrator.adapters.ssh.config import HostSettings
from orchestrator.adapters.ssh.config_files import read_config


def read(directory: Path, text: str) -> HostSettings:
    (directory / "config").write_text(text)
    return read_config([str(directory / "config")], "m1")


@pytest.mark.parametrize("line", ["Port many", "Port", "User two words", "IdentityFile 'open", "Match host 'open"])
def test_invalid_essential_line_is_an_error(tmp_path: Path, line: str) -> None:
    with pytest.raises(ValueError, match="config line 2: "):
        read(tmp_path, f"# it's a comment\n{line}\n")


@pytest.mark.parametrize(
    "lines", ["TCPKeepAlive maybe", "ConnectTimeout soon", "RemoteCommand echo it's", "Match nonsense yes\nPort 1"]
)
def test_other_invalid_line_is_skipped(tmp_path: Path, lines: str) -> None:
    assert read(tmp_path, f"{lines}\nHost *\nPort 2\n") == read(tmp_path, "Port 2\n")


def test_file_that_includes_itself_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="includes itself"):
        read(tmp_path, f'Include "{tmp_path}/config"\n')


@pytest.mark.parametrize(
    ("configured", "passed"),
    [
        ("future,aes128-ctr", "aes128-ctr"),
        ("-future,aes*", "-aes*"),
        ("+future", ()),
        ("", ()),
        ("future", ""),
    ],
)
def test_algorithms_that_asyncssh_lacks_are_left_out(configured: str, passed: object) -> None:
    assert supported_algorithms("encryption_algs", configured) == passed


@pytest.mark.parametrize(
    ("line", "argument", "value"),
    [
        ("RekeyLimit 1G 1h", "rekey_bytes", "1G"),
        ("RekeyLimit default 1h", "rekey_seconds", "1h"),
        ("TCPKeepAlive no", "tcp_keepalive", False),
        ("CASignatureAlgorithms ssh-ed25519", "ca_signature_algs", "ssh-ed25519"),
        ("PubkeyAcceptedKeyTypes +ssh-rsa", "pubkey_signature_algs", "+ssh-rsa"),
        ("GSSAPIDelegateCredentials yes", "gss_delegate_creds", True),
        ("CanonicalizeHostname yes\nCanonicalDomains a.example", "canonical_domains", ["a.example"]),
    ],
)
def test_option_becomes_an_argument_that_asyncssh_accepts(
    tmp_path: Path, line: str, argument: str, value: object
) -> None:
    arguments = connect_arguments(read(tmp_path, line))
    assert arguments[argument] == value
    asyncssh.SSHClientConnectionOptions(config=None, client_keys=None, **arguments)
