"""Checks of the manual strategy alone: etcd's restore tool, and the owner of the data."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from orchestrator.core.checks.options import Method
from orchestrator.core.hosts.etcd_tools import ToolPlace, best_tool, can_restore
from orchestrator.core.hosts.host_facts import HostFacts, owner_of
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, block, unchecked


def manual(inventory: Inventory, views: Mapping[str, HostFacts], method: Method) -> Iterator[Finding]:
    """Findings of all masters that only this strategy has."""
    known = {host.name: views[host.name] for host in inventory.masters if host.name in views}
    for name, view in known.items():
        if view.member.config:
            yield from _tool(name, view, method)
        if view.machine.noexec:
            yield block(
                "noexec",
                name,
                "the filesystem of the state folder is mounted noexec: etcd's tool cannot run there",
                "set `paths.state` to a folder from which programs may run",
            )
        if view.member.config and not owner_of(view, known.values()):
            owners = ", ".join(sorted({other.volume.owner for other in known.values() if other.volume.owner}))
            yield block(
                "owner",
                name,
                f"owner of the restored data unknown: it has no data, and the other masters differ: {owners}",
                f"make an empty {view.member.config.member_path} on it, with the right owner and mode",
            )


def _tool(name: str, view: HostFacts, method: Method) -> Iterator[Finding]:
    """Blocks without a tool that can restore for this master's etcd."""
    version = view.member.version
    if method.tool and not can_restore(method.tool, version):
        what = f"{method.tool.words} cannot restore for etcd {version}"
        yield block("tool", name, what, "name an etcdutl of etcd's version: --etcdutl FILE")
    elif not method.brings_tool and best_tool(view.member.tools, version) is None:
        found = ", ".join(tool.words for tool in view.member.tools)
        what = (
            f"{found} cannot restore for etcd {version}"
            if found
            else "no etcdutl (or etcdctl before 3.6) on the host, in etcd's container or in its image"
        )
        yield block("tool", name, what, "name one to send: --etcdutl FILE")
    elif not method.brings_tool and (tool := best_tool(view.member.tools, version)) and tool.place is ToolPlace.IMAGE:
        what = f"whether the image {tool.path} has a restore tool; the run finds out before it stops anything"
        yield unchecked("tool", name, what, "if it has none, send one: --etcdutl FILE")
