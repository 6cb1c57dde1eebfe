"""The restore tools (etcdutl or etcdctl) that are available on a host, and the choice among them."""

import posixpath
import re
from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

from orchestrator.etcd.versions import can_restore_for, minor_version, split_version

_WITHOUT_ETCDUTL = re.compile(r":v?3\.6\.[0-4]-[0-9]+(@|$)")
"""Matches Kubernetes' etcd images 3.6.0 to 3.6.4. They contain only etcdctl, which cannot restore in 3.6."""


class ToolLocation(StrEnum):
    """Where a restore tool was found, in order of preference."""

    HOST = "host"
    RUNNING = "running"  # in the container of the running etcd, reached through /proc/PID/root
    IMAGE = "image"  # in the image of etcd's pod; the tool's version is unknown until it is copied out


@dataclass(frozen=True, slots=True)
class RestoreTool:
    """One restore tool.

    Attributes:
        path: The path on the host or inside the container, or the name of the image.
        version: The tool's version; empty for a tool in an image.
    """

    place: ToolLocation
    path: str
    version: str = ""

    @property
    def description(self) -> str:
        descriptions = {
            ToolLocation.HOST: self.path,
            ToolLocation.RUNNING: f"{self.path} from etcd's container",
            ToolLocation.IMAGE: f"the restore tool of the image {self.path}",
        }
        return descriptions[self.place] + (f" ({self.version})" if self.version else "")


def parse_tools(text: str) -> tuple[RestoreTool, ...]:
    """Parse the `PLACE VERSION PATH` lines that ``templates/host/lib/etcd/restore_tools.sh`` prints.

    VERSION is `-` for a tool in an image.
    """
    tools = []
    for line in text.splitlines():
        location, _, rest = line.partition(" ")
        version, _, path = rest.partition(" ")
        if location in tuple(ToolLocation) and path:
            tools.append(RestoreTool(ToolLocation(location), path, "" if version == "-" else version))
    return tuple(tools)


def best_tool(tools: Iterable[RestoreTool], etcd_version: str) -> RestoreTool | None:
    """Return the first tool that can restore for this etcd, preferring tools of the same minor version."""
    compatible = [tool for tool in tools if can_restore(tool, etcd_version)]
    same_minor = [
        tool for tool in compatible if tool.version and minor_version(tool.version) == minor_version(etcd_version)
    ]
    return next(iter(same_minor or compatible), None)


def can_restore(tool: RestoreTool, etcd_version: str) -> bool:
    """Return whether the tool has `snapshot restore`, and whether this etcd version can use the restored data.

    etcdctl has the command up to 3.5 (etcd, CHANGELOG-3.6), and etcdutl has it from 3.5 on. If the version of the tool
    or of etcd is unknown, the tool is assumed to work.
    """
    version, server = minor_version(tool.version), minor_version(etcd_version)
    if tool.place is ToolLocation.IMAGE and _WITHOUT_ETCDUTL.search(tool.path):
        return False
    if version and version >= (3, 6) and posixpath.basename(tool.path).startswith("etcdctl"):
        return False
    return not version or not server or can_restore_for(version, server)


def can_bump(tool: RestoreTool, etcd_version: str) -> bool:
    """Return whether the tool's `snapshot restore` has `--bump-revision` and `--mark-compacted`.

    etcdctl has these options from 3.4.27 and 3.5.10 on. etcdutl has them from 3.5.10 and 3.6.0-rc.0 on, but not in
    3.6.0-alpha.0 (etcd, CHANGELOG-3.4, -3.5 and -3.6). A tool in etcd's image has the same version as etcd.
    """
    text = tool.version or (etcd_version if tool.place is ToolLocation.IMAGE else "")
    version = split_version(text)
    if not version or "-alpha" in text or "-beta" in text:
        return False
    return version >= {(3, 4): (3, 4, 27), (3, 5): (3, 5, 10)}.get(version[:2], (3, 6, 0))
