"""Comparison of an archive with the files that its masters report."""

from dataclasses import replace
from hashlib import sha256

import pytest

from orchestrator.core.backups.host_changes import (
    FileState,
    compare_with_host,
    find_directory_conflict,
    find_foreign_file,
    parse_host_paths,
    paths_to_write,
)
from orchestrator.core.backups.host_files import ArchiveMetadata, FileKind, HostFile

CA, KEY = "/etc/kubernetes/pki/ca.crt", "/etc/kubernetes/pki/ca.key"
SHA256 = sha256(b"key").hexdigest()
FILE = HostFile(KEY, FileKind.FILE, 0o600, 998, 998, "etcd", "etcd", "etc_t", content=b"key")
LINE = f"regular file\t600 etcd 101 etcd 102 1700000000\tetc_t\t{SHA256}\t{KEY}"


def state(line: str, file: HostFile = FILE) -> FileState:
    return compare_with_host([file], parse_host_paths(line))[file.path]


@pytest.mark.parametrize(
    ("old", "new"),
    [("", ""), ("etc_t", "?"), ("etc_t", "")],
)
def test_equal_file_matches_regardless_of_numeric_owner(old: str, new: str) -> None:
    assert state(LINE.replace(old, new) if old else LINE) is FileState.SAME


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("600", "644"),
        ("etcd 101", "root 0"),
        ("etcd 102", "root 0"),
        ("etc_t", "var_t"),
        (SHA256, "ab"),
        ("regular", "x"),
    ],
)
def test_any_difference_counts(old: str, new: str) -> None:
    assert state(LINE.replace(old, new)) is FileState.DIFFERENT


def test_owner_without_a_name_is_compared_by_number() -> None:
    nameless = replace(FILE, user="", group="")
    assert state(LINE.replace("etcd 101 etcd 102", "UNKNOWN 998 UNKNOWN 998"), nameless) is FileState.SAME


@pytest.mark.parametrize("line", ["", "nonsense", LINE.replace("etcd 101", "etcd"), LINE.partition("\t")[2]])
def test_unparsable_line_counts_as_missing(line: str) -> None:
    assert state(line) is FileState.MISSING


def test_directory_only_has_to_exist() -> None:
    directory = HostFile("/etc/kubernetes", FileKind.DIRECTORY, 0o755)
    line = "directory\t700 etcd 1 etcd 1 0\t?\t\t/etc/kubernetes"
    assert state(line, directory) is FileState.SAME
    assert find_directory_conflict([directory], parse_host_paths(line)) == ""
    assert (
        find_directory_conflict([directory], parse_host_paths(line.replace("directory", "symbolic link")))
        == "/etc/kubernetes"
    )


def test_host_of_another_cluster_shares_no_file() -> None:
    metadata = ArchiveMetadata(cluster="prod-1", taken_at_utc="", folders={}, shared_files={CA: "aa", KEY: SHA256})
    other = LINE.replace(SHA256, "bb")
    assert find_foreign_file(metadata, parse_host_paths("")) == ""
    assert find_foreign_file(metadata, parse_host_paths(LINE)) == ""
    assert find_foreign_file(metadata, parse_host_paths(other)) == KEY
    assert find_foreign_file(metadata, parse_host_paths(other), broken=[KEY]) == ""
    renewed = f"{other}\n{LINE.replace(SHA256, 'aa').replace(KEY, CA)}"
    assert find_foreign_file(metadata, parse_host_paths(renewed)) == "", "only the key was replaced since then"


def test_only_missing_and_different_paths_are_written() -> None:
    states = {"master-1": {CA: FileState.SAME, KEY: FileState.DIFFERENT, "/etc/a": FileState.SAME}}
    assert paths_to_write(states["master-1"]) == (KEY,)
