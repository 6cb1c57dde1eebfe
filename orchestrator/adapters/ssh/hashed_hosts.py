"""Finds a name among the hashed lines of known_hosts files (ssh_config(5), HashKnownHosts).

Each line has its own salt, so a new name must be hashed once for every line. Everything else is done only once.
"""

import binascii
import hashlib
import re
from collections.abc import Iterable

_HASHED_LINE = re.compile(r"(@\S+ )?\|1\|([A-Za-z0-9+/]{27}=)\|([A-Za-z0-9+/]{27}=) (.*)")
_PLAIN_NAME = re.compile(r"[\w.:\[\]%-]+")
"""A name that means only itself in a known_hosts line."""
_BLOCK_BYTES = 64
_INNER_PAD = bytes(byte ^ 0x36 for byte in range(256))
_OUTER_PAD = bytes(byte ^ 0x5C for byte in range(256))


class _HashedLine:
    """A line with the two halves of its HMAC (RFC 2104) prepared, which makes a test several times as fast."""

    def __init__(self, match: re.Match[str]) -> None:
        self._match = match
        salt = binascii.a2b_base64(match[2]).ljust(_BLOCK_BYTES, b"\0")
        self._inner = hashlib.sha1(salt.translate(_INNER_PAD), usedforsecurity=False)
        self._outer = hashlib.sha1(salt.translate(_OUTER_PAD), usedforsecurity=False)
        self._digest = binascii.a2b_base64(match[3])

    def is_for(self, name: bytes) -> bool:
        inner = self._inner.copy()
        inner.update(name)
        outer = self._outer.copy()
        outer.update(inner.digest())
        return outer.digest() == self._digest

    def with_name(self, name: str) -> str:
        if not _PLAIN_NAME.fullmatch(name):
            return self._match[0]
        marker = self._match[1] or ""
        return f"{marker}{name} {self._match[4]}"


class HashedLines:
    """Sets the hashed lines apart from the ``other_lines``."""

    def __init__(self, lines: Iterable[str]) -> None:
        self.other_lines: list[str] = []
        self._hidden: list[_HashedLine] = []
        self._names: set[str] = set()
        for line in lines:
            if match := _HASHED_LINE.fullmatch(line):
                self._hidden.append(_HashedLine(match))
            else:
                self.other_lines.append(line)

    def take(self, name: str) -> list[str]:
        """Return the lines for a name, with the name spelled out. A line is returned once, and never hashed again."""
        if name in self._names:
            return []
        self._names.add(name)
        encoded = name.encode()
        found = [line for line in self._hidden if line.is_for(encoded)]
        for line in found:
            self._hidden.remove(line)
        return [line.with_name(name) for line in found]
