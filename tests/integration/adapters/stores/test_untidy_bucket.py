"""Choosing a backup in a bucket that has years of files, some in Glacier, and keys that are not paths."""

import random
import ssl
from datetime import UTC, datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from harness.s3 import serving_this_process
from orchestrator.adapters.stores.object_client import StoreTimeouts
from orchestrator.adapters.stores.objects import ObjectStoreFiles
from orchestrator.adapters.stores.wal_archive import list_wal_copy
from orchestrator.app.sources.catalog import list_backups_at, newest_backup_at
from orchestrator.core.backups.catalog import (
    FileFingerprint,
    ScheduledBackupMetadata,
    format_metadata,
    make_backup_name,
    newest_good_backup,
)
from orchestrator.core.backups.locations import ObjectStoreLocation
from orchestrator.core.backups.retention import backups_to_remove
from orchestrator.core.replay.bases import BaseChoice
from orchestrator.core.replay.point import AtTime
from orchestrator.core.text import format_utc
from orchestrator.errors import LoginError, OrchestratorError, RefusedError, UsageError

PROD = ObjectStoreLocation("s3", "b", "prod")
FIRST_S = 1_700_000_000


@pytest.fixture
def s3():
    with serving_this_process() as server:
        yield server


def add_backup(s3, hour, **changes):
    at_utc = format_utc(FIRST_S + 3600 * hour)
    name = make_backup_name("prod-1", at_utc)
    metadata = ScheduledBackupMetadata(
        **{"host": "master-1", "kube_system_uid": "uid", **changes},
        cluster="prod-1",
        taken_at_utc=at_utc,
        member="a",
        etcd_version="3.6.0",
        cluster_id="1",
        shared_files={},
        encryption_keys=(),
        snapshot=FileFingerprint(size_bytes=4, sha256="0"),
    )
    s3.objects[f"prod/{name}.db"] = b"data"
    s3.objects[f"prod/{name}.json"] = format_metadata(metadata).encode()
    return name


async def chosen(cluster="prod-1", pick=newest_good_backup):
    return (await newest_backup_at(PROD, cluster, pick=pick))[1].name


@pytest.mark.parametrize("endings", [(".db",), (".db", ".json")])
async def test_backup_in_glacier_affects_no_other(s3, endings):
    names = [add_backup(s3, hour) for hour in range(4)]
    s3.offline = {f"prod/{names[2]}{ending}" for ending in endings}
    assert await chosen() == names[3]
    backups = await list_backups_at(PROD, None)
    assert backups_to_remove(backups, max_count=2, max_age_days=None, now_s=2 * FIRST_S) == (names[0],)

    s3.offline = {f"prod/{names[3]}{ending}" for ending in endings}
    with pytest.raises(RefusedError, match=f"{names[3]}.* is newer than {names[2]}.db, but .*Glacier"):
        await chosen()


async def test_credentials_that_read_nothing_are_blamed(s3):
    add_backup(s3, 0)
    s3.policy = lambda action, _: "AccessDenied" if action == "get" else ""
    with pytest.raises(LoginError, match="AWS_ACCESS_KEY_ID"):
        await chosen()


@pytest.mark.parametrize(
    ("cluster", "keys"),
    [
        ("", ["prod//stray"]),
        ("", ["prod/old//stray"]),
        ("prod-1", ["prod//stray", "prod/old//stray"]),
        ("prod-1", ["prod/wal//stray"]),
    ],
)
async def test_key_with_two_slashes_is_passed_over(s3, cluster, keys):
    name = add_backup(s3, 0)
    s3.objects |= dict.fromkeys(keys, b"x")
    s3.objects |= {f"prod/wal/series/{number:05}": b"x" for number in range(5000)}
    assert await chosen(cluster) == name
    assert len(s3.requests) < 8


async def test_pieces_of_closed_segments_are_not_listed(s3):
    segments = [f"{number:016x}-{1000 * number:016x}" for number in range(300)]
    series, restored = (f"00000{number}-20300131t140000z-{0:016}" for number in (2, 1))
    closed = [f"{series}/{segment}.wal.gz" for segment in segments[:-1] if segment != segments[7]]
    pieces = [f"pieces/{series}/{segment}/{number}" for segment in segments for number in range(3)]
    only_pieces = f"pieces/{restored}/{segments[0]}/0"
    s3.objects = {f"prod/wal/{name}": b"x" for name in (*closed, *pieces, only_pieces)}
    listed = [file.name for file in await list_wal_copy(ObjectStoreFiles(PROD))]
    assert listed == [only_pieces, *closed, *pieces[21:24], *pieces[-6:]]
    assert len(s3.requests) == 10


async def test_year_of_backups_takes_few_requests(s3):
    names = [add_backup(s3, hour) for hour in range(3000)]
    assert await chosen() == names[-1]
    assert len(s3.requests) < 110
    s3.requests.clear()
    moment = datetime.fromtimestamp(FIRST_S + 3600 * 1234.5, UTC)
    assert await chosen(pick=BaseChoice(AtTime(moment)).pick) == names[1234]
    assert len(s3.requests) < 250


async def test_sample_shows_that_the_cluster_was_replaced(s3):
    for hour in range(80):
        add_backup(s3, hour, kube_system_uid="old" if hour < 2 else "new")
    with pytest.raises(UsageError, match="two clusters named prod-1"):
        await chosen()


@pytest.mark.parametrize(
    ("hours", "namesake"),
    [(range(1, 150, 2), {}), ([101], {"host": "control-plane-1"})],
    ids=["took turns until last week", "wrote once"],
)
async def test_sample_shows_a_namesake(s3, hours, namesake):
    for hour in range(200):
        add_backup(s3, hour, **({"kube_system_uid": "its", **namesake} if hour in hours else {}))
    with pytest.raises(UsageError, match="two clusters named prod-1"):
        await chosen()


@pytest.mark.parametrize("seed", range(4))
async def test_sample_leads_to_the_same_choice_as_all_backups(s3, seed):
    choice = random.Random(seed)
    healthy = choice.randrange(1, 60)
    for hour in range(100):
        is_cut_off = hour >= healthy and choice.random() < 0.7
        name = add_backup(s3, hour, host="master-2" if is_cut_off else "master-1", has_quorum=not is_cut_off)
        if hour >= healthy and not is_cut_off and choice.random() < 0.9:
            s3.objects[f"prod/{name}.db"] = b"cut"
    expected = newest_good_backup(await list_backups_at(PROD, None), "prod-1", "", None, 2 * FIRST_S)
    assert await chosen() == expected.name


def self_signed_certificate():
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string("CN=private")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, datetime(2020, 1, 1), datetime(2100, 1, 1))
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName("localhost")]), critical=False)
    pem = serialization.Encoding.PEM
    secret = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return builder.sign(key, hashes.SHA256()).public_bytes(pem) + secret


async def test_private_ca_works_as_the_error_says(s3, tmp_path, monkeypatch):
    (tmp_path / "ca.pem").write_bytes(self_signed_certificate())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "ca.pem")
    s3.tls = context
    monkeypatch.setenv("AWS_ENDPOINT_URL", f"https://localhost:{s3.server_port}")
    monkeypatch.setenv("NO_PROXY", "localhost")
    with pytest.raises(OrchestratorError, match="unknown CA: set SSL_CERT_FILE"):
        await ObjectStoreFiles(PROD, StoreTimeouts(pause_s=0.001)).list_files()
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    assert await ObjectStoreFiles(PROD).list_files() == []
