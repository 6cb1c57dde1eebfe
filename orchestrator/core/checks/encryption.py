"""Check that every API server can read the stored objects, whether they are encrypted or not."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from orchestrator.core.hosts.encryption import IDENTITY, decryption_keys, key_fingerprints, replaced_keys
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.stored_data import StoredData
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked
from orchestrator.core.text import join_names, printable, truncate_list


def check_equal_keys(servers: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Block if the API servers have different encryption keys under the same key name."""
    hosts_by_key: dict[str, dict[frozenset[str], list[str]]] = {}
    for host, facts in servers.items():
        keys = key_fingerprints(facts.member.trust.encryption)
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
        for key in set(keys) - decryption_keys(rules or (), resource):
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


def _check_fingerprints(facts: HostFacts, data: StoredData) -> Iterator[Finding]:
    """Block if a key that the data uses has been replaced under its name. Data on the laptop gets a trial instead."""
    used = {key for keys in (data.stored_with or {}).values() for key in keys}
    needed = [each for each in data.served_with if each.key in used]
    if replaced := replaced_keys(needed, key_fingerprints(facts.member.trust.encryption)):
        what = f"its key {printable(join_names(replaced))} is not the one that last served {data.name}"
        remedy = "list both keys under that name in the encryption configuration of every master, the earlier one first"
        yield block(Check.ENCRYPTION_KEY, facts.host, what, remedy, can_override=True)
