"""A folder for a snapshot on its way belongs to its user alone."""

from __future__ import annotations

from pathlib import Path

import pytest

from orchestrator.adapters.stores.spool import passing_spool
from orchestrator.errors import UsageError


def test_a_new_folder_is_private(tmp_path: Path) -> None:
    with passing_spool(tmp_path / "orchestrator") as spool:
        assert spool.path.stat().st_mode & 0o777 == 0o700
    assert list((tmp_path / "orchestrator").iterdir()) == []


@pytest.mark.parametrize("how", ["writable by others", "a link"])
def test_a_folder_that_others_can_change_is_refused(tmp_path: Path, how: str) -> None:
    theirs = tmp_path / "theirs"
    theirs.mkdir()
    if how == "a link":
        (tmp_path / "link").symlink_to(theirs)
    else:
        theirs.chmod(0o777)
    place = tmp_path / "link" if how == "a link" else theirs
    with pytest.raises(UsageError, match="can be changed by other users"), passing_spool(place):
        pass
    assert list(theirs.iterdir()) == []
