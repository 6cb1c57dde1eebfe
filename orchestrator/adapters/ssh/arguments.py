"""Translates a host's settings into arguments of ``asyncssh.connect``."""

from functools import cache
from typing import Any

import asyncssh

from orchestrator.adapters.ssh.config import ADDRESS_FAMILIES, HostSettings

_CIPHERS = "^aes256-gcm@openssh.com,aes128-gcm@openssh.com"
"""The cipher preference. The leading `^` puts AES-GCM before the other default ciphers.

AES-GCM takes one OpenSSL call per packet, while ChaCha20, asyncssh's first choice, takes four. On an idle machine,
sending 1 GiB with AES-GCM costs the client 3.2 s of CPU time instead of 7.6 s, and sshd 1.5 s instead of 3.6 s.
"""


def connect_arguments(settings: HostSettings) -> dict[str, Any]:
    """Return the arguments for the options that asyncssh carries out. `()` selects asyncssh's default."""
    canonicalize = {"yes": True, "true": True, "always": "always"}.get(settings.canonicalize_hostname.lower(), False)
    limits = zip(("rekey_bytes", "rekey_seconds"), settings.rekey_limit, strict=False)
    return {
        "username": settings.user,
        "family": ADDRESS_FAMILIES[settings.address_family],
        "local_addr": (settings.bind_address, 0) if settings.bind_address else None,
        "tcp_keepalive": settings.tcp_keep_alive,
        "canonicalize_hostname": canonicalize,
        "canonical_domains": list(settings.canonical_domains),
        "canonicalize_fallback_local": settings.canonicalize_fallback_local,
        "canonicalize_max_dots": settings.canonicalize_max_dots,
        "canonicalize_permitted_cnames": list(settings.canonicalize_permitted_cnames),
        "host_key_alias": settings.host_key_alias or None,
        "encryption_algs": supported_algorithms("encryption_algs", settings.ciphers or _CIPHERS),
        "kex_algs": supported_algorithms("kex_algs", settings.kex_algorithms),
        "mac_algs": supported_algorithms("mac_algs", settings.macs),
        "ca_signature_algs": supported_algorithms("ca_signature_algs", settings.ca_signature_algorithms),
        "pubkey_signature_algs": supported_algorithms("pubkey_signature_algs", settings.pubkey_accepted_algorithms),
        **{name: limit for name, limit in limits if limit.lower() not in ("0", "default")},
        "client_host_keysign": settings.enable_ssh_keysign,
        "gss_auth": settings.gssapi_authentication,
        "gss_delegate_creds": settings.gssapi_delegate_credentials,
        "gss_kex": settings.gssapi_key_exchange,
        "host_based_auth": settings.hostbased_authentication,
        "kbdint_auth": settings.kbd_interactive_authentication,
        "password_auth": settings.password_authentication,
        "preferred_auth": settings.preferred_authentications or (),
        "public_key_auth": settings.pubkey_authentication,
        "env": dict(variable.partition("=")[::2] for variable in settings.set_env),
        "send_env": list(settings.send_env),
    }


def supported_algorithms(argument: str, algorithms: str) -> str | tuple[()]:
    """Return a list of algorithms in the syntax of ssh_config(5), without those that asyncssh lacks.

    asyncssh rejects an argument that names one of them, and OpenSSH's lists nearly always do.
    """
    prefix = algorithms[0] if algorithms.startswith(("+", "-", "^")) else ""
    names = [name for name in algorithms.removeprefix(prefix).split(",") if name and _is_supported(argument, name)]
    if names:
        return prefix + ",".join(names)
    # An empty list allows no algorithm. The default would allow those that the operator has ruled out.
    return "" if algorithms and not prefix else ()


@cache
def _is_supported(argument: str, pattern: str) -> bool:
    """Return whether asyncssh has an algorithm that matches. It publishes no list of them, so this tries it out."""
    arguments: dict[str, Any] = {argument: pattern}
    try:
        asyncssh.SSHClientConnectionOptions(config=None, client_keys=None, **arguments)
    except ValueError:
        return False
    return True
