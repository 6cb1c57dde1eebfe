"""Manifests on a host, and the scripts that move them."""

from __future__ import annotations

from pathlib import Path

from tests.integration.templates.host import RUN, Ended, FakeHost

FILES = ("kube-apiserver.yaml", "etcd.yaml")


def folders(host: FakeHost) -> tuple[Path, Path]:
    manifests = host.root / "manifests"
    manifests.mkdir()
    for file in (*FILES, "kube-vip.yaml"):
        (manifests / file).write_text(f"{file}\n")
    return manifests, host.root / f"manifests.kr-{RUN}"


def move(host: FakeHost, verb: str, *files: str) -> Ended:
    return host.act(
        {"out": "stop/pods.sh", "back": "start/admit.sh"}[verb],
        manifests=host.root / "manifests",
        aside=host.root / f"manifests.kr-{RUN}",
        files=files,
    )


def names(folder: Path) -> set[str]:
    return {path.name for path in folder.iterdir()} if folder.exists() else set()
