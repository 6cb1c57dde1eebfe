"""Backups encrypted to age and SSH keys. No error message may reveal the content of a key file."""

import errno
import subprocess
from pathlib import Path

import pytest

from orchestrator.adapters.stores import age
from orchestrator.adapters.stores.codec import compress_and_encrypt, decrypt, make_codec_options, unpack
from orchestrator.adapters.stores.file_type import is_readable_in_place
from orchestrator.errors import RefusedError, UsageError
from tests.support.age_keys import CORPUS, make_age_key


@pytest.fixture
def key(tmp_path: Path) -> tuple[Path, str]:
    return make_age_key(tmp_path / "key.txt")


def make_encrypted_backup(directory: Path, *recipients: str) -> Path:
    part = directory / "backup.db.zst.age"
    part.write_bytes(CORPUS.read_bytes())
    assert compress_and_encrypt(part, make_codec_options("zstd", recipients)).ending == ".zst.age"
    return part


def test_each_recipient_can_decrypt(key: tuple[Path, str], tmp_path: Path) -> None:
    ssh_key = tmp_path / "id_ed25519"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", ssh_key], check=True)
    recipients = tmp_path / "recipients.txt"
    recipients.write_text(f"# the team\n\n{(tmp_path / 'id_ed25519.pub').read_text()}")
    file = make_encrypted_backup(tmp_path, key[1], str(recipients))
    assert not is_readable_in_place(str(file))
    for identity in (key[0], ssh_key):
        decrypt(file, tmp_path / "decrypted", identity, "x")
        unpack(tmp_path / "decrypted", tmp_path / "unpacked", "x")
        assert (tmp_path / "unpacked").read_bytes() == CORPUS.read_bytes()


def test_wrong_key_and_damaged_file_give_different_errors(key: tuple[Path, str], tmp_path: Path) -> None:
    file, (other, _) = make_encrypted_backup(tmp_path, key[1]), make_age_key(tmp_path / "other.txt")
    with pytest.raises(UsageError, match=f"^x cannot be decrypted with {other}: no matching keys found"):
        decrypt(file, tmp_path / "part", other, "x")
    whole = file.read_bytes()
    for length in (25, 100, whole.index(b"---") + 10, -20):
        file.write_bytes(whole[:length])
        with pytest.raises(RefusedError, match=r"^x is damaged, and cannot be decrypted"):
            decrypt(file, tmp_path / "part", key[0], "x")


def test_every_key_in_an_argument_or_a_file_counts(key: tuple[Path, str], tmp_path: Path, monkeypatch) -> None:
    keys = (key[1], make_age_key(tmp_path / "other.txt")[1])
    text = "\n".join(("# the team", *keys))
    monkeypatch.chdir(tmp_path)
    Path("ssh-keys.txt").write_text(text)
    for argument in (text, "\n".join(keys), "ssh-keys.txt"):
        assert age.read_public_keys([argument]) == keys
    Path(keys[0]).write_text(keys[1])
    assert age.read_public_keys([keys[0]]) == keys[:1], "a file must not replace the key that it is named after"


def test_secret_key_is_refused_as_recipient_and_not_printed(key: tuple[Path, str], tmp_path: Path) -> None:
    secret = key[0].read_text().splitlines()[1]
    pasted = (secret, secret[:-1], key[0].read_text(), f"# {secret}", f"{key[1]}\n{secret}")
    for recipient in (*pasted, str(key[0]), "age1wrong", str(tmp_path / "none"), str(CORPUS)):
        with pytest.raises(UsageError) as raised:
            age.read_recipients([recipient])
        assert secret[20:30] not in str(raised.value)
    with pytest.raises(UsageError, match="has a secret key: use its public key"):
        age.read_recipients([secret])


@pytest.mark.parametrize("content", ["", "# nothing\n", "AGE-SECRET-KEY-1WRONG", "-----BEGIN OPENSSH PRIVATE KEY-----"])
def test_file_without_usable_secret_key_is_refused(content: str, key: tuple[Path, str], tmp_path: Path) -> None:
    file, wrong = make_encrypted_backup(tmp_path, key[1]), tmp_path / "wrong.txt"
    wrong.write_text(content)
    with pytest.raises(UsageError, match=f"^{wrong} ") as raised:
        decrypt(file, tmp_path / "part", wrong, "x")
    assert "1WRONG" not in str(raised.value)


def test_full_disk_is_detected_on_last_write(key: tuple[Path, str], tmp_path: Path) -> None:
    """The age library itself does not report this error."""
    small = tmp_path / "small"
    small.write_bytes(b"less than a buffer")
    with pytest.raises(OSError, match="No space left") as raised:
        age.encrypt(small, Path("/dev/full"), age.read_recipients([key[1]]))
    assert raised.value.errno == errno.ENOSPC


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_key_files_written_on_windows_are_read(encoding: str, key: tuple[Path, str], tmp_path: Path) -> None:
    ssh_key, recipients = tmp_path / "id_ed25519", tmp_path / "recipients.txt"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "Zoë", "-f", ssh_key], check=True)
    recipients.write_text(f"{key[1]}\n{(tmp_path / 'id_ed25519.pub').read_text()}")
    for path in (ssh_key, key[0], recipients):
        path.write_text(path.read_text(), encoding=encoding, newline="\r\n")
    file = make_encrypted_backup(tmp_path, str(recipients))
    for identity in (key[0], ssh_key):
        assert age.decrypt_bytes(file.read_bytes(), identity, "x")


def test_unsupported_identities_are_skipped_and_reported(key: tuple[Path, str], tmp_path: Path) -> None:
    file, (other, _) = make_encrypted_backup(tmp_path, key[1]), make_age_key(tmp_path / "other.txt")
    for path in (key[0], other):
        path.write_bytes(b"AGE-PLUGIN-YUBIKEY-1HIDDEN\n# Zo\xeb\nAGE-SECRET-KEY-PQ-1HIDDEN\n" + path.read_bytes())
    assert age.decrypt_bytes(file.read_bytes(), key[0], "x")
    with pytest.raises(UsageError, match="no matching keys found; skipped line 1, line 3: plugin") as raised:
        age.decrypt_bytes(file.read_bytes(), other, "x")
    assert "HIDDEN" not in str(raised.value)


def test_unsupported_recipient_is_refused(key: tuple[Path, str], tmp_path: Path) -> None:
    (tmp_path / "team").write_text(f"{key[1]}\nage1yubikey1abc\n")
    with pytest.raises(UsageError, match="line 2, has an invalid recipient"):
        age.read_recipients([str(tmp_path / "team")])
