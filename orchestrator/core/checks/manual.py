"""The choice of a strategy, and the checks for `manual`, which restores with etcd's own tool."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation, best_tool, can_restore
from orchestrator.core.hosts.host_facts import HostFacts, restored_data_owner
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked, warn
from orchestrator.etcd.legacy import has_learners

if TYPE_CHECKING:  # `check` does not load the plan model
    from orchestrator.core.model.plan import StrategyName


@dataclass(frozen=True, slots=True)
class RestoreMethod:
    """The options that determine how a restore is carried out.

    Attributes:
        strategy: `aided` if the distribution's agent restores the data, or `manual` if this program restores
            it with etcd's own tool.
        brings_tool: Whether the checks ignore the restore tools on the masters, either because the operator supplies
            ``tool`` or because nothing is restored.
        takes_over: The id of the unfinished run that this restore replaces, if any.
        joining: The master whose data directory `join` creates if it does not exist.
    """

    strategy: StrategyName = "aided"
    brings_tool: bool = False
    tool: RestoreTool | None = None
    takes_over: str = ""
    joining: str = ""

    @property
    def restores_nothing(self) -> bool:
        return self.brings_tool and self.tool is None


AIDED_METHOD = RestoreMethod()
"""The default options: the distribution's agent restores the data."""

REGROW_BY_RESTORE = "take a backup, and restore it on all masters, with --override quorum-healthy"
_UPLOAD_TOOL = "upload an etcdutl of etcd's version with `restore --etcdutl FILE`"


def check_manual_strategy(
    inventory: Inventory, facts_by_host: Mapping[str, HostFacts], method: RestoreMethod
) -> Iterator[Finding]:
    """Check that every master can run a restore tool, and that the file owner for its restored data is known."""
    masters = {host.name: facts_by_host[host.name] for host in inventory.masters if host.name in facts_by_host}
    for name, facts in masters.items():
        if facts.member.config:
            yield from _check_restore_tool(name, facts, method)
            yield from _check_others_can_join(inventory, facts)
        if facts.machine.noexec:
            yield block(
                Check.NOEXEC,
                name,
                "the filesystem of the state directory is mounted noexec: etcd's tool cannot run there",
                "set `paths.state` to a directory on a filesystem without noexec",
            )
        if facts.member.config and not restored_data_owner(facts, masters.values()):
            owners = ", ".join(sorted({other.volume.owner for other in masters.values() if other.volume.owner}))
            yield block(
                Check.OWNER,
                name,
                f"owner of the restored data unknown: it has no data, and the other masters differ: {owners}",
                f"create an empty {facts.member.config.member_path} on it, with the right owner and mode",
            )


def _check_others_can_join(inventory: Inventory, facts: HostFacts) -> Iterator[Finding]:
    """Warn before a restore to a single member, if neither an agent nor `join` can safely add a second."""
    etcd = facts.member.config
    needs_learner = etcd and etcd.lists_all and len(inventory.masters) == 1 and len(inventory.left_out) > 1
    if needs_learner and facts.member.version and not has_learners(facts.member.version):
        what = "before etcd 3.4, `join` cannot add the lost masters to a single member: that takes a second outage"
        yield warn(Check.AGENT_JOINS, "", what, f"once they are set up again, {REGROW_BY_RESTORE}")


def _check_restore_tool(name: str, facts: HostFacts, method: RestoreMethod) -> Iterator[Finding]:
    """Block if there is no restore tool that is compatible with this master's etcd."""
    version = facts.member.starting_version
    if method.tool and not can_restore(method.tool, version):
        what = f"{method.tool.description} cannot restore for etcd {version}"
        yield block(Check.TOOL, name, what, _UPLOAD_TOOL)
    elif not method.brings_tool and best_tool(facts.member.tools, version) is None:
        available = ", ".join(tool.description for tool in facts.member.tools)
        what = "no etcdutl (or etcdctl before 3.6) on the host, in etcd's container or in its image"
        remedy = _UPLOAD_TOOL
        if facts.member.tool_obstacles:
            what, _, repair = facts.member.tool_obstacles[0].partition("; ")
            remedy = f"{repair}; or {_UPLOAD_TOOL}"
        elif available:
            what = f"{available} cannot restore for etcd {version}"
        yield block(Check.TOOL, name, what, remedy)
    elif (
        not method.brings_tool and (tool := best_tool(facts.member.tools, version)) and tool.place is ToolLocation.IMAGE
    ):
        what = f"whether the image {tool.path} has a restore tool; the run will check before it stops anything"
        yield unchecked(Check.TOOL, name, what, f"if it has none, {_UPLOAD_TOOL}")
