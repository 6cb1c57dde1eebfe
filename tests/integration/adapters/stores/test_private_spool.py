"""Only its owner can access the directory that holds a snapshot in transit."""

from pathlib import Path

import pytest

from orchestrator.adapters.stores.spool import temporary_spool
from orchestrator.errors import UsageError


def test_new_directory_is_private(tmp_path: Path) -> None:
    with temporary_spool(tmp_path / "orchestrator") as spool:
        assert spool.path.stat().st_mode & 0o777 == 0o700
    assert list((tmp_path / "orchestrator").iterdir()) == []


@pytest.mark.parametrize("how", ["writable by others", "a link"])
def test_directory_that_others_can_change_is_refused(tmp_path: Path, how: str) -> None:
    untrusted = tmp_path / "theirs"
    untrusted.mkdir()
    if how == "a link":
        (tmp_path / "link").symlink_to(untrusted)
    else:
        untrusted.chmod(0o777)
    location = tmp_path / "link" if how == "a link" else untrusted
    with pytest.raises(UsageError, match="can be changed by other users"), temporary_spool(location):
        pass
    assert list(untrusted.iterdir()) == []
