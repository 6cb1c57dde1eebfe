"""A path that cannot be examined does not count as missing."""

import os
from pathlib import Path

import pytest

from orchestrator.adapters.config.fleet_file import load_fleet
from orchestrator.adapters.file_status import exists, is_directory, is_file
from orchestrator.adapters.stores.directory import BackupDirectory
from orchestrator.adapters.stores.file_type import require_snapshot_file
from orchestrator.errors import UsageError


@pytest.fixture
def unexaminable(tmp_path):
    """A link to an overlong name stands in for a closed directory, which would not stop root."""
    link = tmp_path / "newest.db"
    link.symlink_to("x" * 300)
    return link


@pytest.mark.parametrize(
    ("ours", "pathlibs"), [(exists, Path.exists), (is_file, Path.is_file), (is_directory, Path.is_dir)]
)
def test_only_an_error_differs_from_pathlib(tmp_path, unexaminable, ours, pathlibs):
    (tmp_path / "file").touch()
    (tmp_path / "loop").symlink_to("loop")
    (tmp_path / "dangling").symlink_to("missing")
    os.mkfifo(tmp_path / "pipe")
    for name in (".", "file", "pipe", "missing", "file/below", "loop", "dangling", "a\0b"):
        assert ours(tmp_path / name) is pathlibs(tmp_path / name), name
    with pytest.raises(OSError, match="too long"):
        ours(unexaminable)


@pytest.mark.parametrize("read", [require_snapshot_file, load_fleet])
def test_error_gives_the_cause(unexaminable, read):
    with pytest.raises(UsageError, match="too long"):
        read(unexaminable)


async def test_listing_does_not_leave_out_the_file(unexaminable):
    with pytest.raises(UsageError, match="too long"):
        await BackupDirectory(unexaminable.parent).list_files()
