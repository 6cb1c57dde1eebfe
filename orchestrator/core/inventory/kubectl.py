"""The only way to print a `kubectl` command.

The laptop's current context may belong to another cluster, so a command runs on a master, with that master's
kubeconfig. If no master can run it, it has a placeholder for the context, and fails until the operator fills that in.
"""

import json
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.inventory.host_commands import line_on_host, terminal_line_on_host
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.text import quote_readably
from orchestrator.errors import NextStep, suggest_command, suggest_external

PLACEHOLDER = "--context CONTEXT"
PLACEHOLDER_NOTE = "replace CONTEXT with this cluster's context: no master is known to have kubectl and a kubeconfig"
_ON_EVERY_PATH = ("/usr/bin/kubectl", "/bin/kubectl")
"""Red Hat's sudo does not search /usr/local/bin, where Kubespray installs kubectl."""
_PLAIN_YAML = re.compile(r"(?!(?i:y|n|yes|no|on|off|true|false|null)\Z)[A-Za-z][A-Za-z0-9./_-]*")


@dataclass(frozen=True, slots=True)
class KubectlCommand:
    """How the operator runs kubectl on one cluster.

    Attributes:
        prefix: The program, and the options that select the cluster.
        master: The host that runs it, or None for the machine on which the operator types.
        asks_password: Whether sudo needs a terminal on that host.
    """

    prefix: tuple[str, ...]
    master: str | None = None
    inventory: Inventory | None = None
    asks_password: bool = False

    @property
    def has_placeholder(self) -> bool:
        return self == WITHOUT_MASTER

    def call(self, *words: str) -> str:
        """Return one call, as a part of a ``script``."""
        return " ".join(map(quote_readably, (*self.prefix, *words)))

    def script(self, script: str) -> str:
        """Return the line that runs a pipeline or a loop as a whole, because a terminal would garble a pipe."""
        if self.master is None or self.inventory is None:
            return script
        return terminal_line_on_host(self.master, script, self.inventory)

    def line(self, *words: str) -> str:
        return self.script(self.call(*words))

    def line_writing(self, file: str, *words: str) -> str:
        """Return the line that saves the output. If it fails, it keeps an earlier file, which may be the only copy."""
        part = quote_readably(f"{file}.part")
        return self._redirected(self.call(*words), f"> {part} && mv {part} {quote_readably(file)}")

    def line_reading(self, file: str, *words: str) -> str:
        """Return the line that passes a file of ``line_writing`` as `-f`."""
        return self._redirected(self.call(*words, "-f", "-"), f"< {quote_readably(file)}")

    def _redirected(self, call: str, redirection: str) -> str:
        # The file cannot travel through the terminal that sudo needs, so then it never leaves the master.
        if self.master is None or self.inventory is None or self.asks_password:
            return self.script(f"{call} {redirection}")
        return f"{line_on_host(self.master, call, self.inventory)} {redirection}"

    def in_sentence(self, *words: str) -> str:
        quoted = f"`{self.line(*words)}`"
        if self.has_placeholder:
            return f"{quoted}, with this cluster's context for CONTEXT"
        return quoted

    def step(self, *words: str) -> NextStep:
        return suggest_external(self.line(*words))

    def as_next(self, step: NextStep) -> NextStep:
        """Return `check` in place of a step with the placeholder, because `next:` must run as printed."""
        return suggest_command("check") if self.has_placeholder else step

    def next_step(self, *words: str) -> NextStep:
        return self.as_next(self.step(*words))


WITHOUT_MASTER = KubectlCommand(("kubectl", *PLACEHOLDER.split()))
IN_RUNBOOK = KubectlCommand(("kubectl",))
"""The operator types a runbook's commands on the hosts."""


def local_kubectl(kubeconfig: str, context: str) -> KubectlCommand:
    return KubectlCommand(("kubectl", "--kubeconfig", kubeconfig, "--context", context))


def host_kubectl(path: str, kubeconfig: str) -> KubectlCommand:
    """Return the command as it is typed on a host, for a caller that adds the login."""
    program = "kubectl" if path in _ON_EVERY_PATH else path
    return KubectlCommand((program, "--kubeconfig", kubeconfig))


def kubectl_on(host: Host, kubeconfig: str, inventory: Inventory, down: Collection[str] = ()) -> KubectlCommand:
    """Return the command for this host and one of its kubeconfigs, if the host has kubectl."""
    if not (host.kubectl and kubeconfig):
        return WITHOUT_MASTER
    prefix = host_kubectl(host.kubectl, kubeconfig).prefix
    is_any_down = any(other.name in down for other in inventory.hosts_to_stop)
    lacks_master = is_any_down or inventory.left_out or inventory.gone
    if lacks_master and host.api_url:  # the kubeconfig's server may be that master
        prefix += ("--server", host.api_url)
    return KubectlCommand(prefix, host.name, inventory, host.sudo is Sudo.PASSWORD)


def choose_kubectl(inventory: Inventory, down: Collection[str] = ()) -> KubectlCommand:
    """Return the command for the first control plane host that can run it. ``inventory`` has been completed."""
    for host in inventory.hosts_to_stop:
        if host.name not in down and host.kubectl and host.admin_kubeconfig:
            return kubectl_on(host, host.admin_kubeconfig, inventory, down)
    return WITHOUT_MASTER


def from_this_laptop(kubectl: KubectlCommand, inventory: Inventory, with_password: Collection[str]) -> KubectlCommand:
    """Use this laptop's logins, because a stored plan has those of the laptop that made it."""
    if kubectl.master is None:
        return kubectl
    return replace(kubectl, inventory=inventory, asks_password=kubectl.master in with_password)


def patch_text(patch: Mapping[str, object]) -> str:
    """Return a patch as one line of YAML, which has no quotes for ssh and sudo to escape.

    kubectl parses a text that begins with a brace as JSON.
    """
    text = _flow_yaml(patch)
    return text[1:-1] if len(patch) == 1 else f"--- {text}"


def _flow_yaml(value: object) -> str:
    # PyYAML would leave `y` and `1e3` unquoted, which kubectl's parser reads as a boolean and a number.
    match value:
        case Mapping():
            entries = [f"{_flow_yaml(key)}: {_flow_yaml(item)}" for key, item in value.items()]
            return "{" + ", ".join(entries) + "}"
        case list():
            return "[" + ", ".join(map(_flow_yaml, value)) + "]"
        case str() if _PLAIN_YAML.fullmatch(value):
            return value
        case _:
            return json.dumps(value)
