"""Backups that are encrypted for the keys of age and SSH. No message repeats what a key's file contains."""

from __future__ import annotations

import errno
import subprocess
from pathlib import Path

import pytest

from orchestrator.adapters import age
from orchestrator.adapters.stores.first_bytes import is_plain
from orchestrator.adapters.stores.packed import decrypt, pack, packing_of, unpack
from orchestrator.errors import UsageError
from tests.support.age_keys import CORPUS, make_age_key


@pytest.fixture
def key(tmp_path: Path) -> tuple[Path, str]:
    return make_age_key(tmp_path / "key.txt")


def encrypted(folder: Path, *recipients: str) -> Path:
    part = folder / "backup.db.zst.age"
    part.write_bytes(CORPUS.read_bytes())
    assert pack(part, packing_of("zstd", recipients)).ending == ".zst.age"
    return part


def test_each_recipient_reads_it(key: tuple[Path, str], tmp_path: Path) -> None:
    ssh = tmp_path / "id_ed25519"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", ssh], check=True)
    recipients = tmp_path / "recipients.txt"
    recipients.write_text(f"# the team\n\n{(tmp_path / 'id_ed25519.pub').read_text()}")
    file = encrypted(tmp_path, key[1], str(recipients))
    assert not is_plain(str(file))
    for identity in (key[0], ssh):
        decrypt(file, tmp_path / "decrypted", identity, "x")
        unpack(tmp_path / "decrypted", tmp_path / "unpacked", "x")
        assert (tmp_path / "unpacked").read_bytes() == CORPUS.read_bytes()


def test_a_wrong_key_and_a_damaged_file_are_told_apart(key: tuple[Path, str], tmp_path: Path) -> None:
    file, (other, _) = encrypted(tmp_path, key[1]), make_age_key(tmp_path / "other.txt")
    with pytest.raises(UsageError, match=f"^x cannot be decrypted with {other}: no matching keys found"):
        decrypt(file, tmp_path / "part", other, "x")
    file.write_bytes(file.read_bytes()[:-20])
    with pytest.raises(UsageError, match=r"^x is damaged, and cannot be decrypted"):
        decrypt(file, tmp_path / "part", key[0], "x")


def test_a_secret_key_is_refused_as_a_recipient_and_never_repeated(key: tuple[Path, str], tmp_path: Path) -> None:
    secret = key[0].read_text().splitlines()[1]
    for given in (secret, str(key[0]), secret[:-1], "age1wrong", str(tmp_path / "none"), str(CORPUS)):
        with pytest.raises(UsageError) as refused:
            age.read_recipients([given])
        assert secret[20:30] not in str(refused.value)
    with pytest.raises(UsageError, match="has a secret key: use its public key"):
        age.read_recipients([secret])


@pytest.mark.parametrize("content", ["", "# nothing\n", "AGE-SECRET-KEY-1WRONG", "-----BEGIN OPENSSH PRIVATE KEY-----"])
def test_a_file_without_a_usable_secret_key_is_refused(content: str, key: tuple[Path, str], tmp_path: Path) -> None:
    file, wrong = encrypted(tmp_path, key[1]), tmp_path / "wrong.txt"
    wrong.write_text(content)
    with pytest.raises(UsageError, match=f"^{wrong} ") as refused:
        decrypt(file, tmp_path / "part", wrong, "x")
    assert "1WRONG" not in str(refused.value)


def test_a_full_disk_is_noticed_at_the_last_byte(key: tuple[Path, str], tmp_path: Path) -> None:
    """The library alone does not tell it."""
    small = tmp_path / "small"
    small.write_bytes(b"less than a buffer")
    with pytest.raises(OSError, match="No space left") as full:
        age.encrypt(small, Path("/dev/full"), age.read_recipients([key[1]]))
    assert full.value.errno == errno.ENOSPC


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_key_files_of_windows_are_read(encoding: str, key: tuple[Path, str], tmp_path: Path) -> None:
    ssh, recipients = tmp_path / "id_ed25519", tmp_path / "recipients.txt"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "Zoë", "-f", ssh], check=True)
    recipients.write_text(f"{key[1]}\n{(tmp_path / 'id_ed25519.pub').read_text()}")
    for path in (ssh, key[0], recipients):
        path.write_text(path.read_text(), encoding=encoding, newline="\r\n")
    file = encrypted(tmp_path, str(recipients))
    for identity in (key[0], ssh):
        assert age.decrypt_bytes(file.read_bytes(), identity, "x")


def test_unsupported_identities_are_skipped_and_named(key: tuple[Path, str], tmp_path: Path) -> None:
    file, (other, _) = encrypted(tmp_path, key[1]), make_age_key(tmp_path / "other.txt")
    for path in (key[0], other):
        path.write_bytes(b"AGE-PLUGIN-YUBIKEY-1HIDDEN\n# Zo\xeb\nAGE-SECRET-KEY-PQ-1HIDDEN\n" + path.read_bytes())
    assert age.decrypt_bytes(file.read_bytes(), key[0], "x")
    with pytest.raises(UsageError, match="no matching keys found; skipped line 1, line 3: plugin") as refused:
        age.decrypt_bytes(file.read_bytes(), other, "x")
    assert "HIDDEN" not in str(refused.value)


def test_an_unsupported_recipient_is_never_skipped(key: tuple[Path, str], tmp_path: Path) -> None:
    (tmp_path / "team").write_text(f"{key[1]}\nage1yubikey1abc\n")
    with pytest.raises(UsageError, match="line 2, has an invalid recipient"):
        age.read_recipients([str(tmp_path / "team")])
