"""Revert a manifest to a mirror pod's images and commands, and to the fields that they depend on.

The rest, such as limits and the pull policy, may have been set by admission controllers, and may never have run.
"""

import re
from collections.abc import Iterable
from typing import Any

from orchestrator.core.settings.old_manifests import old_image
from orchestrator.kubernetes.mirror_pods import MirrorPod, entries

Tree = dict[str, Any]

_PROBES = ("startupProbe", "livenessProbe", "readinessProbe")
_HANDLERS = ("httpGet", "tcpSocket", "exec", "grpc")
_PROBED_FLAG = re.compile(r"secure-port|(bind|advertise)-address|listen-\w+-urls|anonymous-auth")


def revert_manifest(manifest: Tree | None, mirror: MirrorPod, main: str) -> Tree:
    """Create the manifest if it is None. ``main`` is the name of the container that runs the component."""
    manifest = manifest or _bare_manifest(mirror)
    recorded = (mirror.sent or mirror.manifest)["spec"]
    present = _by_name(manifest["spec"], "containers")
    containers = []
    for name, old in _by_name(recorded, "containers").items():
        if mirror.sent or name in (main, *present):  # any other container may have been injected
            container = present.get(name) or _bare_container(old, mirror)
            containers.append(_revert_container(container, old, mirror))
    spec = manifest["spec"] | {"containers": containers}
    return manifest | {"spec": _with(spec, {"volumes": _volumes(spec, recorded)})}


def _bare_manifest(mirror: MirrorPod) -> Tree:
    spec = _pick(mirror.manifest["spec"], ("hostNetwork", "priorityClassName", "priority"))
    if mirror.sent:
        spec |= _pick(mirror.sent["spec"], ("securityContext", "hostAliases"))
        spec["initContainers"] = [
            _revert_container(_bare_container(old, mirror), old, mirror)
            for old in entries(mirror.sent["spec"], "initContainers")
        ]
    metadata = mirror.manifest["metadata"]
    # kubeadm finds the members and the API servers by its annotations.
    annotations = {key: text for key, text in metadata["annotations"].items() if key.startswith("kubeadm.")}
    return mirror.manifest | {"metadata": _with(metadata, {"annotations": annotations}), "spec": _with({}, spec)}


def _bare_container(old: Tree, mirror: MirrorPod) -> Tree:
    container = _pick(old, ("name", "volumeMounts", "workingDir", "restartPolicy", *_PROBES))
    if mirror.sent:
        container |= _pick(old, ("securityContext",))
        container["resources"] = _pick(old.get("resources"), ("requests",))
    return container


def _revert_container(container: Tree, old: Tree, mirror: MirrorPod) -> Tree:
    present = str(container.get("image", ""))
    image = old_image(present, str(old.get("image", "")), mirror.running_images.get(str(old.get("name")), ""))
    variables = entries(old, "env")
    mounts = entries(old, "volumeMounts")
    if not mirror.sent:  # any of these may have been injected, so add only what the command needs
        command = " ".join(_words(old))
        variables = [entry for entry in variables if _needs_variable(container, command, str(entry.get("name")))]
        paths = [entry.get("mountPath") for entry in entries(container, "volumeMounts")]
        named = f"{command} {variables}"
        mounts = [entry for entry in mounts if entry.get("mountPath") in paths or str(entry.get("mountPath")) in named]
    changes = {"image": image, "command": old.get("command"), "args": old.get("args")}
    changes |= {"env": variables, "volumeMounts": mounts}
    changed_words = set(_words(old)) ^ set(_words(container))
    # kubelet kills a container that fails its probe, and an older etcd has no /livez.
    if image != present or any(map(_PROBED_FLAG.search, changed_words)):
        changes |= {probe: _revert_probe(container.get(probe), old.get(probe)) for probe in _PROBES}
        changes["ports"] = old.get("ports")  # a probe may refer to a port by name
    return _with(container, changes)


def _needs_variable(container: Tree, command: str, name: str) -> bool:
    return name in _by_name(container, "env") or name.startswith("ETCD_") or name in command


def _revert_probe(probe: object, old: object) -> Tree | None:
    if not isinstance(probe, dict) or not isinstance(old, dict):
        return None
    return _with(probe, {handler: old.get(handler) for handler in _HANDLERS})


def _volumes(spec: Tree, recorded: Tree) -> list[Tree]:
    containers = entries(spec, "containers") + entries(spec, "initContainers")
    mounted = {*_by_name(container, "volumeMounts") for container in containers}
    volumes = _by_name(spec, "volumes") | _by_name(recorded, "volumes")
    return [volume for name, volume in volumes.items() if name in mounted]


def _words(container: Tree) -> list[str]:
    parts = (container.get("command"), container.get("args"))
    return [str(word) for part in parts if isinstance(part, list) for word in part]


def _by_name(parent: Tree, key: str) -> dict[str, Tree]:
    return {str(entry.get("name")): entry for entry in entries(parent, key)}


def _pick(tree: object, keys: Iterable[str]) -> Tree:
    if not isinstance(tree, dict):
        return {}
    return {key: tree[key] for key in keys if key in tree}


def _with(tree: Tree, changes: Tree) -> Tree:
    """Return the tree with these values. An empty value removes its key."""
    return {key: value for key, value in (tree | changes).items() if value or key not in changes}
