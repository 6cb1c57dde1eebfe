"""Try the keys of the hosts' own encryption configurations on some data. The keys stay in memory."""

import asyncio
from collections.abc import Iterable, Sequence

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.encryption_keys import read_unlogged_keys
from orchestrator.app.session.key_trial import EncryptedValues
from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.checks.key_trial import check_readable, untried_keys, untried_kms
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.finding import Finding
from orchestrator.errors import UsageError


async def try_master_keys(
    cluster: Cluster, values: EncryptedValues, name: str, hosts: Iterable[HostFacts]
) -> list[Finding]:
    """``name`` is what findings call the data. A rebuilt host gets its archive's keys, which are tried apart."""
    servers = [facts for facts in hosts if facts.api.encryption and not facts.is_rebuilt]
    findings = []
    if values.has_kms:
        findings += [untried_kms(facts.host, name) for facts in servers]
    if values.has_local_keys:
        trials = (_try_keys(cluster, values, name, group) for group in _with_equal_keys(servers))
        for found in await asyncio.gather(*trials):
            findings += found
    return findings


def _with_equal_keys(servers: Iterable[HostFacts]) -> list[list[HostFacts]]:
    groups: list[list[HostFacts]] = []
    for facts in servers:
        rules = facts.member.trust.encryption
        equal = [group for group in groups if group[0].member.trust.encryption == rules]
        if rules is not None and equal:
            equal[0].append(facts)
        else:
            groups.append([facts])
    return groups


async def _try_keys(cluster: Cluster, values: EncryptedValues, name: str, group: Sequence[HostFacts]) -> list[Finding]:
    """Read the keys from the first host that can send them safely."""
    untried = []
    for sender in group:
        try:
            keys = await read_unlogged_keys(cluster, HostLocation(sender.host, sender.api.encryption))
        except UsageError as error:
            untried.append(untried_keys(sender.host, name, error.message))
            continue
        unreadable = values.unreadable_with(keys)
        findings: list[Finding] = []
        for facts in group:
            # A host's summary of a configuration with YAML aliases is incomplete, and names count only up to a colon.
            has_colons = any(":" in key.name for key in keys.keys)
            are_names_checked = facts.member.trust.encryption is not None and not has_colons
            findings += check_readable(facts.host, name, unreadable, are_names_checked=are_names_checked)
        return findings
    return untried
