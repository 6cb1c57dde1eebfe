"""Decide whether a restore can raise ("bump") etcd's revision, and by how much.

Without a bump, the restored cluster reuses revisions that its clients have already seen. An informer that did not
notice the outage then keeps deleted objects and misses new ones. Sources: etcd documentation, "Disaster recovery",
"Restoring with revision bump"; kubernetes/kubernetes issue 107457.

etcd's own tool applies the bump if all masters support it. Otherwise, as with a vendor's agent, the bump is written
into a copy of the snapshot (see `etcd.amend`).
"""

from collections.abc import Iterator, Mapping

from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.hosts.etcd_tools import RestoreTool, best_tool, can_bump
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.text import join_names
from orchestrator.etcd.details import Bump
from orchestrator.etcd.legacy import needs_freelist
from orchestrator.etcd.snapshot import SnapshotFacts

AUTO_REVISIONS = 1_000_000_000
"""The bump that etcd's documentation recommends. No cluster writes this much between a backup and its restore."""

MAX_PLAUSIBLE_REVISION = 10**15
"""A revision that no real cluster reaches.

A host's report of this revision or a higher one is ignored, because a bump past it could overflow etcd's counter.
"""

_RESTART_REMEDY = "set policies.workers.restart to pods or reboot"


def bump_amount(
    inventory: Inventory, facts_by_host: Mapping[str, HostFacts], method: RestoreMethod, snapshot: SnapshotFacts
) -> int:
    """Return the number of revisions to add, or 0 if any master cannot bump: all members must end up equal.

    The same snapshot may already have been restored with a bump. The automatic amount therefore grows until the new
    revision is at least half of AUTO_REVISIONS past the newest revision that clients are known to have seen.

    That margin covers writes that are not known here. A live cluster keeps writing until it is stopped. A cluster that
    is down shows only its previous bump, not the writes that followed.
    """
    policy = inventory.policies.bump_revision
    if policy == "off" or _obstacles(inventory, facts_by_host, method):
        return 0
    if policy != "auto":
        return int(policy)
    ahead = max(0, newest_seen_revision(facts_by_host) - snapshot.revision)
    return AUTO_REVISIONS * (1 + (ahead + AUTO_REVISIONS // 2) // AUTO_REVISIONS)


def lowers_revision(inventory: Inventory, facts_by_host: Mapping[str, HostFacts], method: RestoreMethod) -> bool:
    """Return whether the command restores a snapshot without a bump."""
    if method.restores_nothing:
        return False
    return inventory.policies.bump_revision == "off" or bool(_obstacles(inventory, facts_by_host, method))


def tools_can_bump(inventory: Inventory, facts_by_host: Mapping[str, HostFacts], method: RestoreMethod) -> bool:
    """Return whether a bump can be left to the restore tools. If not, it must be in the copy of the snapshot."""
    return method.strategy == "manual" and not _tools_without_bump(inventory, facts_by_host, method)


def stale_bump_reason(
    planned: Bump | None,
    inventory: Inventory,
    facts_by_host: Mapping[str, HostFacts],
    method: RestoreMethod,
    *,
    is_in_copy: bool = False,
) -> str:
    """Return why a saved plan's bump is no longer valid, or an empty string if it is still valid."""
    if planned is None:
        return ""
    find_unable = _obstacles if is_in_copy else _tools_without_bump
    if unable := find_unable(inventory, facts_by_host, method):
        return "; ".join(f"{host}: {tool} can no longer raise the revision" for host, tool in unable.items())
    newest = newest_seen_revision(facts_by_host)
    return f"clients have seen revision {newest}, past the one that the plan sets" if newest >= planned.revision else ""


def newest_seen_revision(facts_by_host: Mapping[str, HostFacts]) -> int:
    """Return the newest revision that clients are known to have seen.

    The sources are the revisions of the running members, the bumps that previous restores recorded on the hosts, and
    the WALs of the members that are down, which also show the bump of a manual restore.
    """
    revisions = (
        revision
        for facts in facts_by_host.values()
        for revision in (facts.member.revision, facts.markers.bumped_to, facts.volume.logged_revision)
    )
    return max((revision for revision in revisions if revision < MAX_PLAUSIBLE_REVISION), default=0)


def check_bump(
    inventory: Inventory, facts_by_host: Mapping[str, HostFacts], method: RestoreMethod, snapshot: SnapshotFacts | None
) -> Iterator[Finding]:
    """Report what prevents a restore from raising the revision past the live one, unless the policy is `off`."""
    policy = inventory.policies.bump_revision
    if policy == "off" or method.restores_nothing:
        return
    for name, program in _obstacles(inventory, facts_by_host, method).items():
        what = f"{program} is too old for a revision bump"
        if policy == "auto":
            text = f"{what}, so the revision will not be raised: running clients may miss changes until they restart"
            remedy = "" if inventory.policies.workers.restart.stops_pods else _RESTART_REMEDY
            yield warn(Check.NO_BUMP, name, text, remedy)
        else:
            yield block(Check.NO_BUMP, name, f"{what}, but the policy bump_revision requires one", "set it to auto")
    newest = newest_seen_revision(facts_by_host)
    if policy != "auto" and snapshot and snapshot.revision + int(policy) <= newest:
        text = f"bump_revision raises revision {snapshot.revision} to {snapshot.revision + int(policy)}, but clients "
        remedy = f"set bump_revision to auto, or to more than {newest - snapshot.revision}"
        yield block(Check.LOW_BUMP, "", f"{text}have seen {newest}: revisions would decrease", remedy)


def check_stale_watches(
    inventory: Inventory, facts_by_host: Mapping[str, HostFacts], method: RestoreMethod
) -> Iterator[Finding]:
    """Warn if containers on workers would keep stale watches.

    This happens if the revision is not bumped and the restart policy leaves those containers running.
    """
    restart = inventory.policies.workers.restart
    if not lowers_revision(inventory, facts_by_host, method) or restart.stops_pods:
        return
    if restart is Restart.NONE:
        affected = inventory.workers
    else:
        affected = tuple(
            host
            for host in inventory.workers
            if host.name in facts_by_host and not facts_by_host[host.name].restart_ends_pods
        )
    if affected:
        kubelets = "kubelet, " if restart is Restart.NONE else ""
        text = (
            f"the restore will not raise the revision, and workers.restart: {restart} leaves containers running on "
            f"{join_names([host.name for host in affected])}: {kubelets}kube-proxy, the network plugin and "
            "operators there will keep stale watches and miss changes, without an error"
        )
        yield warn(Check.BLIND_PODS, "", text, _RESTART_REMEDY)


def _obstacles(inventory: Inventory, facts_by_host: Mapping[str, HostFacts], method: RestoreMethod) -> dict[str, str]:
    """Return, by master, the program that cannot open a copy with the bump. It is empty if no copy is needed."""
    if tools_can_bump(inventory, facts_by_host, method):
        return {}
    program_by_host = {}
    for name, etcd_version, tool in _programs(inventory, facts_by_host, method):
        if needs_freelist(etcd_version):
            program_by_host[name] = f"etcd {etcd_version}"
        elif method.strategy == "manual" and tool and needs_freelist(tool.version):
            program_by_host[name] = tool.description
    return program_by_host


def _tools_without_bump(
    inventory: Inventory, facts_by_host: Mapping[str, HostFacts], method: RestoreMethod
) -> dict[str, str]:
    """Return, for each master whose restore tool cannot bump the revision, a description of that tool."""
    programs = _programs(inventory, facts_by_host, method)
    return {name: tool.description for name, version, tool in programs if tool and not can_bump(tool, version)}


def _programs(
    inventory: Inventory, facts_by_host: Mapping[str, HostFacts], method: RestoreMethod
) -> Iterator[tuple[str, str, RestoreTool | None]]:
    """Yield each master's name, etcd version and restore tool."""
    for host in inventory.masters:
        facts = facts_by_host.get(host.name)
        if facts is None or facts.member.config is None:
            continue
        etcd_version = facts.member.starting_version
        tool = method.tool if method.brings_tool else best_tool(facts.member.tools, etcd_version)
        yield host.name, etcd_version, tool
