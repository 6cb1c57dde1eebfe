"""The operator's ssh_config, as OpenSSH reads it.

asyncssh refuses a whole file for one line that OpenSSH accepts: a comment after a value, an apostrophe in a comment, a
time such as `1m`, a condition that needs more of the laptop. Such a line must not keep an operator from the hosts.
"""

from __future__ import annotations

import getpass
import logging
import re
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from typing import Any, cast

from asyncssh.config import ConfigParseError, SSHClientConfig, SSHConfig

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
    settings.drop_unusable()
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
        name: (option, _as_openssh(option, handler)) for name, (option, handler) in SSHClientConfig._handlers.items()
    }

    _percent_expand = SSHClientConfig._percent_expand | {"UserKnownHostsFile"}

    def has_match_final(self) -> bool:
        """Keep asyncssh from a final pass of its own, with its own parser."""
        return False

    def drop_unusable(self) -> None:
        """OpenSSH goes on without a certificate that is missing, or a token that it cannot use; asyncssh does not."""
        self._options.pop("PKCS11Provider", None)
        files = cast(list[str], self._options.pop("CertificateFile", []))
        if there := [file for file in dict.fromkeys(files) if Path(file).expanduser().is_file()]:
            self._options["CertificateFile"] = there

    def _set_tokens(self) -> None:
        super()._set_tokens()
        self._tokens["k"] = cast(str, self._options.get("HostKeyAlias") or self._orig_host)

    def parse(self, path: Path) -> None:
        """Parse a file, or one that it includes."""
        lines = path.read_text("utf-8", "replace").splitlines()
        with tempfile.NamedTemporaryFile("w", encoding="utf-8", prefix="orchestrator-") as file:
            file.write("\n".join(map(_splittable, lines)))
            file.flush()
            super().parse(cast(Path, _Copy(file.name, path)))
