"""Builds asyncssh's settings for a host, either from the output of `ssh -G` or by parsing the ssh_config files.

The files are parsed only if `ssh -G` cannot be used (see openssh.py). asyncssh's parser rejects a whole file if it does
not understand one line, even a line that OpenSSH accepts. Examples are a comment after a value, an apostrophe in a
comment, a time such as `1m`, and a `Match` condition that asyncssh cannot evaluate on this machine. Such a line must
not lock the operator out of the hosts, so this module makes the parser more lenient.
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

_ESSENTIAL_OPTIONS = frozenset(
    (
        *("CertificateFile", "Ciphers", "GlobalKnownHostsFile", "HostKeyAlgorithms", "HostKeyAlias", "Hostname"),
        *("IdentityAgent", "IdentityFile", "Include", "KexAlgorithms", "MACs", "Port", "ProxyJump", "User"),
        "UserKnownHostsFile",
    )
)
"""The options that decide which host is reached, and how. It is an error if one of them cannot be parsed."""

_WORDS = re.compile(r"""(\s*(?!\#)("(\\.|[^"\\])*"|'(\\.|[^'\\])*'|\\.|[^\s"'\\])+)*""", re.VERBOSE)
"""Matches the words of a line, up to a comment or an unterminated quote."""

_TIME_OPTIONS = frozenset(("ConnectTimeout", "ServerAliveInterval"))
_UNIT_S = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}

_PATH_OPTIONS = ("CertificateFile", "IdentityAgent", "IdentityFile", "UserKnownHostsFile")
_SHELL_SYNTAX = re.compile(r"""[\s'"`$;&<>|(){}]|^-|\\$""")

_Handler = Callable[[Any, str, list[str]], None]


def read_config(
    files: Sequence[str], address: str, user: str | None = None, port: int | None = None
) -> SSHClientConfig:
    """Read the settings for one host from the given ssh_config files.

    Raises ConfigParseError with the position of the invalid line, or OSError if a file cannot be read.
    """
    login = getpass.getuser(), user or (), address, port or ()
    settings = cast(_Config, _Config.load(None, files, False, False, False, *login))
    if SSHClientConfig.has_match_final(settings):  # ssh_config(5), Match: a second pass adds what is still unset
        # Ignore HostKeyAlgorithms in the second pass. A system-wide crypto policy sets it there, and would prefer other
        # key types to the type of the host's known key.
        settings._options.setdefault("HostKeyAlgorithms", ())
        settings = cast(_Config, _Config.load(settings, files, False, False, True, *login))
    settings.finalize()
    return settings


def settings_from_options(address: str, options: Iterable[tuple[str, list[str]]]) -> SSHClientConfig:
    """Build the settings for one host. Each item of ``options`` is a lower-case option name and its arguments.

    Raises ConfigParseError.
    """
    settings = cast(_Config, _Config.load(None, (), False, False, False, getpass.getuser(), (), address, ()))
    for name, words in options:
        option, handler = settings._handlers[name]
        if name == "hostname":  # do not expand it again: the `%zone` of an IPv6 address would be mistaken for a token
            settings._options[option] = words[0]
        else:
            handler(settings, option, words)
    settings.finalize()
    return settings


def _lenient_handler(option: str, handler: _Handler) -> _Handler:
    """Wrap asyncssh's handler for an option, so that the handler accepts every line that OpenSSH accepts."""

    def read(config: SSHConfig, _: str, words: list[str]) -> None:
        words[:] = takewhile(lambda word: not word.startswith("#"), words)
        if option in _TIME_OPTIONS:
            words[:] = [_time_to_seconds(word) for word in words]
        try:
            handler(config, option, words)
        except (ConfigParseError, IndexError) as error:
            if option in _ESSENTIAL_OPTIONS:
                raise
            log.warning("ssh_config: skipped a line: %s", error)
            if option == "Match":
                config._matching = False  # asyncssh does the same when a condition is false
        if option not in _ESSENTIAL_OPTIONS:
            words.clear()

    return read


def _time_to_seconds(time: str) -> str:
    """Convert a time such as `1h30m` to seconds (sshd_config(5), "Time Formats"); return other text unchanged."""
    parts = re.findall(r"(\d+)([smhdw]?)", time.lower())
    is_valid = "".join(f"{number}{unit}" for number, unit in parts) == time.lower()
    return str(sum(int(number) * _UNIT_S[unit] for number, unit in parts)) if parts and is_valid else time


def _sanitize_line(line: str) -> str:
    """Remove the comment from a line, so that asyncssh can split the line into words.

    If the line has an unterminated quote, return an empty string. The exceptions are `Host` and `Match` lines and
    essential options, which are returned unchanged.
    """
    words = _WORDS.match(line)
    assert words  # the pattern also matches the empty string
    rest = line[words.end() :].strip()
    if not rest or rest.startswith("#"):
        return words[0]
    option = re.split(r"[\s=]", line.strip(), maxsplit=1)[0].lower()
    return line if option in {"host", "match", *map(str.lower, _ESSENTIAL_OPTIONS)} else ""


def _expand(option: str, text: str, tokens: dict[str, str]) -> str:
    """Expand tokens such as `%h`, and also `${VARIABLE}` if the option is a path. Raises ConfigParseError."""

    def replace(match: re.Match[str]) -> str:
        if match["variable"]:
            return os.environ.get(match["variable"], match[0]) if option in _PATH_OPTIONS else match[0]
        value = tokens.get(match["token"], match[0])
        if option == "ProxyCommand" and _SHELL_SYNTAX.search(value):
            raise ConfigParseError(f"ProxyCommand: {match[0]} is {value!r}, which a shell would interpret")
        return value

    return re.sub(r"%(?P<token>.)|\$\{(?P<variable>\w+)\}", replace, text)


@dataclass(frozen=True)
class _SanitizedCopy:
    """The path of a sanitized copy of an ssh_config file. Error messages show the path of the original."""

    copy: str
    path: Path

    def __fspath__(self) -> str:
        return self.copy

    def __str__(self) -> str:
        return str(self.path)


class _Config(SSHClientConfig):
    """asyncssh's ssh_config parser, adjusted to behave like OpenSSH's."""

    _handlers = {  # noqa: RUF012 - the base class declares this attribute
        name: (option, _lenient_handler(option, handler))
        for name, (option, handler) in (
            *SSHClientConfig._handlers.items(),
            ("proxyusefdpass", ("ProxyUseFdpass", SSHConfig._set_bool)),
        )
    }

    # Expand no tokens while parsing: asyncssh would do so after each included file, before the host name is known.
    _percent_expand = set()  # noqa: RUF012 - the base class declares this attribute

    def has_match_final(self) -> bool:
        """Return False, so that asyncssh does not run a `Match final` pass with its own parser."""
        return False

    def finalize(self) -> None:
        """Drop unusable options and expand tokens, after all lines have been read. Raises ConfigParseError."""
        options = self._options
        options.pop("PKCS11Provider", None)  # we cannot prompt for a PIN; a hardware token works through an ssh-agent
        for option in ("ForwardAgent", "RemoteCommand"):
            options.pop(option, None)
        for later in [option for option in options if option in {"ProxyCommand", "ProxyJump"}][1:]:
            del options[later]  # ssh_config(5): whichever comes first wins, even if its value is `none`
        tokens = self._host_tokens()
        for option in ("ProxyCommand", "ProxyJump", *_PATH_OPTIONS):
            value = options.get(option)
            if isinstance(value, list):
                options[option] = [_expand(option, item, tokens) for item in value]
            elif isinstance(value, str):
                options[option] = _expand(option, value.lstrip("= \t"), tokens)

    def _host_tokens(self) -> dict[str, str]:
        """Return the value of each `%` token (ssh_config(5), TOKENS)."""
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
        """Parse a sanitized copy of a file. asyncssh also calls this method for each included file."""
        lines = read_lines(path)
        with tempfile.NamedTemporaryFile("w", encoding="utf-8", prefix="orchestrator-") as file:
            file.write("\n".join(map(_sanitize_line, lines)))
            file.flush()
            super().parse(cast(Path, _SanitizedCopy(file.name, path)))
