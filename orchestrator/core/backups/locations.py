"""Parse the location of a snapshot: a path on this laptop, on a master, on an SFTP server or in an object store."""

import posixpath
import re
from dataclasses import dataclass, replace
from typing import override

from orchestrator.errors import UsageError

OBJECT_STORE_SCHEMES = ("s3", "gs", "az")
CREDENTIALS_HINTS = {
    "sftp": "use an SSH key, or set ORCHESTRATOR_SSH_PASSWORD_FILE to a directory with a file named after the host",
    "s3": "set the credentials in AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION",
    "gs": "set GOOGLE_SERVICE_ACCOUNT to the path of a credentials file",
    "az": "set the credentials in AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY",
}
_LOGIN = re.compile(r"([^@:/\s]+@)?(\[[0-9A-Fa-f:.]+\]|[^@:/\s\[\]-][^@:/\s\[\]]*)(:[0-9]{1,5})?")
_ON_HOST = re.compile(r"(?P<host>[A-Za-z0-9][A-Za-z0-9._-]*):(?P<path>/.*)")


@dataclass(frozen=True, slots=True)
class LocalLocation:
    path: str

    @override
    def __str__(self) -> str:
        return self.path

    def child(self, name: str) -> LocalLocation:
        return LocalLocation(posixpath.join(self.path, name))


@dataclass(frozen=True, slots=True)
class HostLocation:
    """A path on a host of the inventory. A restore copies the snapshot from that host."""

    host: str
    path: str

    @override
    def __str__(self) -> str:
        return f"{self.host}:{self.path}"

    def child(self, name: str) -> HostLocation:
        return HostLocation(self.host, posixpath.join(self.path, name))


@dataclass(frozen=True, slots=True)
class SftpLocation:
    """A path on an SFTP server.

    ``login`` has the form `[USER@]HOST[:PORT]`. A path that starts with `~/` is in the user's home directory.
    """

    login: str
    path: str

    @override
    def __str__(self) -> str:
        return f"sftp://{self.login}/{self.path.removeprefix('/')}"

    def child(self, name: str) -> SftpLocation:
        return SftpLocation(self.login, posixpath.join(self.path, name))


@dataclass(frozen=True, slots=True)
class ObjectStoreLocation:
    """An object, or a prefix of objects, in a bucket or an Azure container. ``key`` does not start with `/`."""

    scheme: str
    bucket: str
    key: str

    @override
    def __str__(self) -> str:
        return f"{self.scheme}://{self.bucket}/{self.key}"

    def child(self, name: str) -> ObjectStoreLocation:
        return ObjectStoreLocation(self.scheme, self.bucket, posixpath.join(self.key, name))


Destination = LocalLocation | SftpLocation | ObjectStoreLocation
"""A location to which a backup can be written."""
Location = Destination | HostLocation
"""A location from which a snapshot can be read."""


@dataclass(frozen=True, slots=True)
class NewestInDirectory:
    """A request for the cluster's newest complete backup in a directory."""

    location: Location


@dataclass(frozen=True, slots=True)
class LatestScheduled:
    """A request for the newest scheduled backup on the masters."""


LATEST = "latest"
"""The value of `--snapshot` that selects the newest scheduled backup on the masters."""
IDENTITY_FILE_VARIABLE = "ORCHESTRATOR_IDENTITY_FILE"
"""The environment variable that names the file with the secret keys for decrypting snapshots."""


def parse_snapshot(text: str) -> Location | NewestInDirectory | LatestScheduled:
    """Parse the value of `--snapshot`: a file, a directory of backups (`…/`), or `latest`. Raises UsageError."""
    if text == LATEST:
        return LatestScheduled()
    return NewestInDirectory(parse_location(text)) if text.endswith("/") else parse_location(text)


def parse_location(text: str) -> Location:
    """Parse a location. Raises UsageError.

    A local file whose name looks like a remote location must be written as `./NAME`.
    """
    scheme, separator, rest = text.partition("://")
    if not separator:
        on_host = _ON_HOST.fullmatch(text)
        return HostLocation(on_host["host"], on_host["path"]) if on_host else LocalLocation(text)
    authority, _, path = rest.partition("/")
    if scheme not in ("sftp", *OBJECT_STORE_SCHEMES):
        raise UsageError(f"unsupported scheme {scheme}:// (expected sftp://, {format_schemes()}, or a path)")
    user, at, _ = authority.rpartition("@")
    if ":" in user or (at and scheme != "sftp"):  # the error does not quote the address, which may hold a secret
        raise UsageError(f"the {scheme}:// address must not contain a password: {CREDENTIALS_HINTS[scheme]}")
    if scheme == "sftp" and not _LOGIN.fullmatch(authority):
        raise UsageError(f"invalid SFTP address {text} (expected sftp://USER@HOST:PORT/DIRECTORY)")
    if not authority:
        raise UsageError(f"{text} has no bucket")
    if scheme == "sftp":
        return SftpLocation(authority, path if path.startswith("~/") else f"/{path}")
    return ObjectStoreLocation(scheme, authority, path.strip("/"))


def parent_of(location: Location) -> Location:
    if isinstance(location, ObjectStoreLocation):
        return replace(location, key=posixpath.dirname(location.key))
    directory = posixpath.dirname(location.path)
    return replace(location, path="~/" if directory == "~" else directory)


def parse_destination(text: str) -> Destination:
    """Parse a destination for backups. Raises UsageError."""
    location = parse_location(text)
    if isinstance(location, HostLocation):
        raise UsageError(f"{text}: a backup cannot be stored on a master; specify a directory, sftp:// or s3://")
    return location


def format_schemes() -> str:
    """Return the URL schemes of the supported object stores, for use in a message."""
    return ", ".join(f"{scheme}://" for scheme in OBJECT_STORE_SCHEMES)
