"""Parse and compare versions: those of etcd, of Kubernetes, and of this program."""

import re
from collections.abc import Iterator

Minor = tuple[int, int]
"""The major and minor number of a version, such as `(3, 5)`."""
_VERSION = re.compile(r"v?(?P<major>\d{1,9})\.(?P<minor>\d{1,9})(?:\.(?P<patch>\d{1,9}))?")


def split_version(text: str) -> tuple[int, int, int] | None:
    """Parse a leading version, such as `v3.5.1` or `3.6.0-rc.0`, into three numbers. Return None if there is none."""
    match = _VERSION.match(text)
    return _numbers(match) if match else None


def minor_version(text: str) -> Minor | None:
    """Return the major and minor number of a leading version, or None if there is none."""
    version = split_version(text)
    return version and version[:2]


def find_versions(text: str) -> Iterator[tuple[int, int, int]]:
    """Yield each version with a `v` in a text, such as `Kubernetes v1.31.0+k3s1` or an image's name.

    The `v` and the second dot tell a version from a registry's address, or from an API version.
    """
    for match in _VERSION.finditer(text):
        begins_word = not text[match.start() - 1 : match.start()].isalnum()
        if begins_word and match[0].startswith("v") and text.startswith(".", match.end("minor")):
            yield _numbers(match)


def _numbers(match: re.Match[str]) -> tuple[int, int, int]:
    return int(match["major"]), int(match["minor"]), int(match["patch"] or 0)


def printed_version(text: str) -> str:
    """Return the numbers in a version such as `Kubernetes v1.34.3-eks-1`; empty if the text has none."""
    version = next(find_versions(text), None)
    return format_version(version) if version else ""


def kubernetes_minor(text: str) -> int:
    """Return 30 for a text with `v1.30.2`, or 0 if it has no version of Kubernetes."""
    return next((minor for major, minor, _ in find_versions(text) if major == 1), 0)


def is_newer(version: str, other: str) -> bool:
    """Return whether ``version``, such as `0.10.0`, is later than ``other``. A text that is no version is oldest."""
    return (split_version(version) or ()) > (split_version(other) or ())


def format_version(version: tuple[int, ...]) -> str:
    return ".".join(map(str, version))


def image_version(image: str) -> str:
    """Return the version in an image's tag, such as `3.6.4` for `etcd:3.6.4-0`; empty if the tag is not a version."""
    name = image.partition("@")[0].rpartition("/")[2]
    version = split_version(name.partition(":")[2])
    return format_version(version) if version else ""


def newest_version(*recorded: str | None) -> Minor | None:
    """Return the newest of the versions that are recorded in a database, or None if there are none.

    A database records the cluster version and, from etcd 3.6 on, its storage version.
    """
    return max((version for text in recorded if text and (version := minor_version(text))), default=None)


def startup_refusal(server: Minor, written: Minor | None, downgrade_to: Minor | None) -> str:
    """Return the reason why etcd would exit at startup with a restored database, or "" if it would start.

    ``server`` is etcd's version, and ``written`` is the newest version recorded in the database. ``downgrade_to`` is
    the target of a downgrade that was in progress when the snapshot was taken.

    etcd 3.6 and later compare the database's versions with their own (server/storage/schema/schema.go, Validate;
    etcdserver/version/downgrade.go, MustDetectDowngrade). etcd 3.5 checks only the downgrade target
    (server/etcdserver/api/membership/downgrade.go, mustDetectDowngrade).
    """
    if server >= (3, 6) and written and written > server:
        return f"etcd {format_version(server)} does not start with data of {format_version(written)}"
    if server == (3, 5) and downgrade_to and downgrade_to != server:
        return (
            f"etcd 3.5 does not start with data of a cluster that is being downgraded to {format_version(downgrade_to)}"
        )
    return ""


def can_restore_for(tool: Minor, server: Minor) -> bool:
    """Return whether an etcd of version ``server`` can use data that was restored by a tool of version ``tool``.

    etcd 3.6 and later read the member list from the database, but etcdctl 3.4 leaves the old cluster's members there
    (etcd 3.4, clientv3/snapshot/v3_snapshot.go).
    """
    return tool >= (3, 5) or server < (3, 6)
