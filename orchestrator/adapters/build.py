"""Identify the build, because two builds can have the same version number."""

import hashlib
from functools import cache
from pathlib import Path

import orchestrator
from orchestrator.adapters.templates import read_templates


@cache
def build_id() -> str:
    """Return a digest of the source code, the Kubernetes schema table and the templates.

    The digest is the same for a checkout and for the wheel and the pex file that are built from it.
    """
    package = Path(orchestrator.__file__).parent
    paths = (*package.rglob("*.py"), *package.rglob("kubernetes_schema.json"))
    digest = hashlib.sha256()

    def add(name: str, content: bytes) -> None:
        digest.update(f"{name}\0{len(content)}\0".encode() + content)

    for path in sorted(paths):
        add(path.relative_to(package).as_posix(), path.read_bytes())
    for name, text in read_templates().items():
        add(name, text.encode())
    return digest.hexdigest()[:10]


def release_label() -> str:
    return f"{orchestrator.__version__} (build {build_id()})"
