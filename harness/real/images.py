"""Build the real lab's images: the host image, and the pod images as one archive for `ctr images import`."""

import os
import shutil
import sys
import tempfile
from collections.abc import Mapping
from enum import StrEnum
from hashlib import sha256
from pathlib import Path

from harness.commands import run
from harness.real.build import BUILD_WITHIN_S, CACHE, Versions

HERE = Path(__file__).parent
LAB_FILES = HERE.parent / "lab"
_CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
_CONTENTS = {"control-plane": _CONTROL_PLANE, "etcd": ("etcd", "etcdctl", "etcdutl"), "pause": ("pause",)}
_LOADER = Path("/lib64/ld-linux-x86-64.so.2")
"""The ELF interpreter that conda-forge's static binaries request, although they need no library."""
SANDBOX = "registry.k8s.io/pause:3.10"  # containerd's configuration uses this one, whichever kubeadm lists


class HostImage(StrEnum):
    """Debian with systemd, OpenSSH and containerd."""

    PLAIN = "plain"
    """The machine's version of cgroups, with the cgroupfs driver."""
    CGROUP2 = "cgroup2"
    """cgroup v2 on any machine, with the systemd driver."""
    NEWEST = "newest"
    """The same on Debian forky, with containerd 2, uutils and sudo-rs."""

    @property
    def tag(self) -> str:
        return f"real-host:{self}"

    def build(self) -> None:
        script = str(LAB_FILES / "image.sh")
        base = "lab-host"
        run(["sh", script, "host"])  # the pods' images need it too
        if self is HostImage.NEWEST:
            base = "lab-host:forky"
            run(["sh", script, "newest"], within_s=BUILD_WITHIN_S)
        options = ["--network", "host", "--build-arg", f"BASE={base}", "--target", self]
        run(["docker", "build", *options, "-t", self.tag, str(HERE / "host")])


def pod_images(versions: Versions, programs: Mapping[str, Path]) -> Path:
    """Return an archive of every image that kubeadm needs for these versions, tagged as kubeadm expects."""
    recipes = sorted((HERE / "images").iterdir())
    parts = [str(path).encode() for path in programs.values()] + [path.read_bytes() for path in recipes]
    archive = CACHE / f"images-{sha256(b''.join(parts)).hexdigest()[:12]}.tar"
    if archive.exists():
        return archive
    print("real: building the pods' images", file=sys.stderr, flush=True)
    with tempfile.TemporaryDirectory() as folder:
        _write_build_contexts(Path(folder), programs)
        tags = _build(Path(folder), image_names(versions, programs["kubeadm"]))
    part = archive.with_suffix(f".{os.getpid()}.part")
    run(["docker", "save", "--output", str(part), *tags])
    run(["docker", "image", "rm", *tags])
    part.rename(archive)
    return archive


def image_names(versions: Versions, kubeadm: Path) -> tuple[str, ...]:
    """Return the images that this kubeadm would pull, except CoreDNS and kube-proxy, which the lab does not run."""
    listed = run([str(kubeadm), "config", "images", "list", "--kubernetes-version", f"v{versions.kubernetes}"])
    names = [line for line in listed.split() if "/" in line and "coredns" not in line and "kube-proxy" not in line]
    names = [f"{name.rpartition(':')[0]}:{versions.etcd}-0" if "/etcd:" in name else name for name in names]
    return tuple(dict.fromkeys([*names, SANDBOX]))


def _write_build_contexts(folder: Path, programs: Mapping[str, Path]) -> None:
    """Create a build context with the image's files for each Dockerfile."""
    for recipe, names in _CONTENTS.items():
        target = folder / recipe / "usr" / "local" / "bin"
        target.mkdir(parents=True)
        for name in names:
            shutil.copy(programs[name], target, follow_symlinks=False)
            if programs[name].is_symlink():
                shutil.copy(programs[name].resolve(), target)
    if _LOADER.exists():
        (folder / "control-plane" / "lib64").mkdir()
        shutil.copy(_LOADER, folder / "control-plane" / "lib64")


def _build(folder: Path, names: tuple[str, ...]) -> tuple[str, ...]:
    """Build each Dockerfile once, and tag the image with all of its names."""
    built: dict[str, str] = {}
    for name in names:
        kind = name.rpartition("/")[2].partition(":")[0]
        recipe = "control-plane" if kind in _CONTROL_PLANE else kind
        if recipe in built:
            run(["docker", "tag", built[recipe], name])
            continue
        run(["docker", "build", "-t", name, "-f", str(HERE / "images" / f"{recipe}.Dockerfile"), str(folder / recipe)])
        built[recipe] = name
    return names
