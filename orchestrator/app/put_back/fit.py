"""Check that the masters can start on their data, and read it, once some of their files are replaced."""

import asyncio
import posixpath
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass, replace
from hashlib import sha256

from orchestrator.adapters.objects.at_rest import NO_KEYS, EncryptionKeys, parse_keys
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.put_back.choice import is_manifest
from orchestrator.app.runs.stored_data import read_all_stored_data
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.download import database_query, downloaded
from orchestrator.app.session.encryption_keys import read_remote_keys
from orchestrator.app.session.key_trial import EncryptedValues
from orchestrator.app.session.sudo_log import WithheldKeysError
from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.checks.key_trial import UnreadableObject, check_stays_readable
from orchestrator.core.checks.returning_files import (
    check_changed_settings,
    check_unread_settings,
    has_usable_keys,
    without_retired_keys,
)
from orchestrator.core.hosts.encryption import EncryptionRule
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked
from orchestrator.core.timeouts import COPY_S
from orchestrator.distros.encryption_file import read_encryption_rules
from orchestrator.errors import OrchestratorError, UnverifiedError
from orchestrator.kubernetes.contents import ContentsReader


@dataclass(frozen=True, slots=True)
class WithheldFile:
    """An encryption configuration that sudo would log. Only its host's summary is known, which has no secret."""

    error: WithheldKeysError
    rules: tuple[EncryptionRule, ...] | None


ReadFile = Callable[[str, str], Awaitable[str | WithheldFile | None]]
"""Takes a host and a path, and returns the text that the file will have, or None if there is none."""


@dataclass(frozen=True, slots=True)
class Fit:
    """``facts_by_host`` has the facts that the hosts will have with the other files."""

    facts_by_host: Mapping[str, HostFacts]
    findings: tuple[Finding, ...]


async def check_replaced_files(
    cluster: Cluster,
    facts_by_host: Mapping[str, HostFacts],
    paths: Mapping[str, Collection[str]],
    read: ReadFile,
    *,
    serving: Collection[str] = (),
) -> Fit:
    """``facts_by_host`` has the current facts, and ``paths`` the files that change on each host.

    ``serving`` are the hosts whose API servers are known to work.
    """
    names = [host.name for host in cluster.inventory.hosts_to_stop]
    manifests = {host: await _read_manifests(cluster, host, paths[host], read) for host in paths}
    with cluster.assuming({host: texts for host, texts in manifests.items() if texts}):
        observation = await cluster.observe(names)
    before = {name: facts_by_host[name] for name in names}
    after = {name: observation.facts_by_host[name] for name in names}
    findings: list[Finding] = []
    trial = _KeyTrial(cluster, before, after, is_api_serving=bool(serving))
    for host, changed in paths.items():
        facts = after[host]
        findings += check_unread_settings(cluster.inventory.host(host), facts, changed)
        if facts.volume.open_member and not before[host].volume.open_member:
            what = f"etcd runs on {facts.volume.open_member}, but the other manifest would start it on other data"
            findings.append(block(Check.DATA_VOLUME, host, what, "use an archive from after the data was moved"))
        if facts.api.encryption in changed:
            content = await read(host, facts.api.encryption)
            if isinstance(content, WithheldFile):
                after[host] = _with_encryption(facts, content.rules)
                findings.append(_untried(host, content.error))
            else:
                after[host] = _with_encryption(facts, read_encryption_rules(content or ""))
                if content:
                    findings += await trial.check(host, content)
        elif facts.api.is_installed and manifests[host]:
            findings += await trial.check(host, None)
    data_by_host = await read_all_stored_data(cluster, after, "the current data")
    for host, data in data_by_host.items():
        if trial.live_keys is None:
            data_by_host[host] = without_retired_keys(data, [before[name] for name in names if name in serving])
        else:
            data_by_host[host] = replace(data, stored_with=trial.live_keys)
    return Fit(after, (*check_changed_settings(before, after, data_by_host), *findings))


async def _read_manifests(cluster: Cluster, host: str, paths: Collection[str], read: ReadFile) -> dict[str, str]:
    texts = {}
    for path in paths:
        if is_manifest(path, cluster.inventory.host(host).paths.manifests):
            text = await read(host, path)
            if text and isinstance(text, str):
                texts[posixpath.basename(path)] = text
    return texts


def _with_encryption(facts: HostFacts, rules: tuple[EncryptionRule, ...] | None) -> HostFacts:
    trust = replace(facts.member.trust, encryption=rules)
    return replace(facts, member=replace(facts.member, trust=trust))


@dataclass
class _KeyTrial:
    """Tries a host's future encryption keys on the live data. That takes a download, so it is avoided if possible.

    After a download, ``live_keys`` has each resource's keys, without those of former revisions.
    """

    cluster: Cluster
    before: Mapping[str, HostFacts]
    after: Mapping[str, HostFacts]
    is_api_serving: bool
    live_keys: Mapping[str, tuple[str, ...]] | None = None
    _values: EncryptedValues | None = None

    async def check(self, host: str, text: str | None) -> list[Finding]:
        """``text`` is the host's new encryption configuration, or None if only its manifests change."""
        readers = [facts for facts in self.before.values() if has_usable_keys(facts)]
        future = sha256(text.encode()).hexdigest() if text else _keys_hash(self.after[host])
        is_in_use = any(_keys_hash(facts) == future for facts in readers)
        if is_in_use or not (readers or self.is_api_serving):
            return []
        try:
            values = await self._read_values(host)
            keys = parse_keys(text.encode(), f"the file for {host}") if text else await self._keys_of(self.after[host])
            unreadable = values.unreadable_with(keys)
            # Without any file, only a running API server still has the keys, and it may read everything.
            unreadable_now: tuple[UnreadableObject, ...] = ()
            if unreadable and readers:
                reader = self.before[host] if self.before[host] in readers else readers[0]
                try:
                    unreadable_now = values.unreadable_with(await self._keys_of(reader))
                except WithheldKeysError as error:  # the future keys are known to fail, so that still blocks
                    what = f"whether its current encryption keys decrypt more: {error.message}"
                    untried = unchecked(Check.ENCRYPTION_KEY, host, what, "")
                    return [untried, *check_stays_readable(host, (), unreadable)]
        except OrchestratorError as error:
            return [_untried(host, error)]
        return list(check_stays_readable(host, unreadable_now, unreadable))

    async def _keys_of(self, facts: HostFacts) -> EncryptionKeys:
        if not facts.api.encryption:
            return NO_KEYS
        return await read_remote_keys(self.cluster, HostLocation(facts.host, facts.api.encryption))

    async def _read_values(self, host: str) -> EncryptedValues:
        if self._values:
            return self._values
        with_data = [facts for facts in self.after.values() if facts.volume.members_on_disk]
        source = max(with_data, key=lambda facts: (facts.member.has_quorum, facts.volume.data_written_s), default=None)
        if source is None or source.member.config is None:
            raise UnverifiedError("no master has data")
        etcd = source.member.config
        script = database_query(etcd.member_path)
        if source.member.has_quorum:  # its file would change during the download
            inputs = {"member": etcd.member_path, **client_values(etcd)}
            script = Script(file="observe/snapshot.sh", values=inputs, timeout_s=COPY_S)
        self.cluster.reporter.note(f"trying the encryption keys on the data of {source.host}")
        values = EncryptedValues(self.after[host].api.etcd_prefix)
        contents = ContentsReader()
        async with downloaded(self.cluster, source.host, script) as path:
            await asyncio.to_thread(open_snapshot, path, values, contents, allow_unhashed=True)
        self.live_keys = contents.result().encryption_by_resource or None
        self._values = values
        return values


def _untried(host: str, error: OrchestratorError) -> Finding:
    what = f"whether its future encryption keys decrypt the current data: {error.message}"
    return unchecked(Check.ENCRYPTION_KEY, host, what, "keep a copy of the current keys")


def _keys_hash(facts: HostFacts) -> str | None:
    """Return None if the API server has no encryption configuration."""
    if not facts.api.encryption:
        return None
    return facts.member.trust.files.get(facts.api.encryption, "unread")
