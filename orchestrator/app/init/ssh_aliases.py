"""Make the hosts that `init` has discovered reachable in the same way as the master that the operator named."""

import os
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.ssh.config import HostSettings
from orchestrator.adapters.ssh.config_files import list_aliases
from orchestrator.adapters.ssh.openssh import SshConfigResolver, default_configs
from orchestrator.core.inventory.draft import BastionCollector, Draft, DraftHost
from orchestrator.core.inventory.ssh_aliases import SshAccess, choose_alias, inherit_access
from orchestrator.core.inventory.ssh_arguments import pop_jumps

_UNLISTED_ADDRESS = "0.0.0.0"  # noqa: S104 - only looked up in the ssh_config, to learn what applies to every host


def with_ssh_aliases(draft: Draft) -> Draft:
    """Use each host's alias, or else the first host's settings. Raises OSError or ValueError."""
    lookup = _Lookup(draft)
    first = lookup.access(draft.login.address)
    default = lookup.access(_UNLISTED_ADDRESS)
    has_own_settings = replace(first, name=default.name, hostname=default.hostname) != default
    aliases = [*list_aliases(Path(path)) for path in default_configs()]
    bastions = BastionCollector(host.name for host in draft.hosts)
    notes = set()

    def route(host: DraftHost) -> DraftHost:
        if host.address == first.name:
            return host
        matching = [lookup.access(name) for name, address in aliases if address == host.address]
        if alias := choose_alias(host.address, matching, first):
            return replace(host, address=alias)
        if not has_own_settings:
            return host
        own = lookup.access(host.address)
        if first.proxy and not (first.jumps or own.proxy):
            notes.add(f"the ProxyCommand of {first.name}: add it to your ssh_config for the other hosts")
        return inherit_access(host, own, first, default, bastions)

    # The first login did not need the ssh_config, so its aliases may be for other accounts.
    if first.hostname == first.name and not has_own_settings:
        return draft
    routed = draft.map_hosts(route)
    return replace(routed, bastions=tuple(map(lookup.bastion, bastions.hosts)), left_out=(*draft.left_out, *notes))


class _Lookup:
    def __init__(self, draft: Draft) -> None:
        self._draft = draft
        self._resolver = SshConfigResolver()

    def access(self, name: str) -> SshAccess:
        login = self._draft.login
        settings = self._resolver.settings(default_configs(), name, login.user, login.port)
        proxy = settings.proxy_jump or settings.proxy_command
        for form in ("{}:{}", "[{}]:{}", "{} {}"):
            proxy = proxy.replace(form.format(settings.hostname, settings.port), form.format("%h", "%p"))
        option = "proxyjump" if settings.proxy_jump else "proxycommand"
        jumps = pop_jumps({option: (option, proxy)}, "")
        key = self._draft.key or _first_key(settings)
        known_hosts = tuple(filter(os.path.isfile, settings.user_known_hosts_file))
        return SshAccess(name, settings.hostname, settings.user, settings.port, key, known_hosts, proxy, jumps)

    def bastion(self, hop: DraftHost) -> DraftHost:
        """Spell out the bastion's login, because the inventory's `defaults` would override the ssh_config."""
        settings = self._resolver.settings(default_configs(), hop.address, hop.user, hop.port)
        if self._draft.key and not hop.key:
            hop = replace(hop, key=_first_key(settings))
        return replace(hop, user=settings.user, port=settings.port)


def _first_key(settings: HostSettings) -> str:
    return next(filter(os.path.isfile, settings.identity_file), "")
