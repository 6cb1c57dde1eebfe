"""The volume query prints only names, dates and checksums of a master's certificates, keys and encryption."""

import hashlib
import json
import re
from datetime import timedelta
from pathlib import Path

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from harness.certificates import CertificateAuthority
from orchestrator.adapters.tokens import PublicKeys
from orchestrator.core.hosts.parse_member import parse_trust
from orchestrator.core.hosts.trust import Trust
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost, volume_values

TWO_MONTHS = timedelta(days=60)
SECRET = "bm90aGluZyBidXQgYSBzZWNyZXQga2V5ISE="
ENCRYPTION = f"""kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers:
      - aescbc:
          keys:
            - name: key2
              secret: {SECRET}
            - name: "key1"
              secret: {SECRET}
            - {{name: flow, secret: {SECRET}}}
      - identity: {{}}
"""


def make_certificate(directory: Path, name: str, valid: timedelta) -> Path:
    """Create a certificate for etcd0.kublr.local that expires after ``valid``."""
    CertificateAuthority.new("ca").issue(directory / name, ["etcd0.kublr.local", "10.20.0.11"], valid)
    return directory / f"{name}.crt"


def query_trust(host: FakeHost, peer: Path, client: Path, encryption: Path | str, *shared: Path) -> tuple[Trust, str]:
    """Run the volume query with these files. Return the parsed trust and the raw output."""
    url = "https://127.0.0.1:1"
    values = volume_values(host.root / "data", Path("/absent"), url, url)
    values |= {"peer_cert": peer, "client_cert": client, "encryption": encryption, "shared": shared}
    result = host.look("observe/volume.sh", **values)
    assert result.returncode == 0, result.stderr
    return parse_trust(host.facts("observe/volume.sh", **values)), result.stdout


def test_valid_and_expiring_certificates_are_distinguished(host: FakeHost) -> None:
    peer, client = (
        make_certificate(host.root, "peer", TWO_MONTHS),
        make_certificate(host.root, "client", timedelta(days=3)),
    )
    trust, _ = query_trust(host, peer, client, "")
    assert [(certificate.path, certificate.state) for certificate in trust.certificates] == [
        (str(peer), ""),
        (str(client), "soon"),
    ]
    assert trust.certificates[0].names == {"etcd0.kublr.local", "10.20.0.11"}
    assert trust.certificates[0].ends.endswith("GMT")
    assert trust.encryption_keys is None


def test_shared_certificate_is_reported_once(host: FakeHost) -> None:
    peer = make_certificate(host.root, "peer", TWO_MONTHS)
    trust, _ = query_trust(host, peer, peer, "")
    assert len(trust.certificates) == 1


def test_expired_certificate_is_reported(host: FakeHost) -> None:
    peer = make_certificate(host.root, "peer", timedelta(minutes=-30))
    trust, _ = query_trust(host, peer, peer, "")
    assert [certificate.state for certificate in trust.certificates] == ["expired"]


@WITHOUT_APPLETS
def test_certificate_is_early_if_the_hosts_clock_is_before_its_start(host: FakeHost) -> None:
    peer = make_certificate(host.root, "peer", TWO_MONTHS)
    host.program("date", "echo 1000000000")
    (certificate,) = query_trust(host, peer, peer, "")[0].certificates
    assert certificate.state == "early"
    assert certificate.is_valid_at(peer.stat().st_mtime)


@pytest.mark.parametrize(
    ("parts", "state"),
    [(["ca"], "early"), (["leaf", "ca"], "early"), (["ca", "ca"], "")],
    ids=["ca", "chain", "bundle"],
)
@WITHOUT_APPLETS
def test_first_ca_of_a_bundle_may_be_early(host: FakeHost, parts: list[str], state: str) -> None:
    authority = CertificateAuthority.new("ca")
    authority.issue(host.root / "leaf", ["etcd0"], TWO_MONTHS)
    pems = {"ca": authority.certificate.public_bytes(Encoding.PEM), "leaf": (host.root / "leaf.crt").read_bytes()}
    file = host.root / "file"
    file.write_bytes(b"".join(pems[part] for part in parts))
    host.program("date", "echo 1000000000")
    assert [certificate.state for certificate in query_trust(host, file, file, "")[0].certificates] == [state]


def test_only_public_keys_leave_the_host(host: FakeHost) -> None:
    pairs = [CertificateAuthority.new("ca").new_pair(name) for name in "abc"]
    (host.root / "private").write_bytes(pairs[0].key + pairs[1].key)
    (host.root / "certificate").write_bytes(pairs[2].certificate)

    result = host.look("observe/public_keys.sh", files=(host.root / "private", host.root / "certificate"))

    expected = [x509.load_pem_x509_certificate(pair.certificate).public_key() for pair in pairs]
    assert PublicKeys(result.stdout.encode()).keys == expected
    assert "PRIVATE" not in result.stdout + result.stderr
    host.program("openssl", "cat >/dev/null; exit 1")
    assert host.look("observe/public_keys.sh", files=(host.root / "private",)).returncode != 0


def test_old_public_key_counts_once_it_is_appended(host: FakeHost) -> None:
    keys = [CertificateAuthority.new(name).key.public_key() for name in ("new", "old")]
    file = host.root / "sa.pub"
    file.write_bytes(b"".join(key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo) for key in keys))
    assert PublicKeys(host.look_bytes("observe/public_keys.sh", files=(file,))).keys == keys


@pytest.mark.parametrize(
    ("wal", "is_unstarted"),
    [
        (b"x" * 500, True),
        (b"x" * 90_000, False),
        (b"", False),
        (bytes(32768) + b"x", False),
        (b"x" + bytes(9000) + b"x", False),
    ],
    ids=["restored", "has served", "all zeros", "destroyed beginning", "hole"],
)
def test_damaged_wal_of_an_earlier_restore_has_served(host: FakeHost, wal: bytes, is_unstarted: bool) -> None:
    member = host.root / "data/member"
    files = {
        "wal/0000000000000000-0000000000000000.wal": wal.ljust(200_000, b"\0"),
        "snap/0000000000000001-0000000000000003.snap": b"x",
        "snap/db": b"x",
    }
    for name, content in files.items():
        (member / name).parent.mkdir(parents=True, exist_ok=True)
        (member / name).write_bytes(content)
    url = "https://127.0.0.1:1"
    facts = host.facts("observe/volume.sh", **volume_values(member.parent, member, url, url))
    assert ("unstarted_restore" in facts) is is_unstarted


def test_invalid_certificate_is_reported_as_unread(host: FakeHost) -> None:
    (host.root / "empty").touch()
    trust, _ = query_trust(host, Path("/absent"), host.root / "empty", "")
    assert [(certificate.path, certificate.state) for certificate in trust.certificates] == [
        (f"{host.root}/empty", "unread")
    ]


def test_shared_files_are_reported_by_checksum(host: FakeHost) -> None:
    key = host.root / "sa key.pub"
    key.write_text("public\n")
    trust, text = query_trust(host, key, key, "", key, host.root / "absent")
    assert trust.files == {str(key): hashlib.sha256(b"public\n").hexdigest()}
    assert "public" not in text.replace("sa key.pub", "")


@pytest.mark.parametrize(
    "written",
    [
        *(ENCRYPTION.replace("\n", ending) for ending in ("\n", "\r\n", " # was, name: old\n")),
        *(json.dumps(yaml.safe_load(ENCRYPTION), indent=indent) for indent in (None, "\t")),
    ],
    ids=["plain", "from Windows", "comments", "JSON", "indented JSON"],
)
def test_only_names_of_encryption_keys_are_printed(host: FakeHost, written: str) -> None:
    config = host.root / "encryption.yaml"
    config.write_text(written, newline="")
    trust, text = query_trust(host, config, config, config)
    assert SECRET not in text
    assert not re.search(r'secret"?:', text), "no line of the file is repeated"
    assert trust.encryption_keys == ("aescbc key2", "aescbc key1", "aescbc flow", "identity")
