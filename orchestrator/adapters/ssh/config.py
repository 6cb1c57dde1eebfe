"""The settings of an ssh_config, and a parser for laptops where `ssh -G` cannot supply them (see openssh.py).

asyncssh refuses a whole file for one line that OpenSSH accepts: a comment after a value, an apostrophe in a comment, a
time such as `1m`, a condition that needs more of the laptop. Such a line must not keep an operator from the hosts.
"""

from __future__ import annotations

import getpass
import hashlib
import logging
import os
import re
import socket
import tempfile
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from typing import Any, cast

from asyncssh.config import ConfigParseError, SSHClientConfig, SSHConfig

from orchestrator.adapters.text_decoding import read_lines

log = logging.getLogger(__name__)

_NEEDED = frozenset(
    (
        *("CertificateFile", "Ciphers", "GlobalKnownHostsFile", "HostKeyAlgorithms", "HostKeyAlias", "Hostname"),
        *("IdentityAgent", "IdentityFile", "Include", "KexAlgorithms", "MACs", "Port", "ProxyJump", "User"),
        "UserKnownHostsFile",
    )
)
"""Options that decide which host is reached, and how: if one of them cannot be read, that is an error."""

_WORDS = re.compile(r"""(\s*(?!\#)("(\\.|[^"\\])*"|'(\\.|[^'\\])*'|\\.|[^\s"'\\])+)*""", re.VERBOSE)
"""The words of a line, up to a comment or to a quote without an end."""

_TIMES = frozenset(("ConnectTimeout", "ServerAliveInterval"))
_UNIT_S = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}

_PATHS = ("CertificateFile", "IdentityAgent", "IdentityFile", "UserKnownHostsFile")
_SHELL_SYNTAX = re.compile(r"""[\s'"`$;&<>|(){}]|^-|\\$""")

_Handler = Callable[[Any, str, list[str]], None]


def read_config(
    files: Sequence[str], address: str, user: str | None = None, port: int | None = None
) -> SSHClientConfig:
    """Read these files for one host. Raises ConfigParseError, which names the line, or OSError."""
    login = getpass.getuser(), user or (), address, port or ()
    settings = cast(_Config, _Config.load(None, files, False, False, False, *login))
    if SSHClientConfig.has_match_final(settings):  # ssh_config(5), Match: a second pass adds what is still unset
        # Skip HostKeyAlgorithms there: a system's crypto policy would put other kinds before the known host key.
        settings._options.setdefault("HostKeyAlgorithms", ())
        settings = cast(_Config, _Config.load(settings, files, False, False, True, *login))
    settings.complete()
    return settings


def from_words(address: str, options: Iterable[tuple[str, list[str]]]) -> SSHClientConfig:
    """Return the settings for one host from options, in lower case, and their arguments. Raises ConfigParseError."""
    settings = cast(_Config, _Config.load(None, (), False, False, False, getpass.getuser(), (), address, ()))
    for name, words in options:
        option, handler = settings._handlers[name]
        if name == "hostname":  # it is expanded already, and the zone of an IPv6 address looks like a token
            settings._options[option] = words[0]
        else:
            handler(settings, option, words)
    settings.complete()
    return settings


def _as_openssh(option: str, handler: _Handler) -> _Handler:
    """Make a handler that reads one line as OpenSSH does."""

    def read(config: SSHConfig, _: str, words: list[str]) -> None:
        words[:] = takewhile(lambda word: not word.startswith("#"), words)
        if option in _TIMES:
            words[:] = [_seconds(word) for word in words]
        try:
            handler(config, option, words)
        except (ConfigParseError, IndexError) as error:
            if option in _NEEDED:
                raise
            log.warning("ssh_config: skipped a line: %s", error)
            if option == "Match":
                config._matching = False  # as asyncssh itself does for a condition that does not hold
        if option not in _NEEDED:
            words.clear()

    return read


def _seconds(time: str) -> str:
    """Turn a time such as `1h30m` into seconds (sshd_config(5), "Time Formats")."""
    parts = re.findall(r"(\d+)([smhdw]?)", time.lower())
    whole = "".join(f"{number}{unit}" for number, unit in parts) == time.lower()
    return str(sum(int(number) * _UNIT_S[unit] for number, unit in parts)) if parts and whole else time


def _splittable(line: str) -> str:
    """Return a line without its comment, or nothing if it cannot be split into words and is not needed."""
    words = _WORDS.match(line)
    assert words  # it matches an empty line, too
    rest = line[words.end() :].strip()
    if not rest or rest.startswith("#"):
        return words[0]
    option = re.split(r"[\s=]", line.strip(), maxsplit=1)[0].lower()
    return line if option in {"host", "match", *map(str.lower, _NEEDED)} else ""


def _expand(option: str, text: str, tokens: dict[str, str]) -> str:
    """Replace tokens such as `%h`, and `${VARIABLE}` in paths. Raises ConfigParseError."""

    def replace(match: re.Match[str]) -> str:
        if match["variable"]:
            return os.environ.get(match["variable"], match[0]) if option in _PATHS else match[0]
        value = tokens.get(match["token"], match[0])
        if option == "ProxyCommand" and _SHELL_SYNTAX.search(value):
            raise ConfigParseError(f"ProxyCommand: {match[0]} is {value!r}, which a shell would interpret")
        return value

    return re.sub(r"%(?P<token>.)|\$\{(?P<variable>\w+)\}", replace, text)


@dataclass(frozen=True)
class _Copy:
    """A file with splittable lines. In messages it has the name of the operator's file."""

    copy: str
    path: Path

    def __fspath__(self) -> str:
        return self.copy

    def __str__(self) -> str:
        return str(self.path)


class _Config(SSHClientConfig):
    _handlers = {  # noqa: RUF012 - asyncssh declares it so
        name: (option, _as_openssh(option, handler))
        for name, (option, handler) in (
            *SSHClientConfig._handlers.items(),
            ("proxyusefdpass", ("ProxyUseFdpass", SSHConfig._set_bool)),
        )
    }

    _percent_expand = set()  # noqa: RUF012 - asyncssh would expand after each included file, before the host is known

    def has_match_final(self) -> bool:
        """Keep asyncssh from a final pass of its own, with its own parser."""
        return False

    def complete(self) -> None:
        """Apply the rules that hold once all lines are read. Raises ConfigParseError."""
        options = self._options
        options.pop("PKCS11Provider", None)  # its PIN cannot be asked for; the token's keys work through an agent
        for option in ("ForwardAgent", "RemoteCommand"):
            options.pop(option, None)
        for later in [option for option in options if option in {"ProxyCommand", "ProxyJump"}][1:]:
            del options[later]  # ssh_config(5): whichever comes first wins, also if it is `none`
        tokens = self._host_tokens()
        for option in ("ProxyCommand", "ProxyJump", *_PATHS):
            value = options.get(option)
            if isinstance(value, list):
                options[option] = [_expand(option, item, tokens) for item in value]
            elif isinstance(value, str):
                options[option] = _expand(option, value.lstrip("= \t"), tokens)

    def _host_tokens(self) -> dict[str, str]:
        """Return the values of ssh_config(5), TOKENS."""
        options, laptop = self._options, socket.gethostname()
        tokens = {
            "%": "%",
            "d": str(Path.home()),
            "h": str(options.get("Hostname") or self._orig_host),
            "i": str(os.getuid()),
            "j": str(options.get("ProxyJump") or ""),
            "k": str(options.get("HostKeyAlias") or self._orig_host),
            "L": laptop.partition(".")[0],
            "l": laptop,
            "n": self._orig_host,
            "p": str(options.get("Port", 22)),
            "r": str(options.get("User") or self._local_user),
            "u": self._local_user,
        }
        connection = "".join(tokens[name] for name in "lhprj")
        return tokens | {"C": hashlib.sha1(os.fsencode(connection), usedforsecurity=False).hexdigest()}

    def parse(self, path: Path) -> None:
        """Parse a file, or one that it includes."""
        lines = read_lines(path)
        with tempfile.NamedTemporaryFile("w", encoding="utf-8", prefix="orchestrator-") as file:
            file.write("\n".join(map(_splittable, lines)))
            file.flush()
            super().parse(cast(Path, _Copy(file.name, path)))
