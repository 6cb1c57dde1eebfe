"""Helpers that create static pod manifests and move them with the host scripts."""

from pathlib import Path

from tests.integration.templates.host import RUN, FakeHost, ScriptResult

FILES = ("kube-apiserver.yaml", "etcd.yaml")


def create_manifests(host: FakeHost) -> tuple[Path, Path]:
    manifests = host.root / "manifests"
    manifests.mkdir()
    for file in (*FILES, "kube-vip.yaml"):
        (manifests / file).write_text(f"{file}\n")
    return manifests, host.root / f"manifests.kr-{RUN}"


def move(host: FakeHost, verb: str, *files: str) -> ScriptResult:
    return host.act(
        {"out": "stop/pods.sh", "back": "start/admit.sh"}[verb],
        manifests=host.root / "manifests",
        aside=host.root / f"manifests.kr-{RUN}",
        files=files,
    )


def names(directory: Path) -> set[str]:
    return {path.name for path in directory.iterdir()} if directory.exists() else set()
