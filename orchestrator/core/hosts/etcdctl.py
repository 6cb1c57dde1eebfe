"""The etcdctl commands that are suggested to the operator. Most hosts have etcdctl only in etcd's container."""

import posixpath
import re
from collections.abc import Sequence

from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.text import shell_line, to_int
from orchestrator.etcd.legacy import etcdctl_prefix

ROOT_USER = "--user=root"
_PATH_IN_IMAGES = "/usr/local/bin/etcdctl"
"""Where the images of both etcd and Kubernetes have it."""


def etcdctl_command(facts: HostFacts, *arguments: str, endpoints: Sequence[str] = ()) -> str:
    """Return a line for root's shell on this master. It addresses the master's member, or other ``endpoints``.

    The command uses the peer certificate, which is also valid for client authentication.
    """
    etcd = facts.member.config
    assert etcd is not None
    options = [f"--endpoints={','.join(endpoints) or etcd.client_url}"]
    if etcd.client_url.startswith("https:"):
        options += [f"--cacert={etcd.client_tls.ca}", f"--cert={etcd.peer_tls.cert}", f"--key={etcd.peer_tls.key}"]
    requires_user = facts.member.live and facts.member.live.requires_user
    if requires_user and ROOT_USER not in arguments:
        options.append(ROOT_USER)
    tool = _find_etcdctl(facts) or RestoreTool(ToolLocation.HOST, "etcdctl")
    command = shell_line((tool.path, *options, *arguments))
    if tool.place is ToolLocation.RUNNING:
        command = _container_root(facts) + command
    return " ".join((*etcdctl_prefix(tool.version or facts.member.version), command))


def etcdctl_advice(masters: Sequence[HostFacts], *arguments: str) -> str:
    """Return a clause with the command and the master to run it on, preferably one that has etcdctl."""
    for facts in masters:
        if has_etcdctl(facts):
            return f"run as root on {facts.host}: `{etcdctl_command(facts, *arguments)}`"
    facts = masters[0]
    return f"{how_to_get_etcdctl(facts)}, and run there as root: `{etcdctl_command(facts, *arguments)}`"


def how_to_get_etcdctl(facts: HostFacts) -> str:
    if refusal := facts.member.why_refused("etcdctl"):
        return f"on {facts.host}, {refusal}"
    return f"install etcdctl on {facts.host}"


def has_etcdctl(facts: HostFacts) -> bool:
    return _find_etcdctl(facts) is not None


def _find_etcdctl(facts: HostFacts) -> RestoreTool | None:
    member = facts.member
    tools = [tool for tool in member.tools if posixpath.basename(tool.path) == "etcdctl"]
    if tools:
        # A package's etcdctl may be years older than the etcd in the container.
        return max(tools, key=lambda tool: tool.version == member.version)
    if in_container := re.fullmatch(r"/proc/\d+/root(/.+)", member.etcdctl):
        return RestoreTool(ToolLocation.RUNNING, in_container[1])
    if member.etcdctl:
        return RestoreTool(ToolLocation.HOST, member.etcdctl)
    if member.live is None and member.config and member.config.image:
        # No container could be searched, but there is one by the time that the member accepts requests.
        return RestoreTool(ToolLocation.RUNNING, _PATH_IN_IMAGES)
    return None


def _container_root(facts: HostFacts) -> str:
    """Name the root directory of etcd's container without the process id, which a restart changes.

    Unlike `crictl exec`, this works with every runtime, and takes the host's paths. Any user or pod can name a process
    etcd, so only those in the host's network count, and only if they are root's or those of the data's owner.
    """
    owner = to_int(facts.volume.owner.partition(":")[0])
    users = f"root,{owner}" if owner else "root"
    return f"/proc/$(pgrep -xo --ns 1 --nslist net -u {users} etcd)/root"
