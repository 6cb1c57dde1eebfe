"""known_hosts files are read in the encodings and line endings that editors produce."""

from __future__ import annotations

from pathlib import Path

import pytest

from orchestrator.adapters.ssh.known_hosts import _read_known_hosts

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIgRyK1IoXcMnbsGYJzVbDqD8kCo9cTcBV+dTSPLMWPh"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "latin-1"])
@pytest.mark.parametrize("ending", ["\n", "\r\n", " J\u00f6rg\n", "\t# caf\u00e9 \x85 x\r\n"])
@pytest.mark.parametrize(("marker", "kind"), [("", 0), ("@cert-authority ", 1), ("@revoked\t", 2)])
def test_entry_is_read(tmp_path: Path, encoding: str, ending: str, marker: str, kind: int) -> None:
    file = tmp_path / "known_hosts"
    file.write_bytes(f"{marker}Master-1 {KEY}{ending}".encode(encoding))
    entries = _read_known_hosts((file,)).match("MASTER-1", "", None)
    assert [bool(keys) for keys in entries[:3]] == [index == kind for index in range(3)]
