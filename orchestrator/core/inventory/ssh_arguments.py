"""Translate the `ssh` arguments in Ansible's variables into inventory settings. Sources: ssh(1), ssh_config(5)."""

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping

from orchestrator.core.inventory.draft import DraftHost
from orchestrator.core.inventory.values import parse_login
from orchestrator.errors import UsageError

_FLAGS_WITH_VALUE = "BbcDEeFIiJLlmOoPpQRSWw"
_OPTION_NAME_BY_FLAG = {"J": "ProxyJump", "i": "IdentityFile", "l": "User", "p": "Port"}
_CASE_SENSITIVE_KEYS = {"-F": "-F", "-c": "ciphers"}  # in lower case, these would collide with `-f` and `-C`
_PROXIES = ("proxyjump", "proxycommand")
_IRRELEVANT_OPTIONS = ("-c", "-q", "-t", "-v", "controlmaster", "controlpath", "controlpersist")
"""Options that affect neither the destination nor the login. They are in lower case, so `-c` stands for `-C`."""

SshOptions = dict[str, tuple[str, str]]
"""A mapping from each option's lower-case name to its name as written and its value."""


def parse_options(words: Iterable[str]) -> SshOptions:
    """Parse the arguments of `ssh`.

    As in ssh, the first value of an option wins. An argument that is not an option is stored under the name `host`,
    except for `nc`, which is stored under `command`.
    """
    options: SshOptions = {}
    for name, value in _name_value_pairs(iter(words)):
        key = _CASE_SENSITIVE_KEYS.get(name, name.lower())
        is_second_proxy = key in _PROXIES and any(proxy in options for proxy in _PROXIES)
        if key not in _IRRELEVANT_OPTIONS and not is_second_proxy:
            options.setdefault(key, (name, value))
    return options


def _name_value_pairs(words: Iterator[str]) -> Iterator[tuple[str, str]]:
    for word in words:
        if not word.startswith("-"):
            yield "command" if word == "nc" else "host", word
            continue
        for position, letter in enumerate(word[1:], 2):
            if letter not in _FLAGS_WITH_VALUE:
                yield f"-{letter}", ""
                continue
            value = word[position:] or next(words, "")
            if letter == "o":
                name, value = (*re.split(r"\s*=\s*|\s+", value.strip(), maxsplit=1), "")[:2]
                yield name, value[1:-1] if re.fullmatch(r'"[^"]*"', value) else value
            else:
                yield _OPTION_NAME_BY_FLAG.get(letter, f"-{letter}"), value
            break


def pop_option(options: SshOptions, key: str) -> str:
    """Remove an option and return its value, or an empty string if it is not set.

    Callers remove each option that they translate, so that only the untranslated options remain.
    """
    return options.pop(key, ("", ""))[1]


def pop_jumps(options: SshOptions, config: str) -> tuple[DraftHost, ...]:
    """Remove the proxy option and return its bastions, starting with the one nearest to the laptop.

    ProxyJump is understood, and so is a ProxyCommand of the form `ssh -W %h:%p HOST`. Any other proxy stays in
    ``options``.
    """
    try:
        if "proxyjump" in options and options["proxyjump"][1].lower() != "none":
            logins = [parse_login(hop.strip()) for hop in options["proxyjump"][1].split(",")]
            del options["proxyjump"]
            return tuple(DraftHost(host, host, user=user, port=port, config=config) for user, host, port in logins)
        return _pop_proxy_command(options) if "proxycommand" in options else ()
    except UsageError, ValueError:
        return ()


def _pop_proxy_command(options: SshOptions) -> tuple[DraftHost, ...]:
    """Translate a ProxyCommand. Raises UsageError or ValueError if it cannot be parsed."""
    binary, *words = shlex.split(options["proxycommand"][1])
    proxy_options = parse_options(words)
    is_forward = pop_option(proxy_options, "-w") in ("%h:%p", "[%h]:%p") or (
        pop_option(proxy_options, "command") and words[-2:] == ["%h", "%p"]
    )
    if binary.rpartition("/")[2] != "ssh" or not is_forward or any(proxy in proxy_options for proxy in _PROXIES):
        return ()
    user, host, port = parse_login(pop_option(proxy_options, "host"))
    bastion = DraftHost(
        host,
        host,
        user=pop_option(proxy_options, "user") or user,
        port=int(pop_option(proxy_options, "port") or 0) or port,
        key=pop_option(proxy_options, "identityfile"),
        config=to_config_setting(pop_option(proxy_options, "-F")),
    )
    if "%" in bastion.user + bastion.address + bastion.key:
        return ()
    del options["proxycommand"]
    options |= {f"proxy {key}": (f"{name} of the ProxyCommand", "") for key, (name, _) in proxy_options.items()}
    return (bastion,)


def to_config_setting(path: str) -> str:
    """Translate the value of ssh's `-F` into the inventory's `config` setting."""
    return "none" if path == "/dev/null" else path


def option_names(options: Mapping[str, tuple[str, str]]) -> list[str]:
    """Return the names of the options. The values are omitted, because they may contain a token."""
    return [name for name, _ in options.values()]
