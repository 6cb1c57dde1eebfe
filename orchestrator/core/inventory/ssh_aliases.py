"""Decide how the hosts that `init` has discovered are reached, if the operator's ssh_config has aliases."""

from dataclasses import dataclass, replace

from orchestrator.core.inventory.draft import BastionCollector, DraftHost


@dataclass(frozen=True, slots=True)
class SshAccess:
    """What the ssh_config says about one name. ``jumps`` is empty if an inventory cannot express ``proxy``."""

    name: str
    hostname: str
    user: str
    port: int
    key: str = ""
    known_hosts: tuple[str, ...] = ()
    proxy: str = ""
    jumps: tuple[DraftHost, ...] = ()


def choose_alias(address: str, aliases: list[SshAccess], first: SshAccess) -> str | None:
    """Behind another bastion, the same private address may belong to another cluster."""
    for alias in aliases:
        if alias.hostname == address and alias.proxy in (first.proxy, first.name):
            return alias.name
    return None


def inherit_access(
    host: DraftHost, own: SshAccess, first: SshAccess, default: SshAccess, bastions: BastionCollector
) -> DraftHost:
    """Give a host the first host's settings, except those that the ssh_config has specifically for its address."""

    def inherits(name: str) -> bool:
        return bool(getattr(own, name) == getattr(default, name) != getattr(first, name))

    changes = {name: getattr(first, name) for name in ("user", "port", "key", "known_hosts") if inherits(name)}
    if first.hostname in ("localhost", "127.0.0.1", "::1"):  # a forwarded port, as with Vagrant
        changes.pop("port", None)
    if inherits("proxy"):
        changes["jump"] = bastions.add(first.jumps)
    return replace(host, **changes)
