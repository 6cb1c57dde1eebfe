"""What an archive of a host's files may contain, and what is said of it."""

from __future__ import annotations

import pytest

from orchestrator.core.backups.host_files import FileKind, HostFile, StoredArchive, find_unsafe_paths
from orchestrator.core.report.backups import archive_lines

PKI = "/etc/kubernetes/pki"
FOLDERS = ("/etc/kubernetes", "/var/lib/kubelet/pki")


def a_file(path: str) -> HostFile:
    return HostFile(path, FileKind.FILE, 0o600)


def link(path: str, target: str) -> HostFile:
    return HostFile(path, FileKind.LINK, 0o777, target=target)


def test_files_and_links_within_the_folders_are_kept() -> None:
    files = (
        HostFile(PKI, FileKind.DIRECTORY, 0o755),
        a_file(f"{PKI}/ca.key"),
        link(f"{PKI}/current", "ca.key"),
        link("/var/lib/kubelet/pki/current.pem", "/var/lib/kubelet/pki/2026.pem"),
        link("/etc/kubernetes/ssl", "../kubernetes/pki"),
    )
    assert list(find_unsafe_paths(files, FOLDERS)) == []


@pytest.mark.parametrize(
    ("files", "why"),
    [
        ([a_file("/etc/shadow")], "/etc/shadow is outside of what was asked for"),
        ([a_file("/etc/kubernetes-old/x")], "/etc/kubernetes-old/x is outside of what was asked for"),
        ([a_file(f"{PKI}/../../shadow")], f"invalid path '{PKI}/../../shadow'"),
        ([a_file(f"{PKI}/a\nb")], f"invalid path '{PKI}/a\\nb'"),
        ([a_file(PKI), a_file(PKI)], "a path occurs twice"),
        ([link(PKI, "/etc/kubernetes"), a_file(f"{PKI}/x")], f"{PKI}/x is below a file or link"),
        ([link(PKI, "/srv/pki")], f"{PKI} is a link to /srv/pki, which is not part of the archive"),
        ([link(PKI, "../../passwd")], f"{PKI} is a link to ../../passwd, which is not part of the archive"),
    ],
)
def test_what_leads_out_is_refused(files: list[HostFile], why: str) -> None:
    assert next(find_unsafe_paths(files, FOLDERS)) == why


def test_lines_name_missing_masters() -> None:
    archived = StoredArchive("/b/x.secrets.tar.age", 2048, {"master-1": 20, "master-3": 22}, {"master-2": "no answer"})
    assert archive_lines(archived) == (
        ("secrets", "/b/x.secrets.tar.age (2.0 KiB), 42 files of master-1, master-3"),
        ("no secrets of", "master-2: no answer"),
    )
