"""Parse an SSH destination of the form `[USER@]HOST[:PORT]`."""

from __future__ import annotations

import re
from typing import NamedTuple

from orchestrator.errors import UsageError

_LOGIN = re.compile(
    r"(?:ssh://)?(?:(?P<user>.+)@)?"
    r"(?:\[(?P<ipv6>[0-9A-Fa-f:.%\w]+)\]|(?P<host>[^@:\s\[\]]+|[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*))"
    r"(?::(?P<port>[0-9]{1,5}))?"
)


class Login(NamedTuple):
    """An SSH destination. If ``user`` or ``port`` is not set, it comes from ssh_config."""

    user: str
    address: str
    port: int | None


def parse_login(text: str) -> Login:
    """Parse `[USER@]HOST[:PORT]`, the syntax of ProxyJump in ssh_config(5). Raises UsageError."""
    match = _LOGIN.fullmatch(text)
    if not match or not 0 < int(match["port"] or 22) < 65536:
        raise UsageError(f"{text!r} is not a login (expected [USER@]HOST[:PORT])")
    return Login(match["user"] or "", match["ipv6"] or match["host"], int(match["port"]) if match["port"] else None)
