"""Whether a restore can raise the revision, and by how much. Pure.

Without a bump the restored cluster repeats revisions that its clients have seen: an informer that did not notice the
outage keeps objects that are gone, and misses new ones (etcd documentation, "Disaster recovery", "Restoring with
revision bump"; kubernetes/kubernetes issue 107457).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from orchestrator.core.checks.options import Method
from orchestrator.core.hosts.etcd_tools import best_tool, can_bump
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.text import join_names

if TYPE_CHECKING:
    from orchestrator.etcd.details import Bump
    from orchestrator.etcd.snapshot import SnapshotFacts

AUTO_REVISIONS = 1_000_000_000
"""What etcd's documentation recommends: more than any cluster writes between a backup and its restore."""

REVISION_MAX = 10**15
"""No cluster has written as much, whatever a host says. A bump past it would leave etcd's counter no room."""

_BRING = "bring an etcdutl of 3.5.10, 3.6.0 or newer: --etcdutl FILE"


def bump_amount(inventory: Inventory, views: Mapping[str, HostFacts], method: Method, snapshot: SnapshotFacts) -> int:
    """The revisions to add on every master; 0 if one of them cannot, for all must be equal.

    The same snapshot may have been restored with a bump before. So the automatic amount grows until it is at least
    half of AUTO_REVISIONS past what clients have seen: the live cluster still writes until the stop, and without an
    answer only the former bump is known, not what was written after it.
    """
    policy = inventory.policies.bump_revision
    if policy == "off" or not _is_able(inventory, views, method):
        return 0
    if policy != "auto":
        return int(policy)
    ahead = max(0, seen_revision(views) - snapshot.revision)
    return AUTO_REVISIONS * (1 + (ahead + AUTO_REVISIONS // 2) // AUTO_REVISIONS)


def why_stale(planned: Bump | None, inventory: Inventory, views: Mapping[str, HostFacts], method: Method) -> str:
    """Why a saved plan's bump is no longer right; empty if it is."""
    if planned is None:
        return ""
    if unable := _unable(inventory, views, method):
        return "; ".join(f"{host}: {tool} can no longer bump the revision" for host, tool in unable.items())
    seen = seen_revision(views)
    return f"clients have seen revision {seen}, past the bump" if seen >= planned.revision else ""


def seen_revision(views: Mapping[str, HostFacts]) -> int:
    """The newest revision that clients are known to have seen: a live member's, or that of an earlier run's bump."""
    told = (revision for view in views.values() for revision in (view.member.revision, view.markers.bumped_to))
    return max((revision for revision in told if revision < REVISION_MAX), default=0)


def bump(
    inventory: Inventory, views: Mapping[str, HostFacts], method: Method, snapshot: SnapshotFacts | None
) -> Iterator[Finding]:
    """What keeps a restore from raising the revision past the live one, unless the operator does not want that."""
    policy = inventory.policies.bump_revision
    if policy == "off":
        return
    if method.strategy == "aided":
        if policy != "auto" and not method.brings_tool:
            text = "the vendor's agent cannot bump the revision, and the policy bump_revision asks for it"
            yield block("no-bump", "", text, "restore with --strategy manual, or set bump_revision to auto")
        return
    for name, tool in _unable(inventory, views, method).items():
        what = f"{tool} cannot bump the revision"
        if policy == "auto":
            text = f"{what}, so no master does: clients that keep running may miss changes until they restart"
            yield warn("no-bump", name, text, _BRING)
        else:
            yield block("no-bump", name, f"{what}, and the policy bump_revision asks for it", _BRING)
    seen = seen_revision(views)
    if policy != "auto" and snapshot and snapshot.revision + int(policy) <= seen:
        text = f"bump_revision raises revision {snapshot.revision} to {snapshot.revision + int(policy)}, but clients "
        remedy = f"set bump_revision to auto, or to more than {seen - snapshot.revision}"
        yield block("low-bump", "", f"{text}have seen {seen}: revisions would go back", remedy)


def blind_pods(inventory: Inventory, views: Mapping[str, HostFacts], method: Method) -> Iterator[Finding]:
    """Containers on workers that live on with their old watches, because neither a bump nor the restart ends them."""
    restart = inventory.policies.workers.restart
    restores_nothing = method.brings_tool and method.tool is None
    is_raised = inventory.policies.bump_revision != "off" and _is_able(inventory, views, method)
    if restores_nothing or is_raised or restart not in (Restart.SERVICES, Restart.NONE):
        return
    if restart is Restart.NONE:
        left = inventory.workers
    else:
        left = tuple(
            host for host in inventory.workers if host.name in views and not views[host.name].restart_ends_pods
        )
    if left:
        kubelets = "kubelet, " if restart is Restart.NONE else ""
        text = (
            f"the restore does not raise the revision, and workers.restart: {restart} leaves containers running on "
            f"{join_names([host.name for host in left])}: {kubelets}kube-proxy, the network plugin and operators there "
            "keep old watches and miss changes, without an error"
        )
        yield warn("blind-pods", "", text, "set policies.workers.restart to pods or reboot")


def _is_able(inventory: Inventory, views: Mapping[str, HostFacts], method: Method) -> bool:
    return method.strategy == "manual" and not _unable(inventory, views, method)


def _unable(inventory: Inventory, views: Mapping[str, HostFacts], method: Method) -> dict[str, str]:
    """The tools without a bump, by master."""
    found = {}
    for host in inventory.masters:
        view = views.get(host.name)
        if view is None or view.member.config is None:
            continue
        etcd_version = view.member.version
        tool = method.tool if method.brings_tool else best_tool(view.member.tools, etcd_version)
        if tool and not can_bump(tool, etcd_version):
            found[host.name] = tool.words
    return found
