"""Generate a fault from a seed and the masters' files. Nothing here knows which faults do harm."""

import re
import string
from collections.abc import Mapping
from dataclasses import dataclass
from random import Random

Files = Mapping[str, Mapping[str, str]]
"""The text of each file, by master and path."""

COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
MANIFESTS = {component: f"/etc/kubernetes/manifests/{component}.yaml" for component in COMPONENTS}
KUBELET_FILES = (
    "/etc/kubernetes/kubelet.conf",
    "/var/lib/kubelet/config.yaml",
    "/var/lib/kubelet/kubeadm-flags.env",
    "/var/lib/kubelet/pki/kubelet-client-current.pem",
)
_OPERATIONS = ("delete", "truncate", "corrupt", "copy")
_SHARE_OF_FLAGS = 0.4


@dataclass(frozen=True)
class Fault:
    """``texts`` has the file's new text on each affected master, or None if it is deleted there."""

    operation: str
    path: str
    flag: str | None
    texts: Mapping[str, str | None]
    readers: tuple[str, ...]

    def __str__(self) -> str:
        target = f"{self.readers[0]} {self.flag}" if self.flag else self.path
        return f"{self.operation} {target} on {', '.join(self.texts)}"

    def is_named_in(self, text: str) -> bool:
        return re.search(rf"{re.escape(self.flag or self.path)}(?![\w-])", text) is not None


def generate_fault(seed: int, files: Files) -> Fault:
    """Draw again if nothing would change, as when a file that all masters share is copied."""
    random = Random(seed)
    while True:
        fault = _draw(random, files)
        if fault.texts:
            return fault


def _draw(random: Random, files: Files) -> Fault:
    victim, donor = random.sample(sorted(files), 2)
    hosts = random.choice(([victim], sorted(files)))
    operation = random.choice(_OPERATIONS)
    own = files[victim]
    flag = None
    if random.random() < _SHARE_OF_FLAGS:
        flags = [(path, flag) for path in MANIFESTS.values() for flag in re.findall(r"- (--[\w-]+)=", own[path])]
        path, flag = random.choice(flags)
    else:
        path = random.choice([path for path in sorted(own) if path in KUBELET_FILES or _readers(path, own)])
    damage = _Damage(operation, random.random(), "".join(random.choices(string.ascii_lowercase, k=16)))
    texts = {}
    for host in hosts:
        old = files[host][path]
        new = damage.to_flag(flag, old, files[donor][path]) if flag else damage.to_text(old, files[donor][path])
        if new != old:
            texts[host] = new
    return Fault(operation, path, flag, texts, _readers(path, own))


def _readers(path: str, own: Mapping[str, str]) -> tuple[str, ...]:
    return tuple(name for name, manifest in MANIFESTS.items() if path == manifest or f"={path}\n" in own[manifest])


@dataclass(frozen=True)
class _Damage:
    """``place`` is between 0 for the start of a text and 1 for its end."""

    operation: str
    place: float
    noise: str

    def to_text(self, text: str, donated: str | None) -> str | None:
        start = int(self.place * len(text))
        noise = self.noise[: 1 + len(text) // 10]
        results = {
            "delete": None,
            "truncate": text[:start],
            "corrupt": text[:start] + noise + text[start + len(noise) :],
            "copy": donated,
        }
        return results[self.operation]

    def to_flag(self, flag: str, manifest: str, donated: str) -> str:
        line = re.compile(rf"( *- {flag}=)(.*)\n")
        own = line.search(manifest)
        if own is None:
            return manifest
        other = line.search(donated)
        value = self.to_text(own[2], other[2] if other else None)
        return manifest.replace(own[0], "" if value is None else f"{own[1]}{value}\n")
