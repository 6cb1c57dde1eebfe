"""Evaluate a trial of encryption keys on stored objects. Comparing names is not enough, because names get reused."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from enum import Enum, auto

from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked
from orchestrator.core.text import join_names, pluralize, printable


class KeyFault(Enum):
    """Why an API server cannot read an encrypted object.

    MISSING: it has no key of the object's name. REPLACED: it has only other keys of that name. GARBLED: it has the key,
    but first tries another aescbc key of that name. CBC has no authentication, so the API server accepts the result of
    the wrong key for one object in 256, and then cannot decode it.
    """

    MISSING = auto()
    REPLACED = auto()
    GARBLED = auto()


@dataclass(frozen=True, slots=True)
class UnreadableObject:
    """``path`` is the object's key in etcd, and ``key`` names its encryption key, such as `aescbc key1`."""

    path: bytes
    key: str
    fault: KeyFault


def check_snapshot_readable(host: str, unreadable: Collection[UnreadableObject]) -> Iterator[Finding]:
    """Block if a host's own keys fail on the snapshot. ``check_encryption_keys`` reports the missing names."""
    if replaced := _with_fault(unreadable, KeyFault.REPLACED):
        what = f"its key {_name_keys(replaced)} is not the snapshot's, and does not decrypt {_count(replaced)}"
        remedy = (
            "list both keys under that name in the encryption configuration of every master: first the snapshot's, "
            "which its secrets archive has, and then the current one, which a rollback needs"
        )
        yield block(Check.ENCRYPTION_KEY, host, what, remedy, can_override=True)
    elif garbled := _with_fault(unreadable, KeyFault.GARBLED):
        what = f"it has several keys named {_name_keys(garbled)}, and an earlier one garbles {_count(garbled)}"
        remedy = "list the snapshot's key first in the encryption configuration of every master"
        yield block(Check.ENCRYPTION_KEY, host, what, remedy, can_override=True)


def check_archived_keys(host: str, path: str, unreadable: Collection[UnreadableObject]) -> Iterator[Finding]:
    """Block if the encryption configuration that a host gets at ``path`` fails on the snapshot."""
    if unreadable:
        what = f"the archive's {path} lacks the snapshot's key {_name_keys(unreadable)}, for {_count(unreadable)}"
        remedy = "restore a backup whose archive has the keys that were in use when it was taken"
        yield block(Check.ENCRYPTION_KEY, host, what, remedy, can_override=True)


def check_stays_readable(
    host: str, before: Iterable[UnreadableObject], after: Iterable[UnreadableObject]
) -> Iterator[Finding]:
    """Block if a change of keys loses objects. What is unreadable already must not prevent a repair."""
    unreadable_already = {each.path for each in before}
    if lost := [each for each in after if each.path not in unreadable_already]:
        what = f"without its current key {_name_keys(lost)}, it could no longer read {_count(lost)}"
        remedy = "keep the current keys, and add the others to the encryption configuration of every master"
        yield block(Check.ENCRYPTION_KEY, host, what, remedy, can_override=True)


def untried_kms(host: str) -> Finding:
    what = "whether the KMS provider decrypts the snapshot's objects: only the provider has the key"
    return unchecked(Check.ENCRYPTION_KEY, host, what, "make sure that its plugin runs on this machine")


def _with_fault(objects: Iterable[UnreadableObject], fault: KeyFault) -> list[UnreadableObject]:
    return [each for each in objects if each.fault is fault]


def _name_keys(objects: Iterable[UnreadableObject]) -> str:
    return printable(join_names(sorted({each.key for each in objects})))


def _count(objects: Collection[UnreadableObject]) -> str:
    example = min(each.path for each in objects).decode(errors="replace")
    return f"{pluralize(len(objects), 'object')}, such as {printable(example)}"
