"""Evaluate a trial of encryption keys on stored objects. Comparing names is not enough, because names get reused."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from enum import Enum, auto

from orchestrator.core.checks import blockers
from orchestrator.core.hosts.stored_data import SNAPSHOT_NAME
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


def check_readable(host: str, name: str, unreadable: Collection[UnreadableObject]) -> Iterator[Finding]:
    """Block if a host's own keys fail on the data called ``name``. ``check_encryption_keys`` reports missing names."""
    if replaced := _with_fault(unreadable, KeyFault.REPLACED):
        what = f"its key {_name_keys(replaced)} was replaced, and cannot decrypt {name}: {_count(replaced)}"
        remedy = (
            "in the encryption configuration of every master, list two keys of that name: "
            f"first the one that wrote {name}, then the current one"
        )
        yield block(Check.ENCRYPTION_KEY, host, what, remedy, can_override=True)
    elif garbled := _with_fault(unreadable, KeyFault.GARBLED):
        what = f"it has several keys named {_name_keys(garbled)}, and the wrong one garbles {name}: {_count(garbled)}"
        remedy = f"in the encryption configuration of every master, list the key that wrote {name} first"
        yield block(Check.ENCRYPTION_KEY, host, what, remedy, can_override=True)


def check_chosen_keys(unreadable: Collection[UnreadableObject]) -> Iterator[Finding]:
    """Block if the keys of `--encryption-config` fail on the snapshot."""
    if unreadable:
        what = f"--encryption-config lacks the snapshot's key {_name_keys(unreadable)}, for {_count(unreadable)}"
        yield block(Check.ENCRYPTION_KEY, "", what, "pass the configuration from the time of the snapshot")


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


def key_blockers(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    return tuple(finding for finding in blockers(tuple(findings)) if finding.name == Check.ENCRYPTION_KEY)


def untried_kms(host: str, name: str = SNAPSHOT_NAME) -> Finding:
    what = f"whether the KMS provider decrypts {name}: only the provider has the key"
    return unchecked(Check.ENCRYPTION_KEY, host, what, "make sure that its plugin runs on this machine")


def untried_keys(host: str, name: str, reason: str) -> Finding:
    what = f"whether its keys decrypt {name}: {printable(reason)}"
    return unchecked(Check.ENCRYPTION_KEY, host, what, "make sure that no key was replaced under its name")


def _with_fault(objects: Iterable[UnreadableObject], fault: KeyFault) -> list[UnreadableObject]:
    return [each for each in objects if each.fault is fault]


def _name_keys(objects: Iterable[UnreadableObject]) -> str:
    return printable(join_names(sorted({each.key for each in objects})))


def _count(objects: Collection[UnreadableObject]) -> str:
    example = min(each.path for each in objects).decode(errors="replace")
    return f"{pluralize(len(objects), 'object')}, such as {printable(example)}"
