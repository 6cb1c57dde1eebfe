"""The paths that an archive of host files may contain, and the archive's summary lines."""

import pytest

from orchestrator.core.backups.host_files import FileKind, HostFile, StoredArchive, find_unsafe_paths
from orchestrator.core.report.backups.results import archive_lines

PKI = "/etc/kubernetes/pki"
DIRECTORIES = ("/etc/kubernetes", "/var/lib/kubelet/pki")


def regular_file(path: str) -> HostFile:
    return HostFile(path, FileKind.FILE, 0o600)


def link(path: str, target: str) -> HostFile:
    return HostFile(path, FileKind.LINK, 0o777, target=target)


def test_files_and_links_within_the_directories_are_accepted() -> None:
    files = (
        HostFile(PKI, FileKind.DIRECTORY, 0o755),
        regular_file(f"{PKI}/ca.key"),
        link(f"{PKI}/current", "ca.key"),
        link("/var/lib/kubelet/pki/current.pem", "/var/lib/kubelet/pki/2026.pem"),
        link("/etc/kubernetes/ssl", "../kubernetes/pki"),
    )
    assert list(find_unsafe_paths(files, DIRECTORIES)) == []


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ([regular_file("/etc/shadow")], "/etc/shadow is outside the requested paths"),
        ([regular_file("/etc/kubernetes-old/x")], "/etc/kubernetes-old/x is outside the requested paths"),
        ([regular_file(f"{PKI}/../../shadow")], f"invalid path '{PKI}/../../shadow'"),
        ([regular_file(f"{PKI}/a\nb")], f"invalid path '{PKI}/a\\nb'"),
        ([regular_file(PKI), regular_file(PKI)], "a path occurs twice"),
        ([link(PKI, "/etc/kubernetes"), regular_file(f"{PKI}/x")], f"{PKI}/x is below a file or link"),
        ([link(PKI, "/srv/pki")], f"{PKI} is a link to /srv/pki, which is not part of the archive"),
        ([link(PKI, "../../passwd")], f"{PKI} is a link to ../../passwd, which is not part of the archive"),
    ],
)
def test_unsafe_paths_are_refused(files: list[HostFile], reason: str) -> None:
    assert next(find_unsafe_paths(files, DIRECTORIES)) == reason


def test_lines_name_missing_masters() -> None:
    archived = StoredArchive(
        "/b/x.secrets.tar.age", 2048, {"master-1": 20, "master-3": 22}, {"master-2": "no response"}
    )
    assert archive_lines(archived) == (
        ("secrets", "/b/x.secrets.tar.age (2.0 KiB), 42 files of master-1, master-3"),
        ("secrets missing", "master-2: no response"),
    )
