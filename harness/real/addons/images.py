"""Build the add-ons' binaries and images."""

import os
import shutil
import tempfile
from hashlib import sha256
from pathlib import Path

from harness.commands import run
from harness.real.build import CACHE, NoBuildError, Source, Versions, build_kubernetes, build_missing
from harness.real.hosts import log_progress

ADDONS_IMAGE = "real-addons:1"
POSTGRES_IMAGE = "real-postgres:15"
"""CloudNativePG reads PostgreSQL's version from the tag."""
IMAGE_FILES = tuple(Path(__file__).parent / "image" / name for name in ("Dockerfile", "client.py", "web.py"))

CNPG_MODULE = "github.com/cloudnative-pg/cloudnative-pg"
FLANNEL_MODULE = "github.com/flannel-io/flannel"
_QUICK_BUILD = ("-gcflags=all=-l -dwarf=false",)
_UNUSED_BACKENDS = (f"{FLANNEL_MODULE}/pkg/backend/udp", f"{FLANNEL_MODULE}/pkg/backend/tencentvpc")
"""These need cgo and a cloud's SDK."""
_CNPG_VERSION = os.environ.get("CNPG") or "1.30.2"
CNPG = Source(("manager",), "cloudnative-pg", _CNPG_VERSION, f"{CNPG_MODULE}/cmd/manager", flags=_QUICK_BUILD)
COREDNS = Source(("coredns",), "coredns", "1.14.7", ".", flags=_QUICK_BUILD)
FLANNEL = Source(
    ("flanneld",), "flannel", "0.28.11", FLANNEL_MODULE, flags=_QUICK_BUILD, dropped_imports=_UNUSED_BACKENDS
)


def addon_images(versions: Versions) -> Path:
    """Return an archive of both images, for `ctr images import`."""
    programs = [_kube_proxy(versions), *build_missing((CNPG, COREDNS, FLANNEL)).values()]
    parts = [str(path).encode() for path in programs]
    parts += [path.read_bytes() for path in IMAGE_FILES]
    archive = CACHE / f"addons-{sha256(b''.join(parts)).hexdigest()[:12]}.tar"
    if not archive.exists():
        log_progress("building the add-ons' images")
        _build(programs)
        part = archive.with_suffix(f".{os.getpid()}.part")
        run(["docker", "save", "--output", str(part), POSTGRES_IMAGE, ADDONS_IMAGE])
        part.rename(archive)
    return archive


def _kube_proxy(versions: Versions) -> Path:
    program = build_kubernetes(versions)["kubelet"].with_name("kube-proxy")
    if not program.exists():
        raise NoBuildError(
            f"kube-proxy comes only from conda-forge: put micromamba on PATH, and remove {program.parent}"
        )
    return program


def _build(programs: list[Path]) -> None:
    with tempfile.TemporaryDirectory() as context:
        binaries = Path(context) / "bin"
        binaries.mkdir()
        for program in programs:
            shutil.copy(program, binaries)
        for path in IMAGE_FILES:
            shutil.copy(path, context)
        for stage, tag in (("postgres", POSTGRES_IMAGE), ("addons", ADDONS_IMAGE)):
            run(["docker", "build", "--network", "host", "--target", stage, "--tag", tag, context])
