"""Parse and compare the versions that etcd's members, tools and images report."""

from __future__ import annotations

import re

Minor = tuple[int, int]
"""The major and minor number of a version, such as `(3, 5)`."""


def split_version(text: str) -> tuple[int, int, int] | None:
    """Parse a leading version, such as `v3.5.1` or `3.6.0-rc.0`, into three numbers. Return None if there is none."""
    match = re.match(r"v?(\d{1,9})\.(\d{1,9})(?:\.(\d{1,9}))?", text)
    return (int(match[1]), int(match[2]), int(match[3] or 0)) if match else None


def minor_version(text: str) -> Minor | None:
    """Return the major and minor number of a leading version, or None if there is none."""
    version = split_version(text)
    return version and version[:2]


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
