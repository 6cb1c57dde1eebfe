"""Describe what a file contains instead of a readable snapshot, and which command makes it readable."""

import os
import re
from dataclasses import dataclass, field, replace
from itertools import count
from pathlib import Path
from typing import override

from orchestrator.adapters.stores import age
from orchestrator.core.text import MAX_LISTED, printable, shell_line, truncate_list
from orchestrator.errors import NextStep, suggest_external

_OPENPGP_PACKET_TAGS = (b"\x84", b"\x85", b"\x8c", b"\xc1", b"\xc3")
"""The possible first bytes of a binary OpenPGP message, which starts with a session key packet (RFC 4880, 4.3)."""


@dataclass(frozen=True, slots=True)
class ContentType:
    """Content that this program cannot read. ``decoder`` is a command that converts it, from stdin to stdout."""

    description: str
    may_hold_snapshot: bool = True
    decoder: str | None = None
    advice: str | None = None


UNKNOWN = ContentType("is not an etcd snapshot", may_hold_snapshot=False)
EMPTY = ContentType("is empty", may_hold_snapshot=False)
LINK = ContentType("is only a link", may_hold_snapshot=False)
AGE = ContentType("is encrypted with age", decoder="cat", advice="Extract it, and pass it with --identity.")
_OPENPGP = ContentType("is encrypted: decrypt it first, with `gpg --decrypt`", decoder="gpg --decrypt")
_OPENSSL = ContentType(
    "is encrypted: decrypt it first, with openssl",
    decoder="openssl enc -d -aes-256-cbc -pbkdf2",
    advice="openssl does not record the cipher or -pbkdf2: use the options of the script that made the backup.",
)
_TYPES_BY_MAGIC = {
    **dict.fromkeys(age.MAGIC_PREFIXES, AGE),
    b"-----BEGIN PGP MESSAGE": _OPENPGP,
    b"Salted__": _OPENSSL,
    b"U2FsdGVkX1": replace(_OPENSSL, decoder=f"{_OPENSSL.decoder} -a"),  # the same magic in base64
    b"$ANSIBLE_VAULT;": ContentType("is encrypted: decrypt it first, with ansible-vault"),
    b"\x04\x22\x4d\x18": ContentType("is compressed: decompress it first, with lz4", decoder="lz4 -dc"),
    b"7z\xbc\xaf\x27\x1c": ContentType("is a 7-Zip archive: extract it first"),
    b"Rar!\x1a\x07": ContentType("is a RAR archive: extract it first"),
    b"SQLite format 3": ContentType(
        "is an SQLite database, not an etcd snapshot: k3s uses SQLite if it runs without etcd", may_hold_snapshot=False
    ),
}


def detect_content_type(head: bytes, name: str) -> ContentType:
    """Identify a file that is not a snapshot by its first bytes. The name is used only if they are ambiguous."""
    for magic, content_type in _TYPES_BY_MAGIC.items():
        if head.startswith(magic):
            return content_type
    if head.startswith(_OPENPGP_PACKET_TAGS) and re.search(r"\.(gpg|pgp)\b", name):
        return _OPENPGP
    if not head:
        return EMPTY
    if name.endswith((".enc", ".aes", ".encrypted")):
        return ContentType("has an unknown format: if it is encrypted, decrypt it first")
    return UNKNOWN


@dataclass(frozen=True, slots=True)
class Layer:
    """An archive or compression layer, and the program that unpacks it."""

    program: str
    member: str | None = None

    def command(self, source: str) -> str:
        """Return a command that prints the content. ``source`` is a path, or `-` for stdin."""
        if self.member is None:
            return shell_line((self.program, "-dc", source))
        if self.program == "unzip":  # it takes patterns, and has no `--`
            return shell_line(("unzip", "-p", source, re.sub(r"^-|[][*?\\]", r"\\\g<0>", self.member)))
        return shell_line(("tar", "-xOf", source, "--", self.member))


@dataclass(frozen=True, slots=True)
class SkippedMember:
    content_type: ContentType
    layers: tuple[Layer, ...] = ()

    @override
    def __str__(self) -> str:
        names = [printable(layer.member) for layer in reversed(self.layers) if layer.member]
        return f"{' in '.join(names) or 'its content'} {self.content_type.description}"

    def remedy(self, source: Path, name: str) -> tuple[list[str], NextStep | None]:
        """Return advice, and a command that decodes the content. ``source`` may be a temporary copy of ``name``."""
        advice = [self.content_type.advice] if self.content_type.advice else []
        decoder = self.content_type.decoder
        has_inner_zip = any(layer.program == "unzip" for layer in self.layers[1:])  # unzip cannot read a pipe
        if decoder is None or has_inner_zip:
            return advice, None
        if source != Path(name):
            return [*advice, "Do that with a copy on this laptop, and pass the result instead."], None
        path = os.path.join(os.curdir, source)  # noqa: PTH118 - keeps `./` before a name that looks like an option
        first = self.layers[0].command(path) if self.layers else shell_line(("cat", path))
        pipeline = " | ".join((first, *(layer.command("-") for layer in self.layers[1:]), decoder))
        target = _unused_name()
        advice.append(f"The next command writes {target}; pass that file instead.")
        return advice, suggest_external("sh", "-c", f"umask 077; {pipeline} > {target}")


def _unused_name() -> str:
    names = (f"decoded-{number}.db" for number in count(1))
    return next(name for name in names if not os.path.lexists(name))


@dataclass(slots=True)
class SkippedContent:
    """What the file ``name`` holds apart from snapshots. Only a few members are kept, the most promising first."""

    name: str
    total: int = 0
    _members: list[tuple[int, SkippedMember]] = field(default_factory=list)

    def add(self, member: SkippedMember, head_bytes: int = 0) -> None:
        """Record a member. Its size ranks an encrypted snapshot above an encrypted key."""
        self.total += 1
        self._members.append((head_bytes, member))
        self._members.sort(key=lambda entry: (entry[1].content_type.may_hold_snapshot, entry[0]), reverse=True)
        del self._members[MAX_LISTED:]

    @property
    def possible_snapshots(self) -> list[SkippedMember]:
        return [member for _, member in self._members if member.content_type.may_hold_snapshot]

    def lines(self) -> list[str]:
        lines = [str(member) for _, member in self._members]
        return list(truncate_list(lines, total=self.total)) or ["it has no files"]
