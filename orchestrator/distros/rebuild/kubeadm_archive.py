"""Read kubeadm's masters from an archive, and adapt their files to other machines."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from orchestrator.core.backups.host_files import FileKind, HostFile
from orchestrator.core.hosts.flags import extract_flags
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod, node_name
from orchestrator.core.hosts.network import https_url, is_loopback, url_host, url_port
from orchestrator.core.hosts.rebuild.lost_cluster import KUBEADM_FLAGS, KUBELET_CERTIFICATE, KUBELET_PKI, LostMaster
from orchestrator.core.model.rebuild import Move, Successor
from orchestrator.distros.host_yaml import read_documents, write_document
from orchestrator.distros.join.kubeadm_carry import Renamer, carry_pod, is_personal_flag, setting_texts
from orchestrator.distros.pod import ManifestError
from orchestrator.distros.rebuild.balancers import BalancerEditor, read_balancer
from orchestrator.distros.rebuild.serving_pair import with_serving_pair
from orchestrator.distros.static_pods import read_static_pod

ArchivedFiles = Mapping[str, tuple[HostFile, ...]]

_MANIFEST = re.compile(r"/etc/kubernetes/manifests/[^./][^/]*")
_KUBECONFIG = re.compile(r"/etc/kubernetes/(admin|super-admin|kubelet|controller-manager|scheduler)\.conf")
_KUBELET_SETTINGS = re.compile(
    r"/var/lib/kubelet/[^/]+|/etc/(default|sysconfig)/kubelet|/etc/kubernetes/kubelet[^/]*\.(env|yaml)"
    r"|.*/kubelet\.service(\.d/.+)?"
)
_PROVIDER_ID = re.compile(r"""(?m)(?:^|[{,])\s*"?providerID"?\s*:[ \t]*["']?([^\s"',}]+)""")
_QUOTING = r"""["'\\]"""
_FLAG = re.compile(r"""--([\w-]+)(?:=| +(?![-$]))(?:(\\?["'])[^\s"'\\]*\2|[^\s"'\\]*)""")


def read_lost_master(host: str, files: Sequence[HostFile]) -> LostMaster | None:
    """Return None unless kubeadm has set the master up together with its etcd."""
    texts = {file.path: _text(file) for file in files}
    pods = tuple(read_archived_pods(files))
    kubeconfig = re.sub(r"(?m)(^|\s)#.*", "", texts.get("/etc/kubernetes/admin.conf", ""))
    server = re.search(r"""server["' ]*:["'\s]*(https://[\w.:\[\]-]+)""", kubeconfig)
    if not server:
        return None
    kubelet = "\n".join(text for path, text in texts.items() if _KUBELET_SETTINGS.fullmatch(path))
    kubelet = re.sub(r"(?m)^\s*#.*", "", kubelet)
    words = " ".join(flag[0] for flag in _FLAG.finditer(kubelet))
    flags = extract_flags(re.sub(_QUOTING, "", words).split())
    master = LostMaster(host, "", pods, flags, frozenset(texts), server[1])
    if not master.is_kubeadms:
        return None
    configured_id = _PROVIDER_ID.search("\n".join(_text(file) for file in files if _configures_kubelet(file)))
    provider_id = dict(flags).get("provider-id", "")
    if configured_id and not provider_id:
        provider_id = configured_id[1]
    node = node_name(dict(flags).get("hostname-override") or master.etcd_flags["name"])
    return replace(master, node=node, provider_id=provider_id, balancer=read_balancer(texts, pods))


def adapt_files(archived: ArchivedFiles, move: Move) -> tuple[ArchivedFiles, dict[str, tuple[str, ...]]]:
    """Return each machine's files, and the paths that kubeadm adds. Equal arguments give equal files."""
    masters = {host: master for host, files in archived.items() if (master := read_lost_master(host, files))}
    files = {}
    issued = {}
    for successor in move.successors:
        if successor.is_intact:
            continue
        model = masters[successor.model]
        others = (master for master in masters.values() if master is not model)
        shared = frozenset(text for master in others for text in setting_texts(master.pods, master.kubelet_flags))
        renamer = Renamer(successor.renames, shared)
        own = tuple(_adapt(file, model, successor, move, renamer) for file in archived[model.host])
        if successor.is_issued:
            own = tuple(_without_credentials(own, model))
            own = with_serving_pair(own, archived[model.host], successor, model.issued_paths)
            issued[successor.host] = model.issued_paths
        files[successor.host] = own
    return files, issued


def read_archived_pods(files: Iterable[HostFile]) -> Iterator[StaticPod]:
    for file in files:
        if file.kind is FileKind.FILE and _MANIFEST.fullmatch(file.path):
            with suppress(ManifestError):  # kubelet skips it too
                yield read_static_pod(file.path, file.content.decode(errors="replace"))


def _without_credentials(files: Iterable[HostFile], model: LostMaster) -> Iterator[HostFile]:
    dropped = {*model.issued_paths, KUBELET_PKI, "/etc/kubernetes/bootstrap-kubelet.conf"}
    for file in files:
        is_kubelets = file.path.startswith(
            (f"{KUBELET_PKI}/kubelet.", f"{KUBELET_PKI}/kubelet-client-", f"{KUBELET_PKI}/kubelet-server-")
        )
        if file.path not in dropped and not is_kubelets:
            yield file
    yield HostFile(KUBELET_PKI, FileKind.DIRECTORY, 0o755)
    # kubelet replaces this link when it rotates its certificate.
    yield HostFile(f"{KUBELET_PKI}/kubelet-client-current.pem", FileKind.LINK, 0o777, target=KUBELET_CERTIFICATE)


def _adapt(file: HostFile, model: LostMaster, successor: Successor, move: Move, renamer: Renamer) -> HostFile:
    pod = next((pod for pod in model.pods if pod.path == file.path), None)
    is_other_machine = bool(successor.renames) or successor.is_new_instance
    if pod:
        text = _adapt_manifest(pod, successor, move, renamer)
    elif move.old_masters and _KUBECONFIG.fullmatch(file.path):
        text = _adapt_kubeconfig(_text(file), move)
    elif is_other_machine and _KUBELET_SETTINGS.fullmatch(file.path):
        text = _adapt_kubelet(file, successor)
    elif move.old_masters and file.path in model.balancer.paths and b"\0" not in file.content:
        text = BalancerEditor(move, successor, model.port).adapt(_text(file))
    else:
        text = _text(file)
    if successor.is_new_instance and _configures_kubelet(file):
        text = _without_provider_id(text)
    return replace(file, content=text.encode(errors="surrogateescape"))


def _adapt_manifest(pod: StaticPod, successor: Successor, move: Move, renamer: Renamer) -> str:
    if not move.heirs and not any(each.renames for each in move.successors):
        return pod.text
    flags = {}
    if pod.component is None:  # its settings were not compared between the masters, so only addresses are certain
        renames = {old: new for old, new in successor.renames.items() if old not in move.virtual_addresses}
        renamer = Renamer(renames, frozenset())
    elif pod.component is ControlPlaneComponent.ETCD:
        flags = _etcd_flags(pod, successor, move, renamer)
    elif pod.component is ControlPlaneComponent.API_SERVER:
        flags = _etcd_servers(pod, move)
    document = carry_pod(pod, renamer, flags)
    return pod.text if document == next(read_documents(pod.text)) else write_document(document)


def _etcd_flags(pod: StaticPod, successor: Successor, move: Move, renamer: Renamer) -> dict[str, str]:
    flags = {}
    for name, value in pod.etcd_settings or ():
        if name.startswith("listen-"):  # two old networks may have become one, and etcd cannot listen twice
            urls = renamer.rename(f"--{name}={value}").partition("=")[2].split(",")
            flags[name] = ",".join(dict.fromkeys(urls))
    return flags | {
        "name": successor.member,
        "initial-advertise-peer-urls": successor.peer_url,
        "initial-cluster": ",".join(f"{each.member}={each.peer_url}" for each in move.successors),
        "initial-cluster-state": "existing",  # a member that loses its data must not start an empty cluster
    }


def _etcd_servers(pod: StaticPod, move: Move) -> dict[str, str]:
    """If the API server has a list of members, return it with the new ones."""
    urls = dict(pod.flags).get("etcd-servers", "").split(",")
    if len(urls) == 1:
        return {}
    servers = [url for url in urls if is_loopback(url_host(url))]
    servers += (https_url(url_host(each.peer_url), url_port(urls[-1])) for each in move.successors)
    return {"etcd-servers": ",".join(servers)}


def _adapt_kubeconfig(text: str, move: Move) -> str:
    """Do what `commit/kubeconfigs.sh` does on a master that keeps its own files."""
    for old, new in move.url_heirs.items():
        text = re.sub(rf"""(server["' ]*:["'\s]*https://){re.escape(old)}:""", rf"\g<1>{new}:", text)
    return text


def _configures_kubelet(file: HostFile) -> bool:
    """Return whether the file is kubelet's configuration, a drop-in, or a patch for `kubeadm upgrade`."""
    if _KUBELET_SETTINGS.fullmatch(file.path) or "/kubeletconfiguration" in file.path:
        return True
    return bool(re.search(rb'kind"?: *"?KubeletConfiguration', file.content))


def _without_provider_id(text: str) -> str:
    try:
        document = json.loads(text)
    except ValueError, RecursionError:
        return re.sub(r"(?m)^providerID:.*\n?", "", text)
    if not isinstance(document, dict) or "providerID" not in document:
        return text
    del document["providerID"]
    return json.dumps(document, indent=2)


def _adapt_kubelet(file: HostFile, successor: Successor) -> str:
    text = _FLAG.sub(lambda flag: "" if is_personal_flag(flag[1]) else flag[0], _text(file))
    text = re.sub(r"(?m)^providerID:.*\n", "", text)
    text = Renamer(successor.renames, frozenset()).rename(text)
    if file.path != KUBEADM_FLAGS:
        return text
    arguments = " ".join(re.findall(r"(?m)^KUBELET_KUBEADM_ARGS=(.*)", text))
    kept = re.sub(_QUOTING, "", arguments).split()
    return f'KUBELET_KUBEADM_ARGS="{" ".join((*kept, *successor.kubelet_flags))}"\n'


def _text(file: HostFile) -> str:
    return file.content.decode(errors="surrogateescape")
