"""A checksum file on a master counts as absent only if it does not exist."""

import subprocess
from pathlib import Path

import pytest

from orchestrator.adapters.stores.master import MasterSnapshot
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.script_header import shell_assignments
from orchestrator.errors import OrchestratorError
from tests.support import builders


class LocalMaster:
    """A stand-in for a connection, which runs scripts on this machine."""

    name = "master-1"

    async def query(self, command):
        script = f"export LC_ALL=C\n{shell_assignments(command.values)}{command.script}"
        result = subprocess.run(["sh", "-c", script], capture_output=True, check=False)
        return Output(result.returncode, result.stdout, result.stderr)


async def test_unreadable_checksum_file_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "readable.db.sha256").write_text("abc")
    (tmp_path / "unreadable.db.sha256").mkdir()

    async def checksums(name: str) -> bytes | None:
        return await MasterSnapshot(LocalMaster(), str(tmp_path / name), builders.scripts()).checksums()

    assert await checksums("readable.db") == b"abc"
    assert await checksums("absent.db") is None
    with pytest.raises(OrchestratorError, match=r"master-1: cannot read .*unreadable\.db\.sha256"):
        await checksums("unreadable.db")
