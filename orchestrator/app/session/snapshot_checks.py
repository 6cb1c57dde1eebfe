"""The checks that need a snapshot's objects, and not only its facts. `plan`, `check` and `rehearse` share them."""

import asyncio
import re
from base64 import b64decode
from collections.abc import Mapping, Sequence

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.snapshot_scan import SnapshotScan
from orchestrator.core.checks.snapshot import check_has_objects
from orchestrator.core.checks.trust import api_server_files, rejected_tokens
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.stored_data import SNAPSHOT_NAME
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, unchecked
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import OutlineStore
lazy from orchestrator.adapters.tokens import PublicKeys
lazy from orchestrator.app.session.encryption_keys import collect_master_keys
lazy from orchestrator.app.session.key_trial import EncryptedValues
lazy from orchestrator.app.session.master_keys import try_master_keys

_ACCOUNT_CREDENTIAL_TYPE = "kubernetes.io/service-account-token"
_JWT = re.compile(rb"eyJ[\w-]+\.[\w-]+\.[\w-]+")
_MAX_TOKENS = 1000
"""Before Kubernetes 1.24, every ServiceAccount had such a Secret."""


async def check_objects(
    cluster: Cluster, scan: SnapshotScan, facts_by_host: Mapping[str, HostFacts], name: str = SNAPSHOT_NAME
) -> list[Finding]:
    """Check that the API servers would find objects, decrypt them and accept their tokens. ``name`` is the data's."""
    hosts = [facts_by_host[host.name] for host in cluster.inventory.hosts_to_stop if host.name in facts_by_host]
    findings: list[Finding] = []
    if any(map(_serves_kubernetes, hosts)):
        findings += check_has_objects(scan.contents)
    if scan.contents.encryption:  # otherwise the keys stay on the masters, and the ciphers are not loaded
        cluster.reporter.note(f"trying the encryption keys on {name}")
        values = EncryptedValues.of(scan.parsed.keys, scan.contents.prefix)
        findings += await try_master_keys(cluster, values, name, hosts)
    return findings + await check_token_secrets(cluster, scan, hosts)


def _serves_kubernetes(facts: HostFacts) -> bool:
    """Count the live data too, because the inventory of an external etcd need not list its API servers."""
    live = facts.member.live
    return facts.api.is_installed or bool(live and live.kube_system_uid)


async def check_token_secrets(cluster: Cluster, scan: SnapshotScan, hosts: Sequence[HostFacts]) -> list[Finding]:
    """Check that the masters would accept the tokens in a snapshot's Secrets. The tokens stay in memory.

    A rebuilt host is left out, because it does not have its files yet.
    """
    files = {}
    for facts in hosts:
        if not facts.is_rebuilt and (paths := api_server_files(facts, ["service-account-key-file"])):
            files[facts.host] = tuple(paths)
    if not files:
        return []
    secrets = scan.outlines
    if any(use.resource == "secrets" and use.provider != "kms" for use in scan.contents.encryption):
        secrets = secrets.with_changes({})  # the plan decides for itself whether it needs the keys
        secrets.decrypt = (cluster.master_keys or await collect_master_keys(cluster, avoids_sudo_log=True)).decrypt
    tokens = _read_tokens(secrets)
    if not tokens:
        return []

    scripts = [Script(file="observe/public_keys.sh", values={"files": paths}) for paths in files.values()]
    outputs = await asyncio.gather(*map(cluster.query, files, scripts, strict=True))
    keys = PublicKeys(b"\n".join({output.stdout for output in outputs if output.exit_code == 0}))
    if not keys.keys:
        what = "whether the token Secrets stay valid: no master's service account key could be read"
        return [unchecked(Check.TOKEN_SECRETS, "", what, "install openssl, and check --service-account-key-file")]
    if any(map(keys.have_signed, tokens.values())):
        return []
    return [rejected_tokens(sorted(tokens), sorted({*paths for paths in files.values()}))]


def _read_tokens(objects: OutlineStore) -> dict[str, bytes]:
    """Return the signed tokens, by their Secret. A new Secret has none until the controller fills it in."""
    tokens = {}
    for name in objects.names("Secret"):
        value = objects.plain_value("Secret", name)
        if _ACCOUNT_CREDENTIAL_TYPE.encode() not in value:  # far quicker than decoding
            continue
        try:
            secret = read_schema().decode(value).value
            token = b64decode(secret["data"]["token"])
        except ObjectError, LookupError, TypeError, ValueError:
            continue
        if secret.get("type") == _ACCOUNT_CREDENTIAL_TYPE and _JWT.fullmatch(token):
            tokens[name] = token
        if len(tokens) == _MAX_TOKENS:
            break
    return tokens
