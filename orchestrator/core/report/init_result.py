"""The result of the `init` command, which writes an inventory, as text and as JSON."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from orchestrator.core.inventory.draft import Draft
from orchestrator.core.report.documents import InitDocument
from orchestrator.core.text import join_names


def init_lines(
    path: str, draft: Draft, unreachable: Mapping[str, str], unknown: Sequence[str]
) -> Iterator[tuple[str, str]]:
    """Yield labelled lines about the new inventory: its path, cluster and hosts, and what may need correcting.

    ``unreachable`` maps each unreachable host to the reason. ``unknown`` describes what could not be read from etcd.
    """
    yield "wrote", path
    distribution = "" if draft.guess else f" ({draft.distribution})"
    yield "cluster", f"{draft.cluster}{distribution}; you type this name to confirm a restore"
    if draft.guess:
        yield "guessed", f"`distribution: {draft.distribution}` ({draft.guess}); correct it if it is wrong"
    if draft.etcd:
        yield "etcd", draft.etcd
    for group, hosts in draft.groups:
        yield group.replace("_", " "), join_names([host.name for host in hosts])
    yield "chose", "`volumes: none`: a restore leaves persistent volumes as they are; `pause` lets you put them back"
    for sentence in draft.left_out:
        yield "left out", sentence
    for sentence in unknown:
        yield "unknown", sentence
    for reason in unreachable.values():
        yield "no login", reason


def init_json(path: str, draft: Draft, unreachable: Mapping[str, str], unknown: Sequence[str]) -> InitDocument:
    """Build the JSON document that lists the inventory's hosts by group, and the unreachable hosts with reasons."""
    return InitDocument(
        path=path,
        cluster=draft.cluster,
        distribution=draft.distribution,
        etcd=draft.etcd,
        hosts={group: {host.name: host.address for host in hosts} for group, hosts in draft.groups},
        silent=dict(unreachable),
        unknown=tuple(unknown),
        left_out=draft.left_out,
        distribution_guessed=bool(draft.guess),
    )
