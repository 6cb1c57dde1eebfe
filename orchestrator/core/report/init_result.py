"""The result of the `init` command, which writes an inventory, as text and as JSON."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal, override

from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.defaults import default_restart
from orchestrator.core.inventory.draft import Draft
from orchestrator.core.report.output import Lines, Suggesting, Summary
from orchestrator.core.text import group_reasons, join_names
from orchestrator.errors import suggest_command
from orchestrator.frozen import Document


@dataclass(frozen=True)
class InitResult(Summary, Suggesting):
    """A new inventory.

    Attributes:
        unreachable: For each host that cannot be reached yet, the reason.
        unknown: What could not be determined, each in the form "WHAT: WHY".
        snapshot: The backup that `check` needs next.
    """

    path: str
    draft: Draft
    unreachable: Mapping[str, str]
    unknown: Sequence[str]
    snapshot: str | None = None

    @override
    def lines(self) -> Lines:
        check = suggest_command("check", inventory=self.path)
        line = self.render(check.with_options(snapshot=self.snapshot))  # empty if the snapshot came through a pipe
        return (*self._facts(), ("next", line or self.render(check)))

    def _facts(self) -> Iterator[tuple[str, str]]:
        draft = self.draft
        yield "wrote", self.path
        distribution = "" if draft.guess else f" ({draft.distribution})"
        yield "cluster", f"{draft.cluster}{distribution}; you type this name to confirm a restore"
        if draft.guess:
            yield "guessed", f"`distribution: {draft.distribution}` ({draft.guess}); correct it if it is wrong"
        if draft.etcd:
            yield "etcd", draft.etcd
        for group, hosts in draft.groups:
            yield group.replace("_", " "), join_names([host.name for host in hosts])
        yield (
            "chose",
            "`volumes: none`: a restore leaves persistent volumes as they are; `pause` lets you restore them",
        )
        if default_restart(draft.distribution) is Restart.SERVICES:
            yield "chose", "`restart: services`: a restore restarts kubelet on every worker"
        else:
            yield (
                "chose",
                "`restart: if-needed`: a restore restarts only the kubelets that are slow to see the restored data",
            )
        for sentence in draft.left_out:
            yield "ignored", sentence
        for sentence in self.unknown:
            yield "unknown", sentence
        for reason in group_reasons(self.unreachable):
            yield "ssh failed", reason

    @override
    def document(self) -> InitDocument:
        draft = self.draft
        return InitDocument(
            path=self.path,
            cluster=draft.cluster,
            distribution=draft.distribution,
            etcd=draft.etcd,
            hosts={group: {host.name: host.address for host in hosts} for group, hosts in draft.groups},
            silent=dict(self.unreachable),
            unknown=tuple(self.unknown),
            left_out=draft.left_out,
            distribution_guessed=bool(draft.guess),
        )


class InitDocument(Document):
    """A summary of the inventory that `init` has written.

    Attributes:
        etcd: A description of what starts etcd, if ``distribution`` does not imply it.
        hosts: The address of each host, by group and host name.
        silent: The unreachable hosts, each with the reason.
        unknown: Sentences that describe what `init` could not read from etcd.
        left_out: If `init` imported a file, such as an Ansible inventory, notes on the parts that it omitted.
        distribution_guessed: Whether ``distribution`` is only a guess.
        volumes: The policy that was chosen for persistent volumes.
    """

    kind: Literal["init"] = "init"
    path: str
    cluster: str
    distribution: str
    etcd: str = ""
    hosts: dict[str, dict[str, str]]
    silent: dict[str, str]
    unknown: tuple[str, ...]
    left_out: tuple[str, ...] = ()
    distribution_guessed: bool = False
    volumes: str = "none"
