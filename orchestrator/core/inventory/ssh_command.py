"""The `ssh` command with which the operator reaches a host by the same route as this tool."""

import shlex
from dataclasses import dataclass

from orchestrator.core.inventory.inventory import Host, Inventory


@dataclass(frozen=True, slots=True)
class SshRoute:
    """An SSH destination, and the bastion through which it is reached. Empty fields come from ssh_config."""

    address: str
    user: str | None
    port: int | None
    key: str | None
    config: str | None
    known_hosts: tuple[str, ...]
    via: SshRoute | None

    @classmethod
    def to(cls, host: Host, inventory: Inventory) -> SshRoute:
        via = cls.to(inventory.host(host.jump), inventory) if host.jump else None
        # The inventory's files add to the default one, but ssh's option replaces it.
        known_hosts = (*host.known_hosts, "~/.ssh/known_hosts") if host.known_hosts else ()
        return cls(host.address, host.user, host.port, host.key, host.config, known_hosts, via)

    def argv(self, *options: str) -> tuple[str, ...]:
        argv = ["ssh", *(("-F", self.config) if self.config else ()), *options]
        if self.port:
            argv += ["-p", str(self.port)]
        if self.key:
            argv += ["-i", self.key]
        if self.known_hosts:
            files = " ".join(f'"{path}"' for path in self.known_hosts)
            argv += ["-o", f"UserKnownHostsFile={_literal(files)}"]
        if self.via:  # -J cannot specify a bastion's key
            *login, bastion = (_literal(shlex.quote(word)) for word in self.via.argv())
            argv += ["-o", f'ProxyCommand={" ".join(login)} -W "[%h]:%p" {bastion}']
        return (*argv, f"{self.user}@{self.address}" if self.user else self.address)


def _literal(text: str) -> str:
    """Escape the character that starts a token in ssh's options (ssh_config(5), TOKENS)."""
    return text.replace("%", "%%")
