"""Verifies host keys, and explains to the operator why a key is not trusted.

The check never relies on asyncssh's defaults, because they disable verification if the list of known hosts is empty.
"""

import fnmatch
import shlex
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path
from typing import override

import asyncssh

from orchestrator.adapters.config.text_file import read_lines
from orchestrator.adapters.ssh.arguments import supported_algorithms
from orchestrator.adapters.ssh.config import DEFAULT_PORT
from orchestrator.adapters.ssh.hashed_hosts import HashedLines
from orchestrator.adapters.ssh.openssh import default_configs
from orchestrator.adapters.ssh.route import Endpoint
from orchestrator.adapters.user_file import FileTooLargeError
from orchestrator.core.inventory.ssh_command import SshRoute
from orchestrator.core.text import agree
from orchestrator.errors import NextStep, suggest_editing_inventory, suggest_external

_COMPARE = "compare it with `ssh-keygen -lf` of /etc/ssh/ssh_host_*_key.pub on the host's console"
_PLAIN_ALGORITHMS = (
    "ssh-ed25519",
    "ecdsa-sha2-nistp256",
    "ecdsa-sha2-nistp384",
    "ecdsa-sha2-nistp521",
    "rsa-sha2-512",
    "rsa-sha2-256",
)
"""The host key algorithms other than certificates, in OpenSSH's order (ssh_config(5), HostKeyAlgorithms).

The order matters because a host has several keys, and `ssh` records only the first of them in known_hosts.
"""
_CERTIFICATE_SUFFIX = "-cert-v01@openssh.com"
_CERTIFICATE_ALGORITHMS = tuple(name + _CERTIFICATE_SUFFIX for name in (*_PLAIN_ALGORITHMS, "ssh-rsa"))
_RSA_ALGORITHMS = ("rsa-sha2-256", "rsa-sha2-512", "ssh-rsa")
"""The algorithms for a key of type `ssh-rsa`. Every other type of key has one algorithm, which has the type's name."""

_Keys = Sequence[asyncssh.SSHKey]


def fingerprint(key: asyncssh.SSHKey) -> str:
    """Return the fingerprint as ``ssh-keygen -l`` prints it: ``SHA256:`` and base64 without padding."""
    return key.get_fingerprint("sha256")


def is_revoked(error: Exception) -> bool:
    return isinstance(error, asyncssh.HostKeyNotVerifiable) and "key is revoked" in error.reason


class HostKeyCheck(asyncssh.SSHClient):
    """Verifies the host key of one connection, and records what is needed to explain a failed login.

    If the inventory pins (lists) keys for the host, only those are trusted. Otherwise the known_hosts files decide.

    Attributes:
        connection: Set once the other end has accepted the TCP connection.
        presented_key: The key that the host presented, if it is in no known_hosts file.
        known_hosts: The entries of the known_hosts files. There are none if the inventory pins keys.
        certificate_fault: Why the previous try rejected the host's certificate. If set, only plain keys are requested.
    """

    def __init__(self, endpoint: Endpoint) -> None:
        self.certificate_fault = ""
        self.endpoint = endpoint
        self._pins = frozenset(_pin_fingerprint(pin) for pin in endpoint.pins)
        self._address = ""
        self.connection: asyncssh.SSHClientConnection | None = None
        self.presented_key: asyncssh.SSHKey | None = None
        self.known_hosts = _read_known_hosts(() if self._pins else endpoint.known_hosts)

    @property
    def algorithms(self) -> str | tuple[()]:
        """The host key algorithms to request: those of the known keys first, then all others.

        asyncssh on its own requests only the types of the known keys. A rebuilt host may have no key of those types,
        and would then disconnect before it could present its new key.
        """
        configured = _expand_algorithms(self.endpoint.settings.host_key_algorithms)
        if self.certificate_fault:
            configured = [name.removesuffix(_CERTIFICATE_SUFFIX) for name in configured]
        keys, ca_keys, _ = self.known_hosts.match(self.endpoint.known_as, "", self._port)
        preferred = list(_CERTIFICATE_ALGORITHMS if ca_keys and not self.certificate_fault else ())
        for key in keys:
            preferred += _RSA_ALGORITHMS if key.get_algorithm() == "ssh-rsa" else [key.get_algorithm()]
        if self.endpoint.settings.host_key_algorithms:
            plain = [name for name in configured if "-cert-" not in name]
            names = [*(name for name in preferred if name in configured), *plain] or configured
        else:
            names = [*preferred, *_PLAIN_ALGORITHMS]
        return supported_algorithms("server_host_key_algs", ",".join(dict.fromkeys(names)) or "none")

    def revoked_keys_only(self, host: str, addr: str, port: int | None) -> tuple[_Keys, _Keys, _Keys]:
        """Return no trusted keys, no trusted CA keys, and the revoked keys, for asyncssh's ``known_hosts`` argument.

        asyncssh then asks the two methods below about every key that is not revoked. If it knew the trusted keys, it
        would request only their types, whatever ``algorithms`` says.
        """
        return [], [], self.known_hosts.match(host, addr, port)[2]

    @override
    def validate_host_public_key(self, host: str, addr: str, port: int, key: asyncssh.SSHKey) -> bool:
        """Return whether a known_hosts file or the inventory has the host's key. asyncssh calls this method."""
        if fingerprint(key) in map(fingerprint, self.known_hosts.match(host, addr, self._port)[0]):
            return True
        self.presented_key = key
        self._address = addr
        return fingerprint(key) in self._pins

    @override
    def validate_host_ca_key(self, host: str, addr: str, port: int, key: asyncssh.SSHKey) -> bool:
        """Return whether a known_hosts file has the CA of the host's certificate, which asyncssh then verifies."""
        return fingerprint(key) in map(fingerprint, self.known_hosts.match(host, addr, self._port)[1])

    def why_try_plain_key(self, error: Exception) -> str:
        """Return what is wrong with the host's certificate, or "" if the login failed for another reason.

        `ssh` judges such a host by its plain key, unless that key or the CA is revoked.
        """
        if not isinstance(error, asyncssh.HostKeyNotVerifiable) or is_revoked(error):
            return ""
        if self.presented_key or self.certificate_fault:
            return ""
        return error.reason.partition(" for host ")[0]

    @property
    def is_unknown_host(self) -> bool:
        """Whether the host presented a key, but no key for the host is in the inventory or a known_hosts file."""
        return self.presented_key is not None and not self._pins and not self._known_keys_by_file()

    @property
    def has_changed_key(self) -> bool:
        """Whether the host presented a key, but another one is known for it."""
        return self.presented_key is not None and not self.is_unknown_host

    def suggest_new_key(self) -> NextStep:
        """No suggested command trusts a changed key by itself: only the operator can verify it."""
        if self._pins:
            return suggest_editing_inventory()
        return suggest_external(f"{self._delete_command()} && {self._login_that_asks()}")

    def _login_that_asks(self) -> str:
        return shlex.join((*_route(self.endpoint).argv("-o", "StrictHostKeyChecking=ask"), "true"))

    def _delete_command(self) -> str:
        name = shlex.quote(self._known_hosts_name())
        return " && ".join(f"ssh-keygen -R {name} -f {shlex.quote(str(path))}" for path in self._known_keys_by_file())

    @override
    def connection_made(self, conn: asyncssh.SSHClientConnection) -> None:
        """Keep the connection, to look up the host's algorithms later. asyncssh calls this method."""
        self.connection = conn

    def untrusted_key_message(self) -> str:
        if self.certificate_fault:
            return f"host certificate rejected ({self.certificate_fault}); {self._plain_key_message()}"
        return self._plain_key_message()

    def _plain_key_message(self) -> str:
        if self.presented_key is None:
            return "it has no host key of an accepted type"
        presented = f"{self.presented_key.get_algorithm()} {fingerprint(self.presented_key)}"
        if self._pins:
            return (
                f"its host key is {presented}, but the inventory has {', '.join(sorted(self._pins))}; if the machine "
                f"was replaced, {_COMPARE}, then set its `host_key:` in the inventory to "
                f"{fingerprint(self.presented_key)}"
            )
        files = self._known_keys_by_file()
        if not files:
            return f"unknown host key {presented}; {self._advice_to_add()}"
        old_keys = dict.fromkeys(key for keys in files.values() for key in keys)  # several lines may have the same
        known_keys = f"{' and '.join(map(str, files))} {agree(len(files), 'has', 'have')} {', '.join(old_keys)}"
        return (
            f"host key changed: it shows {presented}, but {known_keys}; if the host was rebuilt, delete the old key"
            f" ({self._delete_command()}) and then {self._advice_to_add()}"
        )

    @property
    def _port(self) -> int | None:
        """The port in the form that asyncssh expects, which is None for the default port."""
        return self.endpoint.port if self.endpoint.port != DEFAULT_PORT else None

    def _known_keys_by_file(self) -> dict[Path, list[str]]:
        """Return the types and fingerprints of this host's known keys, by known_hosts file."""
        keys_by_file: dict[Path, list[str]] = {}
        for path in self.endpoint.known_hosts:
            keys = _read_known_hosts((path,)).match(self.endpoint.known_as, self._address, self._port)[0]
            if keys:
                keys_by_file[path] = [f"{key.get_algorithm()} {fingerprint(key)}" for key in keys]
        return keys_by_file

    def _known_hosts_name(self) -> str:
        """Return the name of this host in a known_hosts file (sshd(8), SSH_KNOWN_HOSTS FILE FORMAT)."""
        endpoint = self.endpoint
        return endpoint.known_as if endpoint.port == DEFAULT_PORT else f"[{endpoint.known_as}]:{endpoint.port}"

    def _advice_to_add(self) -> str:
        endpoint = self.endpoint
        file = endpoint.known_hosts[0] if endpoint.known_hosts else Path("~/.ssh/known_hosts")
        scan = f"ssh-keyscan -p {endpoint.port} {endpoint.known_as} >> {shlex.quote(str(file))}"
        if endpoint.proxy_command or endpoint.settings.host_key_alias:  # ssh-keyscan supports neither
            scan = self._login_that_asks()
        elif endpoint.via:  # a bastion may forward connections, but run no ssh-keyscan
            scan = shlex.join((*_route(endpoint).argv("-o", "StrictHostKeyChecking=accept-new"), "true"))
        return f"{_COMPARE}, then add it: {scan}"


def _route(endpoint: Endpoint) -> SshRoute:
    """Return our route to the endpoint, with the settings that only the inventory has."""
    settings = endpoint.settings
    has_own_files = len(endpoint.known_hosts) > len(
        (*settings.user_known_hosts_file, *settings.global_known_hosts_file)
    )
    return SshRoute(
        endpoint.address,
        endpoint.user,
        endpoint.port,
        endpoint.required_key,
        config=None if endpoint.configs == default_configs() else next(iter(endpoint.configs), "none"),
        known_hosts=tuple(map(str, endpoint.known_hosts)) if has_own_files else (),
        via=_route(endpoint.via) if endpoint.via else None,
    )


class _KnownHosts:
    """A set of known_hosts entries. As in OpenSSH, host names match case-insensitively.

    asyncssh gets a hashed line only once a login has asked for its name.
    """

    def __init__(self, lines: Sequence[str]) -> None:
        self._hashed = HashedLines(lines)
        self._entries = _import_entries(self._hashed.other_lines)

    def match(self, host: str, addr: str, port: int | None) -> tuple[_Keys, _Keys, _Keys]:
        """Return a host's trusted keys, its trusted CA keys and its revoked keys."""
        host = host.lower()
        names = [name for name in (host, addr) if name]
        if port:
            names += [f"[{name}]:{port}" for name in names]
        for name in names:
            for line in filter(_is_valid_entry, self._hashed.take(name)):
                self._entries.load(line)
        keys, ca_keys, revoked, *_ = self._entries.match(host, addr, port)
        if ca_keys and not keys:  # a matching CA keeps asyncssh, but not `ssh`, from trying the name without its port
            keys = self._entries.match(host, addr, None)[0]
        return keys, ca_keys, revoked


def _expand_algorithms(configured: str) -> list[str]:
    """Return the names that HostKeyAlgorithms stands for. `ssh -G` does this itself, unlike the built-in parser."""
    defaults = [name for name in (*_CERTIFICATE_ALGORITHMS, *_PLAIN_ALGORITHMS) if not name.startswith("ssh-rsa")]
    known = (*_CERTIFICATE_ALGORITHMS, *_PLAIN_ALGORITHMS, "ssh-rsa")
    names = [name for item in configured.lstrip("+-^").split(",") for name in fnmatch.filter(known, item) or [item]]
    others = [name for name in defaults if name not in names]
    return {"+": defaults + names, "^": names + others, "-": others}.get(configured[:1], names)


def _pin_fingerprint(pin: str) -> str:
    """Return the fingerprint of a pinned key, which is given as a fingerprint or as a public key line."""
    return pin if pin.startswith("SHA256:") else fingerprint(asyncssh.import_public_key(pin))


def _read_known_hosts(paths: tuple[Path, ...]) -> _KnownHosts:
    """Return the combined entries of the files. They are parsed once for all hosts, and again if a file changes."""
    return _parse_files(paths, tuple(_file_version(path) for path in paths))


def _file_version(path: Path) -> tuple[int, ...]:
    try:
        status = path.stat()
    except OSError:
        return ()
    return (status.st_dev, status.st_ino, status.st_mtime_ns, status.st_size)


@lru_cache(maxsize=64)
def _parse_files(paths: tuple[Path, ...], versions: tuple[tuple[int, ...], ...]) -> _KnownHosts:
    """Parse known_hosts files. ``versions`` is used only as a part of the cache key.

    The result is cached, because hundreds of hosts may share one long file, and parsing it takes longer than a login.
    """
    lines: list[str] = []
    for path in paths:
        try:
            lines += map(_normalize_entry, read_lines(path))
        except FileTooLargeError:
            raise  # skipping the file would also skip the keys that it revokes
        except OSError:
            continue
    return _KnownHosts(lines)


def _import_entries(lines: Sequence[str]) -> asyncssh.SSHKnownHosts:
    """Parse known_hosts lines. As in OpenSSH, an invalid line is skipped, which is safe: it trusts no key."""
    try:
        return asyncssh.import_known_hosts("\n".join(lines))
    except ValueError:
        return asyncssh.import_known_hosts("\n".join(filter(_is_valid_entry, lines)))


def _is_valid_entry(line: str) -> bool:
    try:
        asyncssh.import_known_hosts(line)
    except ValueError:
        return False
    return True


def _normalize_entry(line: str) -> str:
    """Return a known_hosts line without its comment and with its host names in lower case.

    asyncssh drops the whole line, even a `@revoked` one, if the comment is not ASCII.
    """
    words = line.split()
    marker = [words.pop(0)] if words and words[0].startswith("@") else []
    if not words:
        return ""
    is_hashed = words[0].startswith("|")
    return " ".join((*marker, words[0] if is_hashed else words[0].lower(), *words[1:3]))
