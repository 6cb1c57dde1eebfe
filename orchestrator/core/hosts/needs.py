"""What the control plane of a host needs when it starts again: files, valid certificates, images. Pure."""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Iterator, Mapping

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.static_pods import Part, StaticPod
from orchestrator.core.hosts.trust import StartNeeds, parse_certificates

KUBELET = "/etc/kubernetes/kubelet.conf"
"""kubelet's own kubeconfig (Kubernetes documentation, "PKI certificates and requirements")."""

_CERTIFICATES = ("cert-file", "certfile", "ca-file", "cafile", "client-certificate")
"""Ends of flags that name a certificate, for example `tls-cert-file` (Kubernetes, command line references)."""


def needs_of(pods: Iterable[StaticPod]) -> str:
    """The lines of NEEDS for `templates/host/lib/needs.sh`. etcd's certificates have checks of their own."""
    lines = [f"kubeconfig {KUBELET}"]
    for pod in pods:
        if pod.part is None:
            continue
        lines += [f"file {path}" for path in pod.files]
        lines += [f"image {image} {full_name(image)}" for image in pod.images]
        if pod.part is not Part.ETCD:
            lines += _certificates(pod)
    return "\n".join(dict.fromkeys(lines))


def _certificates(pod: StaticPod) -> Iterator[str]:
    for name, path in pod.flags:
        if path.startswith("/") and name.endswith(_CERTIFICATES):
            yield f"certificate {path}"
        elif path.startswith("/") and name.endswith("kubeconfig"):
            yield f"kubeconfig {path}"


def full_name(image: str) -> str:
    """The name under which containerd has an image: `etcd:3.5` -> `docker.io/library/etcd:3.5`."""
    name, at, digest = image.partition("@")
    first, slash, _ = name.partition("/")
    if not slash:
        name = f"docker.io/library/{name}"
    elif "." not in first and ":" not in first and first != "localhost":
        name = f"docker.io/{name}"
    if at:  # then the tag does not count
        folder, file = posixpath.split(name)
        return f"{folder}/{file.partition(':')[0]}@{digest}"
    return name if ":" in posixpath.basename(name) else f"{name}:latest"


def program_values(etcd: EtcdConfig, program: str, *, is_brought: bool) -> dict[str, str]:
    """Return the values of `stage/etcd.sh`, which puts the member's etcd binary at that path."""
    names = {"image": etcd.image, "full_image": full_name(etcd.image)}
    return {**names, "member": etcd.member_path, "program": program, "brought": "yes" if is_brought else ""}


def users_of(path: str, pods: Iterable[StaticPod]) -> str:
    """The parts of the control plane that name this file or image."""
    named = [pod for pod in pods if path in (*pod.files, *pod.images, *(value for _, value in pod.flags))]
    return " and ".join(dict.fromkeys(pod.part or pod.name for pod in named)) or "kubelet"


FACTS = {"lib/needs.sh": "kubeconfig_servers logins missing_needs needed_certificates"}
_NEEDS_MAX = 1000
"""Each may become a finding. A control plane has about 50."""


def read_needs(facts: Mapping[str, str]) -> StartNeeds:
    """Parse the output of `templates/host/lib/needs.sh`."""
    missing = [line.partition(" ")[::2] for line in facts.get("missing_needs", "").splitlines()[:_NEEDS_MAX]]
    logins = [line.partition(" ")[::2] for line in facts.get("logins", "").splitlines()[:_NEEDS_MAX]]
    servers = [line.partition(" ")[::2] for line in facts.get("kubeconfig_servers", "").splitlines()[:_NEEDS_MAX]]
    return StartNeeds(
        certificates=parse_certificates(facts.get("needed_certificates", ""), _NEEDS_MAX),
        missing_files=tuple(what for kind, what in missing if kind == "file"),
        unknown_images=tuple(what for kind, what in missing if kind == "unknown-image"),
        missing_images=tuple(what for kind, what in missing if kind == "image"),
        servers=tuple(servers),
        logins=tuple(logins),
    )
