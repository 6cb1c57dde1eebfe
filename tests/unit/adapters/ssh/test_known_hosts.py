"""known_hosts files are read in the encodings and line endings that editors produce."""

import hashlib
import hmac
from base64 import b64encode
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


def hashed(name: str) -> str:
    salt = hashlib.sha256(name.encode()).digest()[:20]
    return f"|1|{b64encode(salt).decode()}|{b64encode(hmac.digest(salt, name.encode(), 'sha1')).decode()}"


@pytest.mark.parametrize("marker", ["", "@cert-authority ", "@revoked "])
@pytest.mark.parametrize("name", ["m1", "[m1]:2222", "10.0.0.1", "[10.0.0.1]:2222", "[m1]:23", "m2"])
def test_hashed_line_means_the_same_as_a_plain_one(tmp_path: Path, marker: str, name: str) -> None:
    (tmp_path / "plain").write_text(f"{marker}{name} {KEY}\n")
    (tmp_path / "hashed").write_text(f"{hashed(name)} damaged\n|1|x|y {KEY}\n{marker}{hashed(name)} {KEY}\n")
    for lookup in (("m1", "", 2222), ("M1", "10.0.0.1", 2222), ("m1", "10.0.0.1", None), ("m3", "", None)):
        expected = _read_known_hosts((tmp_path / "plain",)).match(*lookup)
        assert _read_known_hosts((tmp_path / "hashed",)).match(*lookup) == expected


def test_hashed_name_never_becomes_a_pattern(tmp_path: Path) -> None:
    (tmp_path / "hashed").write_text(f"{hashed('m*')} {KEY}\n")
    entries = _read_known_hosts((tmp_path / "hashed",))
    assert entries.match("m*", "", None)[0]
    assert not entries.match("m1", "", None)[0]
