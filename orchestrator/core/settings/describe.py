"""Describe the result of a comparison of settings."""

from collections.abc import Iterable

from orchestrator.core.model.settings import Aspect, Difference, ManifestChange, Origin
from orchestrator.core.text import join_names

_PLURALS = {Aspect.VERSION: "version", Aspect.IMAGE: "image", Aspect.FLAG: "flags", Aspect.FILE: "files"}
ORIGIN_PHRASES = {
    Origin.ARCHIVE: "from the secrets archive",
    Origin.KUBEADM: "from kubeadm's backup",
    Origin.MIRROR_POD: "derived from the snapshot",
}


def describe_origin(change: ManifestChange) -> str:
    return f"{ORIGIN_PHRASES[change.origin]} {change.source}".strip()


def describe_difference(difference: Difference, first: str, second: str) -> str:
    """Describe a difference. ``first`` and ``second`` label its sides, such as `on master-1` or `in the snapshot`."""
    component = difference.component
    if difference.aspect in (Aspect.VERSION, Aspect.IMAGE):
        return f"{component} is {difference.first} {first}, but {difference.second} {second}"
    if difference.aspect is Aspect.FILE:
        return _describe_file(difference, first, second)
    if difference.second is None:
        return f"{component} has --{difference.flag}={difference.first} {first}, but not {second}"
    if difference.first is None:
        return f"{component} has --{difference.flag}={difference.second} {second}, but not {first}"
    if difference.first == difference.second:  # they differ in a secret
        return f"{component} has a different --{difference.flag} {first} than {second}"
    return f"{component} has --{difference.flag}={difference.first} {first}, but {difference.second} {second}"


def _describe_file(difference: Difference, first: str, second: str) -> str:
    file = f"{difference.first or difference.second} ({difference.component} --{difference.flag})"
    if difference.first is None:
        return f"{file} exists {second}, but not {first}"
    if difference.second is None:
        return f"{file} exists {first}, but not {second}"
    return f"{file} has different content {first} than {second}"


def describe_uncompared(uncompared: Iterable[tuple[str, Aspect]]) -> str:
    """List what was not compared, as in `the version of kubelet; the flags of etcd, kubelet`."""
    components: dict[Aspect, list[str]] = {aspect: [] for aspect in Aspect}
    for component, aspect in dict.fromkeys(uncompared):
        components[aspect].append(component)
    return "; ".join(f"the {_PLURALS[aspect]} of {join_names(names)}" for aspect, names in components.items() if names)
