"""A `.sha256` file beside a snapshot is verified, whichever tool and system wrote it."""

import hashlib
from pathlib import Path

import pytest

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.sources.fetch import verify_local_checksum
from orchestrator.errors import RefusedError

SUM, OTHER = hashlib.sha256(b"data").hexdigest(), "0" * 64


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize(
    "text",
    [
        SUM,
        f" {SUM.upper()} \r\n",
        f"{SUM}  -\n",
        f"{SUM} *renamed.db\r\n",
        f"# of Tuesday\r\n{OTHER}  b.db\r\n{SUM}  /var/backups/a b.db\r\n",
        f"SHA256 (a b.db) = {SUM}\n",
        f"SHA2-256(a b.db)= {SUM}\n",
    ],
)
def test_every_checksum_format_is_verified(text: str, encoding: str, tmp_path: Path) -> None:
    path = tmp_path / "a b.db"
    Path(f"{path}.sha256").write_bytes(text.encode(encoding))
    path.write_bytes(b"data")
    verify_local_checksum(path, QuietReporter())
    path.write_bytes(b"date")
    with pytest.raises(RefusedError, match=f"does not match its checksum file: .* has {SUM}"):
        verify_local_checksum(path, QuietReporter())


@pytest.mark.parametrize("text", ["", "nonsense", f"{OTHER}  b.db\n{OTHER}  c.db\n"])
def test_checksum_file_without_matching_entry_is_a_warning(
    text: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "a.db.sha256").write_text(text)
    verify_local_checksum(tmp_path / "a.db", QuietReporter())
    assert "warning: not checked" in capsys.readouterr().err


async def test_loading_a_snapshot_verifies_its_checksum(tmp_path: Path) -> None:
    (tmp_path / "a.db").write_bytes(b"data")
    (tmp_path / "a.db.sha256").write_text(OTHER)
    with pytest.raises(RefusedError, match="checksum file"):
        await load_snapshot(SnapshotRequest.parse(str(tmp_path / "a.db"), None), Session.for_files(None, quiet=True))
