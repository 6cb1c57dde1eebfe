"""Check that every API server can read the stored objects, whether they are encrypted or not."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from orchestrator.core.hosts.encryption import decryption_keys, replaced_keys
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.stored_data import StoredData
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked
from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.core.text import join_names, printable, truncate_list
from orchestrator.kubernetes.fields import IDENTITY, as_stored_key_name


def check_equal_keys(servers: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Block if the API servers have different encryption keys under the same key name."""
    hosts_by_key: dict[str, dict[frozenset[str], list[str]]] = {}
    for host, facts in servers.items():
        keys = facts.member.trust.key_fingerprints
        for name in {each.key for each in keys}:
            fingerprints = frozenset(each.fingerprint for each in keys if each.key == name)
            hosts_by_key.setdefault(name, {}).setdefault(fingerprints, []).append(host)
    for name, groups in sorted(hosts_by_key.items()):
        if len(groups) > 1:
            hosts = " | ".join(join_names(group) for group in groups.values())
            what = f"the API servers have different keys under the name {printable(name)}: {hosts}"
            remedy = "find the key that wrote the data (`rehearse --api --on HOST`), and copy it to all masters"
            yield block(Check.ENCRYPTION_DIFFERS, "", what, remedy, can_override=True)


def check_encryption_keys(facts: HostFacts, data: StoredData) -> Iterator[Finding]:
    """Block if this host's API server cannot read all objects in the data."""
    stored_with = data.stored_with
    if stored_with is None:
        what = f"whether its API server can decrypt {data.name}, whose keys are unknown"
        yield unchecked(
            Check.ENCRYPTION_KEY, facts.host, what, "make sure that no key was removed from its configuration"
        )
        return
    rules = facts.member.trust.encryption
    is_encrypted = any(key != IDENTITY for keys in stored_with.values() for key in keys)
    if rules is None and (facts.api.encryption or (is_encrypted and not facts.api.client_ca)):
        source = facts.api.encryption or "its settings"
        what = f"whether its API server has the encryption keys of {data.name}: {source} cannot be read"
        reference = "what `snapshot inspect` shows" if data.is_snapshot else "the one that last served that data"
        yield unchecked(Check.ENCRYPTION_KEY, facts.host, what, f"compare it with {reference}")
        return
    missing: dict[str, list[str]] = {}
    for resource, keys in stored_with.items():
        for key in unreadable_keys(facts, resource, keys):
            missing.setdefault(key, []).append(resource)
    # A member's database is searched as a whole, with its former revisions and free pages.
    doubt = "" if data.is_snapshot else "; if all those objects were rewritten since: --override encryption-key"
    if unencrypted := missing.pop(IDENTITY, None):
        what = f"{data.name} has unencrypted {join_names(unencrypted)}, which its API server cannot read"
        remedy = "add `- identity: {}` as the last provider in the encryption configuration of every master"
        yield block(Check.ENCRYPTION_KEY, facts.host, what, remedy + doubt, can_override=True)
    if missing:
        uses = "; ".join(
            truncate_list([f"{key} for {join_names(resources)}" for key, resources in sorted(missing.items())])
        )
        what = f"its API server lacks encryption keys of {data.name}: {printable(uses)}"
        remedy = "add them to the encryption configuration of every master, as additional keys for reading"
        yield block(Check.ENCRYPTION_KEY, facts.host, what, remedy + doubt, can_override=True)
    yield from _check_fingerprints(facts, data)


def unreadable_keys(facts: HostFacts, resource: str, keys: Iterable[str]) -> set[str]:
    """Return those of the keys of a resource's stored objects that the host's API server lacks."""
    configured = decryption_keys(facts.member.trust.encryption or (), resource)
    return set(keys) - configured - set(map(as_stored_key_name, configured))


def _check_fingerprints(facts: HostFacts, data: StoredData) -> Iterator[Finding]:
    """Block if a key that the data uses has been replaced under its name. Data on the laptop gets a trial instead."""
    used = {*keys for keys in (data.stored_with or {}).values()}
    needed = [each for each in data.served_with if as_stored_key_name(each.key) in used]
    current = facts.member.trust.key_fingerprints
    if replaced := replaced_keys(needed, current):
        what = f"its key {printable(join_names(replaced))} has been replaced since it served {data.name}"
        remedy = (
            "in the encryption configuration of every master, list two keys of that name: first the earlier one, "
            "then the current one; if the current one wrote that data: --override encryption-key"
        )
        yield block(Check.ENCRYPTION_KEY, facts.host, what, remedy, can_override=True)
    elif ambiguous := _ambiguous_cbc_keys(facts) & {each.key for each in needed}:
        what = f"which of its keys named {printable(join_names(sorted(ambiguous)))} wrote {data.name}"
        remedy = "list that one first on every master, or the API server cannot read one object in 256"
        yield unchecked(Check.ENCRYPTION_KEY, facts.host, what, remedy)


def _ambiguous_cbc_keys(facts: HostFacts) -> set[str]:
    """Return the names whose keys must be in the right order; see ``KeyFault.GARBLED``."""
    names = set()
    for rule in facts.member.trust.encryption or ():
        for name, fingerprints in rule.keys.items():
            if name.startswith("aescbc ") and len(set(fingerprints)) > 1:
                names.add(name)
    return names


def record_keys(facts_by_host: Mapping[str, HostFacts]) -> dict[str, tuple[KeyFingerprint, ...]]:
    """Return the keys of each host that has any, for a plan."""
    found = {host: facts.member.trust.key_fingerprints for host, facts in facts_by_host.items()}
    return {host: keys for host, keys in found.items() if keys}


def describe_changed_keys(
    planned: Mapping[str, Sequence[KeyFingerprint]], facts_by_host: Mapping[str, HostFacts]
) -> Iterator[str]:
    """Say why the trial of a saved plan no longer holds. The checks of names cover an ordinary rotation."""
    for host, current in record_keys(facts_by_host).items():
        if replaced := replaced_keys(planned.get(host, ()), current):
            yield f"{host}: the encryption key {printable(join_names(replaced))} changed"
