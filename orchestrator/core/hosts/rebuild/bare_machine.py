"""What a machine offers to the kubelet and the static pods of an archive, as `observe/machine.sh` reports it."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from orchestrator.core.hosts.rebuild.opened_paths import OpenedPath, PathKind
from orchestrator.core.text import printable
from orchestrator.etcd.versions import printed_version

_MAX_LINES = 1000


@dataclass(frozen=True, slots=True)
class BareMachine:
    """Each string is empty if the machine did not report it.

    Attributes:
        paths: What is at each path: `missing`, `file`, `empty-file`, `directory`, `empty-directory`, `socket`, `other`.
        unknown_images: The images of which the container runtime did not report whether it has them.
    """

    paths: Mapping[str, str] = field(default_factory=dict)
    has_swap: bool = False
    has_kubelet: bool = True
    kubelet_version: str = ""
    runtime: str = ""
    runtime_version: str = ""
    cgroup_driver: str = ""
    sandbox_image: str = ""
    missing_images: tuple[str, ...] = ()
    unknown_images: tuple[str, ...] = ()

    def has(self, opened: OpenedPath) -> bool:
        """Return whether the path is usable. kubelet may have created an empty one in place of configuration."""
        found = self.paths.get(opened.path, "missing")
        if found == "missing" or (opened.is_configuration and found.startswith("empty-")):
            return False
        return opened.kind in (PathKind.ANY, found.removeprefix("empty-"))


def read_bare_machine(facts: Mapping[str, str]) -> BareMachine:
    runtime = {key: printable(value) for key, value in _pairs(facts.get("runtime", ""))}
    images = [(state, name) for state, name in _pairs(facts.get("images", "")) if re.fullmatch(r"\w[\w.:/@-]*", name)]
    missing_images = tuple(name for state, name in images if state == "missing")
    unknown_images = tuple(name for state, name in images if state == "unknown")
    return BareMachine(
        paths={path: kind for kind, path in _pairs(facts.get("paths", ""))},
        has_swap=bool(facts.get("swaps", "").strip()),
        has_kubelet=facts.get("kubelet", "").strip() != "missing",
        kubelet_version=printed_version(facts.get("kubelet", "")),
        runtime=runtime.get("name", ""),
        runtime_version=runtime.get("version", ""),
        cgroup_driver=runtime.get("driver", ""),
        sandbox_image=runtime.get("sandbox", ""),
        missing_images=missing_images,
        unknown_images=unknown_images,
    )


def _pairs(text: str) -> list[tuple[str, str]]:
    return [line.partition(" ")[::2] for line in text.splitlines()[:_MAX_LINES]]
