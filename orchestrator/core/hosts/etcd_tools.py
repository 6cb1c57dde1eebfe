"""etcd's own restore tool on a host: where it was found, and which of several is used. Pure."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

from orchestrator.etcd.versions import minor, parts, restores_for

_WITHOUT_ETCDUTL = re.compile(r":v?3\.6\.[0-4]-[0-9]+(@|$)")
"""Kubernetes' own images of etcd 3.6 up to this one have only etcdctl, which no longer restores."""


class ToolPlace(StrEnum):
    """The place of a tool, in the order of preference."""

    HOST = "host"
    RUNNING = "running"  # in the container of the etcd that runs, seen through its process
    IMAGE = "image"  # in the image of etcd's pod; its version is unknown until it is copied out


@dataclass(frozen=True, slots=True)
class Tool:
    """``path`` is on the host, inside the container, or names the image. ``version`` is empty for an image's."""

    place: ToolPlace
    path: str
    version: str = ""

    @property
    def words(self) -> str:
        where = {
            ToolPlace.HOST: self.path,
            ToolPlace.RUNNING: f"{self.path} from etcd's container",
            ToolPlace.IMAGE: f"the restore tool of the image {self.path}",
        }
        return where[self.place] + (f" ({self.version})" if self.version else "")


def parse_tools(text: str) -> tuple[Tool, ...]:
    """Lines `PLACE VERSION PATH` of ``templates/host/lib/restore_tools.sh``; an image's version is `-`."""
    found = []
    for line in text.splitlines():
        place, _, rest = line.partition(" ")
        version, _, path = rest.partition(" ")
        if place in tuple(ToolPlace) and path:
            found.append(Tool(ToolPlace(place), path, "" if version == "-" else version))
    return tuple(found)


def best_tool(tools: Iterable[Tool], etcd_version: str) -> Tool | None:
    """The first tool that can restore for this etcd; tools of etcd's own minor version come before others."""
    able = [tool for tool in tools if can_restore(tool, etcd_version)]
    same = [tool for tool in able if tool.version and minor(tool.version) == minor(etcd_version)]
    return next(iter(same or able), None)


def can_restore(tool: Tool, etcd_version: str) -> bool:
    """Whether it has `snapshot restore`, and this etcd serves the result.

    etcdctl has it until 3.5 (etcd, CHANGELOG-3.6), etcdutl from 3.5 on. If one of the two versions is unknown, the
    tool counts as able.
    """
    version, server = minor(tool.version), minor(etcd_version)
    if tool.place is ToolPlace.IMAGE and _WITHOUT_ETCDUTL.search(tool.path):
        return False
    if version and version >= (3, 6) and posixpath.basename(tool.path).startswith("etcdctl"):
        return False
    return not version or not server or restores_for(version, server)


def can_bump(tool: Tool, etcd_version: str) -> bool:
    """Whether its `snapshot restore` has `--bump-revision` and `--mark-compacted`.

    etcdctl has them from 3.4.27 and 3.5.10 on, etcdutl from 3.5.10 and 3.6.0-rc.0 on, but not in 3.6.0-alpha.0 (etcd,
    CHANGELOG-3.4, -3.5 and -3.6). A tool in etcd's image has etcd's version.
    """
    text = tool.version or (etcd_version if tool.place is ToolPlace.IMAGE else "")
    version = parts(text)
    if not version or "-alpha" in text or "-beta" in text:
        return False
    return version >= {(3, 4): (3, 4, 27), (3, 5): (3, 5, 10)}.get(version[:2], (3, 6, 0))
