"""What the ssh_config says about one host.

The options come from `ssh -G` (openssh.py) or, if that cannot be used, from the files themselves (config_files.py).
"""

import getpass
import hashlib
import os
import re
import socket
from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from pathlib import Path
from typing import Any

from orchestrator.reasons import InvalidValueError

DEFAULT_PORT = 22
ADDRESS_FAMILIES = {"any": socket.AF_UNSPEC, "inet": socket.AF_INET, "inet6": socket.AF_INET6}

_UNIT_S = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}
_SWITCHES = {"yes": True, "true": True, "no": False, "false": False}
_SHELL_SYNTAX = re.compile(r"""[\s'"`$;&<>|(){}]|^-|\\$""")


@dataclass(frozen=True, slots=True)
class HostSettings:
    """The options that affect our connections. A field's name is that of its option in ssh_config(5).

    An option's value is parsed according to the type of the field's default. `none` becomes an empty value.
    """

    hostname: str = ""
    port: int = DEFAULT_PORT
    user: str = ""
    address_family: str = "any"
    bind_address: str = ""
    connect_timeout: int = 0
    tcp_keep_alive: bool = True
    control_path: str = ""
    proxy_command: str = ""
    proxy_jump: str = ""
    proxy_use_fdpass: bool = False

    canonicalize_hostname: str = "no"
    canonical_domains: tuple[str, ...] = ()
    canonicalize_fallback_local: bool = True
    canonicalize_max_dots: int = 1
    canonicalize_permitted_cnames: tuple[str, ...] = ()

    host_key_alias: str = ""
    user_known_hosts_file: tuple[str, ...] = ("~/.ssh/known_hosts", "~/.ssh/known_hosts2")
    global_known_hosts_file: tuple[str, ...] = ("/etc/ssh/ssh_known_hosts", "/etc/ssh/ssh_known_hosts2")

    ca_signature_algorithms: str = ""
    ciphers: str = ""
    host_key_algorithms: str = ""
    kex_algorithms: str = ""
    macs: str = ""
    pubkey_accepted_algorithms: str = ""
    rekey_limit: tuple[str, ...] = ()

    certificate_file: tuple[str, ...] = ()
    identities_only: bool = False
    identity_agent: str = "SSH_AUTH_SOCK"
    identity_file: tuple[str, ...] = ()

    batch_mode: bool = False
    enable_ssh_keysign: bool = False
    gssapi_authentication: bool = True
    gssapi_delegate_credentials: bool = False
    gssapi_key_exchange: bool = True
    hostbased_authentication: bool = True
    kbd_interactive_authentication: bool = True
    password_authentication: bool = True
    preferred_authentications: str = ""
    pubkey_authentication: bool = True

    send_env: tuple[str, ...] = ()
    set_env: tuple[str, ...] = ()
    tag: str = ""


_FIELDS = {field.name.replace("_", ""): field for field in fields(HostSettings)}
_FIELDS["challengeresponseauthentication"] = _FIELDS["kbdinteractiveauthentication"]
_FIELDS["pubkeyacceptedkeytypes"] = _FIELDS["pubkeyacceptedalgorithms"]


class SettingsBuilder:
    """Collects the options for one address. As in OpenSSH, the first value of an option wins."""

    def __init__(self, address: str, user: str | None = None, port: int | None = None) -> None:
        self._address = address
        self._values: dict[str, Any] = {name: value for name, value in (("user", user), ("port", port)) if value}

    def add(self, option: str, words: Sequence[str]) -> None:
        """Add an option, named in lower case, unless it does not affect us. Raises ValueError."""
        if (field := _FIELDS.get(option)) is None:
            return
        value = _parse_value(field.name, field.default, words)
        if field.name in ("certificate_file", "identity_file", "send_env"):
            self._values[field.name] = tuple(dict.fromkeys((*self._values.get(field.name, ()), *value)))
        elif field.name in ("proxy_command", "proxy_jump"):  # whichever comes first wins, even if it is `none`
            self._values = {"proxy_command": "", "proxy_jump": "", field.name: value} | self._values
        else:
            self._values.setdefault(field.name, value)

    def so_far(self) -> HostSettings:
        """Return the settings with their tokens unexpanded."""
        defaults: dict[str, Any] = {"hostname": self._address, "user": getpass.getuser()}
        return HostSettings(**defaults | self._values)

    def build(self) -> HostSettings:
        """Return the final settings. Raises ValueError."""
        settings = self.so_far()
        return replace(
            settings,
            proxy_command=self.expand_command("ProxyCommand", settings.proxy_command),
            proxy_jump=re.sub("%(.)", self._token, settings.proxy_jump),
            control_path=self._expand_path(settings.control_path),
            identity_agent=self._expand_path(settings.identity_agent),
            identity_file=tuple(map(self._expand_path, settings.identity_file)),
            certificate_file=tuple(map(self._expand_path, settings.certificate_file)),
            user_known_hosts_file=tuple(map(self._expand_path, settings.user_known_hosts_file)),
            global_known_hosts_file=tuple(map(os.path.expanduser, settings.global_known_hosts_file)),
        )

    def expand_command(self, option: str, command: str) -> str:
        """Expand the tokens in a shell command. Raises ValueError if the shell would interpret a token's value."""
        for token in re.finditer("%(.)", command):
            if _SHELL_SYNTAX.search(value := self._token(token)):
                raise InvalidValueError(f"{option}: {token[0]} is {value!r}, which a shell would interpret")
        return re.sub("%(.)", self._token, command)

    def _expand_path(self, path: str) -> str:
        def expand(match: re.Match[str]) -> str:
            return os.environ.get(match[2], match[0]) if match[2] else self._token(match)

        return os.path.expanduser(re.sub(r"%(.)|\$\{(\w+)\}", expand, path))  # noqa: PTH111 - Path raises for `~nobody`

    def _token(self, match: re.Match[str]) -> str:
        """Return the value of a token such as `%h` (ssh_config(5), TOKENS)."""
        settings, laptop = self.so_far(), socket.gethostname()
        tokens = {
            "%": "%",
            "d": str(Path.home()),
            "h": settings.hostname,
            "i": str(os.getuid()),
            "j": settings.proxy_jump,
            "k": settings.host_key_alias or self._address,
            "L": laptop.partition(".")[0],
            "l": laptop,
            "n": self._address,
            "p": str(settings.port),
            "r": settings.user,
            "u": getpass.getuser(),
        }
        connection = "".join(tokens[name] for name in "lhprj")
        tokens["C"] = hashlib.sha1(os.fsencode(connection), usedforsecurity=False).hexdigest()
        return tokens.get(match[1], match[0])


def _parse_value(name: str, default: object, words: Sequence[str]) -> Any:
    """Return the value for a field of ``HostSettings``. Raises ValueError."""
    if not words:
        raise InvalidValueError("the value is missing")
    if isinstance(default, tuple):
        return tuple(word for word in words if word.lower() != "none")
    word, keyword = words[0], words[0].lower()
    if isinstance(default, bool):
        if keyword in _SWITCHES:
            return _SWITCHES[keyword]
    elif name == "connect_timeout":  # a time such as `1h30m` (sshd_config(5), "Time Formats")
        if re.fullmatch(r"(\d+[smhdw])*\d*", keyword):
            return sum(int(number) * _UNIT_S[unit] for number, unit in re.findall(r"(\d+)(\D?)", keyword))
    elif isinstance(default, int):
        if word.isdecimal():
            return int(word)
    elif name == "address_family":
        if keyword in ADDRESS_FAMILIES:
            return keyword
    else:
        return "" if keyword == "none" and name not in ("hostname", "user") else word
    raise InvalidValueError(f"{word!r} is not a valid value")
