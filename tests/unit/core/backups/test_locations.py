"""Parsing, formatting and validation of backup locations."""

import pytest

from orchestrator.core.backups.locations import (
    HostLocation,
    LocalLocation,
    Location,
    ObjectStoreLocation,
    SftpLocation,
    parse_destination,
    parse_location,
)
from orchestrator.errors import UsageError


@pytest.mark.parametrize(
    ("text", "location", "formatted"),
    [
        ("backup.db", LocalLocation("backup.db"), "backup.db"),
        ("./master-1:/backup.db", LocalLocation("./master-1:/backup.db"), "./master-1:/backup.db"),
        ("C:backup.db", LocalLocation("C:backup.db"), "C:backup.db"),
        ("master-1:/var/backup.db", HostLocation("master-1", "/var/backup.db"), "master-1:/var/backup.db"),
        ("sftp://ops@nas:2222/kept/x.db", SftpLocation("ops@nas:2222", "/kept/x.db"), "sftp://ops@nas:2222/kept/x.db"),
        ("sftp://nas/~/x.db", SftpLocation("nas", "~/x.db"), "sftp://nas/~/x.db"),
        ("sftp://ops@[fd00::1]:22/x", SftpLocation("ops@[fd00::1]:22", "/x"), "sftp://ops@[fd00::1]:22/x"),
        ("s3://bucket/prod/1/", ObjectStoreLocation("s3", "bucket", "prod/1"), "s3://bucket/prod/1"),
        ("gs://bucket", ObjectStoreLocation("gs", "bucket", ""), "gs://bucket/"),
        ("az://container/x.db", ObjectStoreLocation("az", "container", "x.db"), "az://container/x.db"),
    ],
)
def test_location_round_trips(text: str, location: Location, formatted: str) -> None:
    assert parse_location(text) == location
    assert str(location) == formatted
    assert parse_location(formatted) == location


def test_child_appends_a_file_name() -> None:
    assert str(SftpLocation("nas", "/kept").child("x.db")) == "sftp://nas/kept/x.db"
    assert str(SftpLocation("nas", "~/kept").child("x.db")) == "sftp://nas/~/kept/x.db"
    assert str(ObjectStoreLocation("s3", "bucket", "").child("x.db")) == "s3://bucket/x.db"
    assert str(ObjectStoreLocation("s3", "bucket", "prod").child("x.db")) == "s3://bucket/prod/x.db"


@pytest.mark.parametrize("text", ["sftp://ops:hush@nas/x", "s3://key:hush@bucket/x", "s3://hush@bucket/x"])
def test_password_is_refused_and_not_echoed(text: str) -> None:
    with pytest.raises(UsageError, match="must not contain a password") as caught:
        parse_location(text)
    assert "hush" not in f"{caught.value.message} {caught.value.next_step}"


@pytest.mark.parametrize(
    "text", ["ftp://nas/x", "sftp:///x", "sftp://-oProxyCommand=x/x", "sftp://nas:port/x", "s3:///x"]
)
def test_invalid_location_is_refused(text: str) -> None:
    with pytest.raises(UsageError):
        parse_location(text)


def test_master_is_refused_as_destination() -> None:
    with pytest.raises(UsageError, match="cannot be stored on a master"):
        parse_destination("master-1:/var/backups")
