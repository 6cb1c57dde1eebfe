"""Find every path that kubelet and the static pods will open, from a host's archived files alone.

Sources: Kubernetes 1.34, pkg/volume/hostpath/host_path.go, cmd/kubelet/app/server.go and pkg/credentialprovider/plugin.
"""

import posixpath
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress

from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.backups.host_files import HostFile
from orchestrator.core.backups.path_rules import BALANCERS, FILE_KEYS, is_never_saved
from orchestrator.core.hosts.flags import input_files, names_input_file
from orchestrator.core.hosts.kubelet import runtimes_in
from orchestrator.core.hosts.rebuild.opened_paths import HostNeeds, KubeletNeeds, OpenedPath, PathKind
from orchestrator.core.inventory.inventory import Host
from orchestrator.distros.host_yaml import read_mapping
from orchestrator.distros.pod import Container, ManifestError, Pod, parse_pod
from orchestrator.distros.rebuild.archived_kubelet import ArchivedKubelet, kubelet_unit_path, read_kubelet
from orchestrator.distros.rebuild.mounts import Mount, host_mounts

_KUBELET = "kubelet"
_FALSE = ("false", "f", "0")
_KINDS = {
    "File": PathKind.FILE,
    "FileOrCreate": PathKind.FILE,
    "Directory": PathKind.DIRECTORY,
    "DirectoryOrCreate": PathKind.DIRECTORY,
    "Socket": PathKind.SOCKET,
}
_KUBELET_FILE_SETTINGS = (
    ("tls-cert-file", "tlsCertFile"),
    ("tls-private-key-file", "tlsPrivateKeyFile"),
    ("client-ca-file", "authentication", "x509", "clientCAFile"),
    ("resolv-conf", "resolvConf"),
)
_VALUE = r"""[\w.@+/-]+"""
_ABSOLUTE_REFERENCE = re.compile(rf"""(?<![\w-])(?:{"|".join(FILE_KEYS)})["']?[ \t:=]+["']?(/{_VALUE})""")
_KUBECONFIG_REFERENCE = re.compile(rf"""(?<![\w-])(?:{"|".join(FILE_KEYS[:4])})"?: *["']?({_VALUE})""")
_PLUGIN_REFERENCE = re.compile(rf"""\bpath"?: *["']?({_VALUE})""")
_KMS_SOCKET = re.compile(rf"""\bendpoint"?: *["']?unix://(/{_VALUE})""")


def find_needs(host: Host, files: Iterable[HostFile], issued: Collection[str] = ()) -> HostNeeds:
    """Return what the host will open, and what of it is neither among ``files`` nor ``issued`` by the run."""
    tree = FileTree(files)
    pods = read_archived_pods(tree, host.paths.manifests)
    kubelet = read_kubelet(tree, kubelet_unit_path(host))
    found = list(_kubelet_paths(kubelet, tree))
    for pod in pods:
        found += pod_paths(pod, tree)
    units = _balancer_units(tree, found)
    for name, path in units.items():  # the rest of what it opens comes with its package
        found += (each for each in _with_references([path], name, tree, posixpath.normpath) if each.is_configuration)
    opened: dict[str, OpenedPath] = {}
    for each in found:
        if not _is_made_by_pod(each, pods):
            opened.setdefault(each.path, each)
    brought = {tree.resolve(path) for path in issued}
    absent = [each for each in opened.values() if not tree.has(each.path)]
    lacking = [each for each in absent if tree.resolve(each.path) not in brought]
    optional = [path for path in _environment_files(kubelet, tree, "-") if path not in tree]
    images = [container.image for pod in pods for container in pod.all_containers]
    others = [pod for pod in pods if pod.component is None]
    mounts = [*host_mounts(pod) for pod in others]
    unsaved = {mount.path for mount in mounts if not mount.is_configuration}
    left_out = sorted(path for path in unsaved if path not in tree)
    containers = {f"{pod.namespace}/{pod.name}": len(pod.containers) for pod in others if pod.keeps_running}
    return HostNeeds(
        lacking=tuple(lacking),
        optional=tuple(optional),
        left_out=tuple(left_out),
        images=tuple(dict.fromkeys(filter(None, images))),
        other_pods=containers,
        kubelet=_kubelet_needs(kubelet),
        balancer_units=tuple(units),
    )


def read_archived_pods(tree: FileTree, manifests: str) -> list[Pod]:
    pods = []
    for path, text in tree.glob(f"{manifests.rstrip('/')}/*").items():
        with suppress(ManifestError):  # kubelet skips it too
            pods.append(parse_pod(text, path))
    return pods


def _kubelet_needs(kubelet: ArchivedKubelet) -> KubeletNeeds | None:
    if posixpath.basename(kubelet.program) != _KUBELET:  # a wrapper may add any flag
        return None
    has_own_cgroups = kubelet.setting("cgroups-per-qos", "cgroupsPerQOS").lower() not in _FALSE
    return KubeletNeeds(
        program=kubelet.program,
        cgroup_driver=kubelet.setting("cgroup-driver", "cgroupDriver") or "cgroupfs",
        allows_swap=kubelet.setting("fail-swap-on", "failSwapOn").lower() in _FALSE,
        runtime=next(iter(runtimes_in(kubelet.runtime_endpoint)), ""),
        sandbox_image=kubelet.setting("pod-infra-container-image"),
        cgroup_root=kubelet.setting("cgroup-root", "cgroupRoot") if has_own_cgroups else "",
    )


def _kubelet_paths(kubelet: ArchivedKubelet, tree: FileTree) -> Iterator[OpenedPath]:
    paths = [kubelet.path(*setting) for setting in _KUBELET_FILE_SETTINGS]
    paths += (kubelet.path("config"), *_environment_files(kubelet, tree, ""))
    # These are not followed: a flag or a drop-in may replace what the configuration file names.
    for path in paths:
        if path not in ("", "/dev/null"):
            yield OpenedPath(path, _KUBELET, PathKind.FILE, not is_never_saved(path))
    named = []
    for flag, value in kubelet.flags.items():
        # kubeadm deletes the kubeconfig for the bootstrap once kubelet has its own.
        if names_input_file(flag, value) and flag not in ("config", "bootstrap-kubeconfig"):
            named.append(value)
    yield from _with_references(named, _KUBELET, tree, posixpath.normpath)
    if drop_ins := kubelet.path("config-dir"):
        yield OpenedPath(drop_ins, _KUBELET, PathKind.DIRECTORY, True)
    endpoint = kubelet.runtime_endpoint.removeprefix("unix://")
    # Up to 1.23, kubelet itself serves dockershim's socket.
    if endpoint.startswith("/") and "dockershim" not in endpoint:
        yield OpenedPath(endpoint, _KUBELET, PathKind.SOCKET, False)
    yield from _credential_providers(kubelet, tree)


def _environment_files(kubelet: ArchivedKubelet, tree: FileTree, prefix: str) -> list[str]:
    """Return those that the archived unit names with this prefix. With `-`, systemd accepts a missing file."""
    texts = "\n".join(map(tree.text, kubelet.flag_files))
    return re.findall(rf"(?m)^EnvironmentFile *= *{prefix}(/{_VALUE}) *$", texts)


def _credential_providers(kubelet: ArchivedKubelet, tree: FileTree) -> Iterator[OpenedPath]:
    directory = kubelet.path("image-credential-provider-bin-dir")
    configuration = kubelet.path("image-credential-provider-config")
    if not (directory and configuration):
        return
    for text in (tree.text(configuration), *tree.glob(f"{configuration}/*").values()):
        providers = read_mapping(text).get("providers")
        if not isinstance(providers, list):
            continue
        for provider in providers:
            if isinstance(provider, dict):
                yield OpenedPath(f"{directory}/{provider.get('name')}", _KUBELET, PathKind.FILE, False)


def pod_paths(pod: Pod, tree: FileTree) -> Iterator[OpenedPath]:
    """Yield what a pod mounts, what its flags name within the mounts, and what those files name in turn."""
    mounts = list(host_mounts(pod))
    configuration = {mount.path for mount in mounts if mount.is_configuration}
    for mount in mounts:
        yield from _mount_paths(mount, pod.name)
    for container in pod.all_containers:
        named = list(_named_files(container))
        for inside, outside in container.volumes.items():
            if outside in configuration:
                named.append(inside)
                named += (inside + path.removeprefix(outside) for path in tree.glob(f"{outside}/*.c[of]*"))
        yield from _with_references(named, pod.name, tree, container.mounted_host_path)


def _named_files(container: Container) -> Iterator[str]:
    yield from input_files(container.flags)
    for flag, value in container.flags:
        if flag == "f" and value.startswith("/"):  # as haproxy has
            yield value
    yield from (word for word in container.words[:1] if word.startswith("/"))


def _mount_paths(mount: Mount, user: str) -> Iterator[OpenedPath]:
    kind = _KINDS.get(mount.type, PathKind.ANY)
    if mount.is_configuration:  # an empty file or directory in its place would not work
        yield OpenedPath(mount.path, user, kind, True)
    elif mount.type == "FileOrCreate":  # kubelet creates the file, but not its directory
        yield OpenedPath(posixpath.dirname(mount.path), user, PathKind.DIRECTORY, False)
    elif mount.type not in ("", "DirectoryOrCreate"):
        yield OpenedPath(mount.path, user, kind, False)


def _with_references(
    paths: Iterable[str], user: str, tree: FileTree, to_host: Callable[[str], str]
) -> Iterator[OpenedPath]:
    """Follow the paths as the program sees them. ``to_host`` returns an empty string for a file in the image."""
    pending = list(dict.fromkeys(paths))
    seen = set(pending)
    for path in pending:
        on_host = to_host(path)
        if not on_host:
            continue
        yield OpenedPath(on_host, user, PathKind.ANY, not is_never_saved(on_host))
        text = re.sub(r"(?m)(^|\s)#.*", "", tree.text(on_host))
        for socket in filter(None, map(to_host, _KMS_SOCKET.findall(text))):
            yield OpenedPath(socket, user, PathKind.SOCKET, False)
        for reference in _references(text):
            named = posixpath.normpath(posixpath.join(posixpath.dirname(path), reference))
            if named not in seen:
                seen.add(named)
                pending.append(named)


def _references(text: str) -> Iterator[str]:
    yield from _ABSOLUTE_REFERENCE.findall(text)
    if "clusters" in text:
        yield from (path for path in _KUBECONFIG_REFERENCE.findall(text) if path != "null")
    if "AdmissionConfiguration" in text:
        yield from _PLUGIN_REFERENCE.findall(text)


def _is_made_by_pod(opened: OpenedPath, pods: Sequence[Pod]) -> bool:
    """Return whether a static pod creates the path: a directory that kubelet creates, or a KMS plugin's socket."""
    if opened.is_configuration or opened.user == _KUBELET:
        return False
    for pod in pods:
        for mount in host_mounts(pod):
            if opened.kind is PathKind.SOCKET:
                is_made = pod.name != opened.user and mount.path == posixpath.dirname(opened.path)
            else:
                is_made = mount.type == "DirectoryOrCreate" and f"{mount.path}/".startswith(f"{opened.path}/")
            if is_made:
                return True
    return False


def _balancer_units(tree: FileTree, opened: Sequence[OpenedPath]) -> dict[str, str]:
    """Return the configuration file of each balancer that no static pod runs."""
    units = {}
    for name, path in BALANCERS.items():
        directory = posixpath.dirname(path)
        is_mounted = any(f"{each.path}/".startswith(f"{directory}/") for each in opened)
        if path in tree and not is_mounted:
            units[name] = path
    return units
