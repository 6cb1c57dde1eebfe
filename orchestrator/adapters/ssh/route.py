"""The route to a host: from the inventory first, then the operator's ssh_config, then the defaults.

asyncssh alone would follow a ProxyJump of the ssh_config, but with a new connection to the bastion for every host,
and with known hosts of its own choice. So the route, including bastions, is computed here.
"""

from __future__ import annotations

import os
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import cast

from asyncssh.config import ConfigParseError, SSHClientConfig

from orchestrator.adapters.ssh.openssh import Resolver, default_configs
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.inventory.login import Login, parse_login
from orchestrator.errors import UsageError, suggest_external

DEFAULT_PORT = 22
SYSTEM_KNOWN_HOSTS = (Path("/etc/ssh/ssh_known_hosts"), Path("/etc/ssh/ssh_known_hosts2"))
_MOST_JUMPS = 8


@dataclass(frozen=True, slots=True)
class Endpoint:
    """One sshd and how to log in to it. Equal endpoints share one connection.

    ``address`` is the host's name in the ssh_config; ``known_as`` is the name under which its host key is stored.
    ``ciphers`` and ``host_key_algorithms`` are the ssh_config's, empty if it has none; ``settings`` has all its
    options. Without ``keys`` the default files are tried; ``required_key`` is the inventory's, which must exist.
    ``agent`` is the path of the ssh-agent's socket.
    """

    name: str = field(compare=False)
    address: str
    port: int
    user: str
    keys: tuple[str, ...]
    configs: tuple[str, ...]
    known_as: str
    known_hosts: tuple[Path, ...]
    host_key_algorithms: str
    ciphers: str
    pins: tuple[str, ...]
    via: Endpoint | None
    required_key: str = ""
    certificates: tuple[str, ...] = ()
    identities_only: bool = False
    agent: str = ""
    proxy_command: str = ""
    proxy_passes_socket: bool = False
    connect_timeout_s: float = 0
    settings: SSHClientConfig | None = field(default=None, compare=False, repr=False)

    def __str__(self) -> str:
        return f"[{self.address}]:{self.port}" if ":" in self.address else f"{self.address}:{self.port}"


def route(host: Host, inventory: Inventory, resolver: Resolver | None = None) -> Endpoint:
    """Return the route to a host, through the inventory's bastions or else the ssh_config's. Raises UsageError."""
    resolver = resolver or Resolver()
    via: Endpoint | None = None
    for bastion in inventory.jumps(host):
        via = _declared(resolver, bastion, via)
    return _declared(resolver, host, via)


def named(login: str) -> Endpoint:
    """Return the route to ``[USER@]HOST[:PORT]``, as the ssh_config defines it. Raises UsageError."""
    return _configured(Resolver(), parse_login(login), login, _configs(None), None, ())


def _declared(resolver: Resolver, host: Host, via: Endpoint | None) -> Endpoint:
    """Return a host of the inventory, whose settings override those of the ssh_config."""
    login = Login(host.user or "", host.address, host.port)
    endpoint = _configured(resolver, login, host.name, _configs(host.config), via, ())
    key = str(Path(host.key).expanduser()) if host.key else ""
    return replace(
        endpoint,
        keys=(key,) if key else endpoint.keys,
        required_key=key,
        known_hosts=(*(Path(path).expanduser() for path in host.known_hosts), *endpoint.known_hosts),
        pins=host.host_key,
    )


def _configured(
    resolver: Resolver, login: Login, name: str, configs: tuple[str, ...], via: Endpoint | None, seen: tuple[str, ...]
) -> Endpoint:
    """Return an endpoint as the ssh_config alone defines it. ``seen`` are the ProxyJumps that have led here."""
    try:
        settings = resolver.settings(configs, login.address, login.user, login.port)
    except (ConfigParseError, OSError) as error:
        raise UsageError(f"cannot read the ssh_config: {error}; correct it, or set `config: none`") from error
    return Endpoint(
        name=name,
        address=login.address,
        port=login.port or cast(int, settings.get("Port", DEFAULT_PORT)),
        user=login.user,
        keys=_files(settings, "IdentityFile"),
        configs=configs,
        known_as=cast(str, settings.get("HostKeyAlias") or settings.get("Hostname", login.address)),
        known_hosts=_known_hosts_files(settings),
        host_key_algorithms=cast(str, settings.get("HostKeyAlgorithms", "")),
        ciphers=cast(str, settings.get("Ciphers", "")),
        pins=(),
        via=via or _proxy_jump(resolver, settings, configs, seen),
        certificates=_files(settings, "CertificateFile"),
        identities_only=bool(settings.get("IdentitiesOnly")),
        agent=_agent(settings),
        proxy_command="" if via else cast(str, settings.get("ProxyCommand") or ""),
        proxy_passes_socket=bool(settings.get("ProxyUseFdpass")),
        connect_timeout_s=cast(int, settings.get("ConnectTimeout", 0)),
        settings=settings,
    )


def _proxy_jump(
    resolver: Resolver, settings: SSHClientConfig, configs: tuple[str, ...], seen: tuple[str, ...]
) -> Endpoint | None:
    jumps = cast(str | None, settings.get("ProxyJump"))
    if not jumps or jumps.lower() == "none":
        return None
    if len(seen) >= _MOST_JUMPS:
        raise UsageError(
            f"the ProxyJumps of the ssh_config form a circle: {' -> '.join(seen)}",
            suggest_external("${EDITOR:-vi}", str(configs[0])),
        )
    via: Endpoint | None = None
    for spec in map(str.strip, jumps.split(",")):
        via = _configured(resolver, parse_login(spec), spec, configs, via, (*seen, spec))
    return via


def _configs(declared: str | None) -> tuple[str, ...]:
    """Return the ssh_config files to read; if several set an option, the first one wins, as in OpenSSH."""
    if declared == "none":
        return ()
    if declared is not None:
        if not Path(declared).expanduser().is_file():
            raise UsageError(f"{declared}: ssh_config file does not exist; correct `config:` in the inventory")
        return (str(Path(declared).expanduser()),)
    return default_configs()


def _files(settings: SSHClientConfig, option: str) -> tuple[str, ...]:
    """Return an option's files, existing or not: OpenSSH skips a missing one."""
    files = cast(list[str], settings.get(option, []))
    return tuple(dict.fromkeys(os.path.expanduser(file) for file in files))  # noqa: PTH111 - Path raises for `~nobody`


def _agent(settings: SSHClientConfig) -> str:
    """Return the path of the agent's socket, as in ssh_config(5), IdentityAgent; empty if there is none."""
    agent = cast(str | None, settings.get("IdentityAgent", "SSH_AUTH_SOCK"))
    if agent is None:
        return ""
    if agent == "SSH_AUTH_SOCK" or agent.startswith("$"):
        return os.environ.get(agent.removeprefix("$"), "")
    return os.path.expanduser(agent)  # noqa: PTH111 - see above


def _known_hosts_files(settings: SSHClientConfig) -> tuple[Path, ...]:
    """Return the files that OpenSSH would read. ``none`` removes one; it never disables the check."""
    own = settings.get("UserKnownHostsFile", ["~/.ssh/known_hosts", "~/.ssh/known_hosts2"])
    everyones = settings.get("GlobalKnownHostsFile", [str(path) for path in SYSTEM_KNOWN_HOSTS])
    files = (*cast(list[str], own), *cast(list[str], everyones))
    return tuple(Path(file).expanduser() for file in files if file.lower() != "none")
