"""Computes the route to a host: its address, its login settings and its bastions.

The inventory's settings take precedence over the operator's ssh_config, which takes precedence over the defaults.

asyncssh on its own would follow a ProxyJump of the ssh_config, but it would open a new connection to the bastion for
every host and choose the known_hosts files itself. The whole route, including bastions, is therefore computed here.
"""

import os
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import override

from orchestrator.adapters.file_status import is_file
from orchestrator.adapters.ssh.config import HostSettings
from orchestrator.adapters.ssh.openssh import SshConfigResolver, default_configs
from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.inventory.values import Login, parse_login
from orchestrator.core.text import with_alias
from orchestrator.errors import UsageError, suggest_external
from orchestrator.reasons import reason_for

_MAX_JUMPS = 8


@dataclass(frozen=True, slots=True)
class Endpoint:
    """An sshd and the settings for logging in to it. Equal endpoints share one connection.

    Attributes:
        name: The name to use in messages.
        address: The name or address under which the host is looked up in the ssh_config.
        user: The login user. If it is empty, the ssh_config or the local user name decides.
        keys: The key files to offer. If there are none, the default files are tried.
        configs: The ssh_config files that apply.
        settings: What those files say about the host.
        known_hosts: The known_hosts files to search for the host key.
        pins: The host keys or fingerprints from the inventory. If there are any, no other key is trusted.
        via: The bastion through which the host is reached, if any.
        required_key: The key file that the inventory names. Unlike other key files, it must exist.
        agent: The path of the ssh-agent's socket, or empty if there is no agent.
        proxy_command: The ssh_config's ProxyCommand, or empty if none is used.
        is_in_cluster: False for a bastion or a store, which never gets the password of the cluster's hosts.
        shares_password: Whether the inventory says that the host has the same password as others.
    """

    name: str = field(compare=False)
    address: str
    user: str
    keys: tuple[str, ...]
    configs: tuple[str, ...]
    settings: HostSettings
    known_hosts: tuple[Path, ...]
    pins: tuple[str, ...]
    via: Endpoint | None
    required_key: str = ""
    agent: str = ""
    proxy_command: str = ""
    is_in_cluster: bool = False
    shares_password: bool = False

    @property
    def port(self) -> int:
        return self.settings.port

    @property
    def known_as(self) -> str:
        """The name under which the host key is stored in known_hosts files."""
        return self.settings.host_key_alias or self.settings.hostname

    @property
    def resolved(self) -> Endpoint:
        """A value that is equal for all spellings of one login, such as `gate` and `ops@gate`."""
        via = self.via.resolved if self.via else None
        return replace(self, address="", user="", settings=replace(self.settings, proxy_jump=""), via=via)

    @property
    def label(self) -> str:
        """The host's name for an error, with whatever the name does not say about where it was looked for."""
        return with_alias(self.name, f"port {self.port}" if self.address == self.name else str(self))

    @override
    def __str__(self) -> str:
        return f"[{self.address}]:{self.port}" if ":" in self.address else f"{self.address}:{self.port}"


def resolve_host_endpoint(host: Host, inventory: Inventory, resolver: SshConfigResolver | None = None) -> Endpoint:
    """Return the endpoint of a host, with the bastions from the inventory or else from the ssh_config.

    Raises UsageError.
    """
    resolver = resolver or SshConfigResolver()
    via: Endpoint | None = None
    for bastion in inventory.bastions_to(host):
        via = _inventory_endpoint(resolver, bastion, via)
    return _inventory_endpoint(resolver, host, via)


def resolve_login_endpoint(login: str) -> Endpoint:
    """Return the endpoint for ``[USER@]HOST[:PORT]``, as the ssh_config defines it. Raises UsageError."""
    return _ssh_config_endpoint(SshConfigResolver(), parse_login(login), login, _config_files(None), None, ())


def _inventory_endpoint(resolver: SshConfigResolver, host: Host, via: Endpoint | None) -> Endpoint:
    """Return the endpoint of an inventory host. The inventory's settings override those of the ssh_config."""
    login = Login(host.user or "", host.address, host.port)
    endpoint = _ssh_config_endpoint(resolver, login, host.name, _config_files(host.config), via, ())
    key = str(Path(host.key).expanduser()) if host.key else ""
    return replace(
        endpoint,
        keys=(key,) if key else endpoint.keys,
        required_key=key,
        known_hosts=(*(Path(path).expanduser() for path in host.known_hosts), *endpoint.known_hosts),
        pins=host.host_key,
        is_in_cluster=host.role is not Role.BASTION,
        shares_password=host.sudo is Sudo.PASSWORD,
    )


def _ssh_config_endpoint(
    resolver: SshConfigResolver,
    login: Login,
    name: str,
    configs: tuple[str, ...],
    via: Endpoint | None,
    jumps_so_far: tuple[str, ...],
) -> Endpoint:
    """Return an endpoint as the ssh_config alone defines it. ``jumps_so_far`` are the ProxyJumps followed so far."""
    try:
        settings = resolver.settings(configs, login.address, login.user, login.port)
    except (ValueError, OSError) as error:
        reason = reason_for(error, "it has an invalid value")
        raise UsageError(f"cannot read the ssh_config: {reason}; correct it, or set `config: none`") from error
    return Endpoint(
        name=name,
        address=login.address,
        user=login.user,
        keys=settings.identity_file,
        configs=configs,
        settings=settings,
        known_hosts=tuple(map(Path, (*settings.user_known_hosts_file, *settings.global_known_hosts_file))),
        pins=(),
        via=via or _proxy_jump(resolver, settings.proxy_jump, configs, jumps_so_far),
        agent=_agent_socket(settings.identity_agent),
        proxy_command="" if via else settings.proxy_command,
    )


def _proxy_jump(
    resolver: SshConfigResolver, jumps: str, configs: tuple[str, ...], jumps_so_far: tuple[str, ...]
) -> Endpoint | None:
    """Return the last bastion in the ProxyJump option, or None. Its ``via`` leads to the earlier bastions."""
    if not jumps:
        return None
    if len(jumps_so_far) >= _MAX_JUMPS:
        raise UsageError(
            f"the ProxyJumps of the ssh_config form a cycle: {' -> '.join(jumps_so_far)}",
            suggest_external("${EDITOR:-vi}", str(configs[0])),
        )
    via: Endpoint | None = None
    specs = [spec.strip() for spec in jumps.split(",")]
    for index, spec in enumerate(specs):
        login = parse_login(spec)
        via = _ssh_config_endpoint(resolver, login, spec, configs, via, (*jumps_so_far, spec))
        if index and via.settings.control_path:  # the tokens %j and %C depend on the earlier bastions
            chained = resolver.settings(configs, login.address, login.user, login.port, ",".join(specs[:index]))
            via = replace(via, settings=replace(via.settings, control_path=chained.control_path))
    return via


def _config_files(inventory_config: str | None) -> tuple[str, ...]:
    """Return the ssh_config files to read; if several set an option, the first one wins, as in OpenSSH."""
    if inventory_config == "none":
        return ()
    if inventory_config is not None:
        if not is_file(Path(inventory_config).expanduser()):
            raise UsageError(f"{inventory_config}: ssh_config file does not exist; correct `config:` in the inventory")
        return (str(Path(inventory_config).expanduser()),)
    return default_configs()


def _agent_socket(agent: str) -> str:
    """Return the path of the ssh-agent's socket (ssh_config(5), IdentityAgent), or an empty string if there is none."""
    if agent == "SSH_AUTH_SOCK" or agent.startswith("$"):
        return os.environ.get(agent.removeprefix("$"), "")
    return agent
