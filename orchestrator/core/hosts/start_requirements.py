"""The files, certificates and images that a host's control plane needs in order to start again."""

import posixpath
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.flags import FlagPairs, input_files
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.trust import CertificateSubject, StartRequirements, parse_certificates

KUBELET_KUBECONFIG = "/etc/kubernetes/kubelet.conf"
"""kubelet's own kubeconfig (Kubernetes documentation, "PKI certificates and requirements")."""

_CERTIFICATE_FLAG_SUFFIXES = ("cert-file", "certfile", "ca-file", "cafile", "client-certificate")
"""Suffixes of the flags that name a certificate, such as `tls-cert-file` (Kubernetes, command line references)."""


def format_requirements(pods: Iterable[StaticPod]) -> str:
    """Return the list of requirements that `templates/host/lib/facts/needs.sh` checks, one per line.

    etcd's certificates are left out, because they have their own checks.
    """
    lines = [f"kubeconfig {KUBELET_KUBECONFIG}"]
    for pod in pods:
        if pod.component is None:
            continue
        lines += [f"file {path}" for path in pod.files]
        lines += [f"image {image} {qualified_image_name(image)}" for image in pod.images]
        lines += hash_lines(pod.etcd_settings or pod.flags)
        if pod.component is not ControlPlaneComponent.ETCD:
            lines += _certificate_lines(pod.flags)
    return "\n".join(dict.fromkeys(lines))


def hash_lines(flags: FlagPairs) -> list[str]:
    return [f"hash {path}" for path in input_files(flags)]


def credential_files(facts: HostFacts) -> list[str]:
    """Return the paths of the certificates and kubeconfigs that kubelet and the control plane use."""
    flags = tuple(flag for pod in facts.pods if pod.component for flag in pod.flags)
    paths = [line.partition(" ")[2] for line in _certificate_lines((*flags, *facts.api.flags))]
    if etcd := facts.member.config:
        paths += [tls.cert for tls in etcd.server_files]
    return list(dict.fromkeys((KUBELET_KUBECONFIG, *paths)))


def _certificate_lines(flags: FlagPairs) -> Iterator[str]:
    for name, path in flags:
        if path.startswith("/") and name.endswith(_CERTIFICATE_FLAG_SUFFIXES):
            yield f"certificate {path}"
        elif path.startswith("/") and name.endswith("kubeconfig"):
            yield f"kubeconfig {path}"
        if path.startswith("/") and name == "kubelet-client-certificate":
            yield f"subject {path}"


def qualified_image_name(image: str) -> str:
    """Return the fully qualified name that containerd uses for an image: `etcd:3.5` is `docker.io/library/etcd:3.5`."""
    name, has_digest, digest = image.partition("@")
    first, slash, _ = name.partition("/")
    if not slash:
        name = f"docker.io/library/{name}"
    elif "." not in first and ":" not in first and first != "localhost":
        name = f"docker.io/{name}"
    if has_digest:  # a digest makes the tag irrelevant
        repository, image_and_tag = posixpath.split(name)
        return f"{repository}/{image_and_tag.partition(':')[0]}@{digest}"
    return name if ":" in posixpath.basename(name) else f"{name}:latest"


@dataclass(frozen=True, slots=True)
class ArchivedEtcd:
    """What ran etcd on a master that is lost: an image, or a program. No member has its data open."""

    image: str = ""
    program: str = ""
    member_path: str = ""


def etcd_binary_values(
    etcd: EtcdConfig | ArchivedEtcd, runtime: str, binary_path: str, *, is_supplied: bool
) -> dict[str, str]:
    """Return the values for the script `stage/etcd.sh`, which copies the member's etcd binary to ``binary_path``.

    ``is_supplied`` is true if the operator's own binary has been uploaded to that path, so the script only tests it.
    """
    names = {"image": etcd.image, "full_image": qualified_image_name(etcd.image), "runtime": runtime}
    return {**names, "member": etcd.member_path, "program": binary_path, "brought": "yes" if is_supplied else ""}


def components_using(path: str, pods: Iterable[StaticPod]) -> str:
    """Return the names of the control plane components that use this file or image, for a message."""
    users = [pod for pod in pods if path in (*pod.files, *pod.images, *(value for _, value in pod.flags))]
    return " and ".join(dict.fromkeys(pod.component or pod.name for pod in users)) or "kubelet"


_MAX_REQUIREMENTS = 1000
"""Limits the number of findings that a host can cause. A real control plane has about 50 requirements."""


def read_start_requirements(facts: Mapping[str, str]) -> StartRequirements:
    """Parse the output of `templates/host/lib/facts/needs.sh`."""
    missing = [line.partition(" ")[::2] for line in facts.get("missing_needs", "").splitlines()[:_MAX_REQUIREMENTS]]
    logins = [line.partition(" ")[::2] for line in facts.get("logins", "").splitlines()[:_MAX_REQUIREMENTS]]
    servers = [
        line.partition(" ")[::2] for line in facts.get("kubeconfig_servers", "").splitlines()[:_MAX_REQUIREMENTS]
    ]
    hashes = [line.partition("  ")[::2] for line in facts.get("file_hashes", "").splitlines()[:_MAX_REQUIREMENTS]]
    return StartRequirements(
        certificates=parse_certificates(facts.get("needed_certificates", ""), _MAX_REQUIREMENTS),
        missing_files=tuple(name for kind, name in missing if kind == "file"),
        unknown_images=tuple(name for kind, name in missing if kind == "unknown-image"),
        missing_images=tuple(name for kind, name in missing if kind == "image"),
        servers=tuple(servers),
        logins=tuple(logins),
        hashes={path: sha256 for sha256, path in hashes},
        subjects=tuple(map(CertificateSubject.parse, facts.get("subjects", "").splitlines()[:_MAX_REQUIREMENTS])),
    )
