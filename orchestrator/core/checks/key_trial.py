"""Evaluate a trial of encryption keys on stored objects. Comparing names is not enough, because names get reused."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from enum import Enum, auto

from orchestrator.core.checks import blockers
from orchestrator.core.hosts.stored_data import SNAPSHOT_NAME
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked, warn
from orchestrator.core.text import join_names, pluralize, printable
from orchestrator.kubernetes.registry import BUILT_IN_RESOURCES

_IF_KEY_IS_LOST = (
    "if that key is lost, add --override encryption-key, and delete those objects with `etcdctl del` when the run "
    "waits for the API servers, which cannot get ready with an unreadable Secret"
)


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
    """An object that some keys do not decrypt.

    Attributes:
        path: The object's key in etcd.
        key: The name of its encryption key, such as `aescbc key1`.
        is_stray: Whether the key of that name decrypts other objects. This one was then probably unreadable already.
    """

    path: bytes
    resource: str
    key: str
    fault: KeyFault
    is_stray: bool = False

    @property
    def is_leftover(self) -> bool:
        """An API server lists only built-in resources when it starts, so it gets ready in spite of other strays."""
        return self.is_stray and self.resource not in BUILT_IN_RESOURCES


def check_readable(
    host: str, name: str, unreadable: Collection[UnreadableObject], *, are_names_checked: bool = True
) -> Iterator[Finding]:
    """Block if a host's own keys fail on the data called ``name``.

    ``check_encryption_keys`` reports the missing names, if it understands the configuration.
    """
    yield from _warn_of_leftovers(host, name, unreadable)
    unreadable = _without_leftovers(unreadable)
    missing = _with_fault(unreadable, KeyFault.MISSING)
    if missing and not are_names_checked:
        what = f"its API server lacks the key {_name_keys(missing)} of {name}, for {_count(missing)}"
        remedy = "add it to the encryption configuration of every master, as an additional key for reading"
        yield block(Check.ENCRYPTION_KEY, host, what, remedy, can_override=True)
    if replaced := _with_fault(unreadable, KeyFault.REPLACED):
        what = f"its key {_name_keys(replaced)} was replaced, and cannot decrypt {name}: {_count(replaced)}"
        remedy = (
            "in the encryption configuration of every master, list two keys of that name: "
            f"first the one that wrote {name}, then the current one"
        )
        if all(each.is_stray for each in replaced):
            remedy += f"; {_IF_KEY_IS_LOST}"
        yield block(Check.ENCRYPTION_KEY, host, what, remedy, can_override=True)
    elif garbled := _with_fault(unreadable, KeyFault.GARBLED):
        what = f"it has several keys named {_name_keys(garbled)}, and the wrong one garbles {name}: {_count(garbled)}"
        remedy = f"in the encryption configuration of every master, list the key that wrote {name} first"
        yield block(Check.ENCRYPTION_KEY, host, what, remedy, can_override=True)


def check_chosen_keys(unreadable: Collection[UnreadableObject]) -> Iterator[Finding]:
    """Block if the keys of `--encryption-config` fail on the snapshot."""
    yield from _warn_of_leftovers("", SNAPSHOT_NAME, unreadable)
    if unreadable := _without_leftovers(unreadable):
        what = f"the given configuration lacks the snapshot's key {_name_keys(unreadable)}, for {_count(unreadable)}"
        yield block(Check.ENCRYPTION_KEY, "", what, "pass the configuration from the time of the snapshot")


def check_archived_keys(host: str, path: str, unreadable: Collection[UnreadableObject]) -> Iterator[Finding]:
    """Block if the encryption configuration that a host gets at ``path`` fails on the snapshot."""
    yield from _warn_of_leftovers(host, SNAPSHOT_NAME, unreadable)
    if unreadable := _without_leftovers(unreadable):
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


def _warn_of_leftovers(host: str, name: str, objects: Iterable[UnreadableObject]) -> Iterator[Finding]:
    if leftovers := [each for each in objects if each.is_leftover]:
        what = f"the key {_name_keys(leftovers)} decrypts {name}, except for {_count(leftovers)}"
        remedy = "those stay unreadable, unless you also list the other key of that name on every master"
        yield warn(Check.ENCRYPTION_KEY, host, what, remedy)


def _without_leftovers(objects: Iterable[UnreadableObject]) -> list[UnreadableObject]:
    return [each for each in objects if not each.is_leftover]


def _with_fault(objects: Iterable[UnreadableObject], fault: KeyFault) -> list[UnreadableObject]:
    return [each for each in objects if each.fault is fault]


def _name_keys(objects: Iterable[UnreadableObject]) -> str:
    return printable(join_names(sorted({each.key for each in objects})))


def _count(objects: Collection[UnreadableObject]) -> str:
    example = min(each.path for each in objects).decode(errors="replace")
    return f"{pluralize(len(objects), 'object')}, such as {printable(example)}"
