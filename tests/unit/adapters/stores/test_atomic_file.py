"""A file on the laptop appears whole or not at all."""

import errno
import os
import stat

import pytest

from orchestrator.adapters.stores.atomic_file import atomic_file


def fail_directory_sync(monkeypatch, number):
    def fsync(descriptor):
        if stat.S_ISDIR(os.fstat(descriptor).st_mode):
            raise OSError(number, os.strerror(number))

    monkeypatch.setattr(os, "fsync", fsync)


@pytest.mark.parametrize(("mode", "expected"), [(None, 0o600), (0o644, 0o644)])
def test_file_is_replaced_at_the_end(tmp_path, mode, expected):
    path = tmp_path / "file"
    path.write_bytes(b"old")
    with atomic_file(path, mode=mode) as file:
        file.write(b"new")
        assert path.read_bytes() == b"old"
    assert path.read_bytes() == b"new"
    assert stat.S_IMODE(path.stat().st_mode) == expected
    assert list(tmp_path.iterdir()) == [path]


def test_interrupted_write_leaves_nothing(tmp_path):
    with pytest.raises(KeyboardInterrupt), atomic_file(tmp_path / "file"):
        raise KeyboardInterrupt
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("number", [errno.EINVAL, errno.ENOTSUP, errno.EBADF, errno.EACCES])
def test_file_system_that_cannot_sync_a_directory_is_written(tmp_path, monkeypatch, number):
    fail_directory_sync(monkeypatch, number)
    with atomic_file(tmp_path / "file") as file:
        file.write(b"new")
    assert (tmp_path / "file").read_bytes() == b"new"


def test_failing_disk_is_reported(tmp_path, monkeypatch):
    fail_directory_sync(monkeypatch, errno.EIO)
    with pytest.raises(OSError, match="Input/output error"), atomic_file(tmp_path / "file"):
        pass
