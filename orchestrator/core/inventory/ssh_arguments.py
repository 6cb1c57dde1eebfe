"""Translate the arguments of `ssh`, as Ansible's variables hold them. Sources: ssh(1), ssh_config(5)."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping

from orchestrator.core.inventory.draft import DraftHost
from orchestrator.core.inventory.login import parse_login
from orchestrator.errors import UsageError

_WITH_VALUE = "BbcDEeFIiJLlmOoPpQRSWw"
_NAMES = {"J": "ProxyJump", "i": "IdentityFile", "l": "User", "p": "Port"}
_PROXIES = ("proxyjump", "proxycommand")
_WITHOUT_EFFECT = ("-c", "-q", "-t", "-v", "controlmaster", "controlpath", "controlpersist")
"""Options that do not change where or how a login succeeds. A lower-case `-c` stands for `-C`."""

Options = dict[str, tuple[str, str]]
"""Each option's name as written, and its value, by its name in lower case."""


def parse_options(words: Iterable[str]) -> Options:
    """Parse arguments. As in ssh, an option's first value wins. Words that are not options have the name `host`."""
    options: Options = {}
    for name, value in _pairs(iter(words)):
        key = "-F" if name == "-F" else "ciphers" if name == "-c" else name.lower()
        is_second_proxy = key in _PROXIES and any(proxy in options for proxy in _PROXIES)
        if key not in _WITHOUT_EFFECT and not is_second_proxy:
            options.setdefault(key, (name, value))
    return options


def _pairs(words: Iterator[str]) -> Iterator[tuple[str, str]]:
    for word in words:
        if not word.startswith("-"):
            yield "command" if word == "nc" else "host", word
            continue
        for position, letter in enumerate(word[1:], 2):
            if letter not in _WITH_VALUE:
                yield f"-{letter}", ""
                continue
            value = word[position:] or next(words, "")
            if letter == "o":
                name, value = (*re.split(r"\s*=\s*|\s+", value.strip(), maxsplit=1), "")[:2]
                yield name, value[1:-1] if re.fullmatch(r'"[^"]*"', value) else value
            else:
                yield _NAMES.get(letter, f"-{letter}"), value
            break


def take(options: Options, key: str) -> str:
    """Remove an option and return its value, so that the options that remain are those that were not translated."""
    return options.pop(key, ("", ""))[1]


def take_jumps(options: Options, config: str) -> tuple[DraftHost, ...]:
    """Return the bastions of ProxyJump, or of a ProxyCommand of the form `ssh -W %h:%p HOST`, the nearest first.
    Any other proxy stays in ``options``."""
    try:
        if "proxyjump" in options and options["proxyjump"][1].lower() != "none":
            logins = [parse_login(hop.strip()) for hop in options["proxyjump"][1].split(",")]
            del options["proxyjump"]
            return tuple(DraftHost(host, host, user=user, port=port, config=config) for user, host, port in logins)
        return _take_command(options) if "proxycommand" in options else ()
    except (UsageError, ValueError):
        return ()


def _take_command(options: Options) -> tuple[DraftHost, ...]:
    """Translate a ProxyCommand. Raises UsageError or ValueError if it cannot be parsed."""
    binary, *words = shlex.split(options["proxycommand"][1])
    inner = parse_options(words)
    is_forward = take(inner, "-w") in ("%h:%p", "[%h]:%p") or (take(inner, "command") and words[-2:] == ["%h", "%p"])
    if binary.rpartition("/")[2] != "ssh" or not is_forward or any(proxy in inner for proxy in _PROXIES):
        return ()
    user, host, port = parse_login(take(inner, "host"))
    bastion = DraftHost(
        host,
        host,
        user=take(inner, "user") or user,
        port=int(take(inner, "port") or 0) or port,
        key=take(inner, "identityfile"),
        config=config_file(take(inner, "-F")),
    )
    if "%" in bastion.user + bastion.address + bastion.key:
        return ()
    del options["proxycommand"]
    options |= {f"proxy {key}": (f"{name} of the ProxyCommand", "") for key, (name, _) in inner.items()}
    return (bastion,)


def config_file(path: str) -> str:
    """Translate the value of `-F` to that of `config`."""
    return "none" if path == "/dev/null" else path


def names_of(options: Mapping[str, tuple[str, str]]) -> list[str]:
    """Name options without their values, which may hold a token."""
    return [name for name, _ in options.values()]
