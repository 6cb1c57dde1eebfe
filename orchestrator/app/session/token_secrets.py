"""Check that the masters would accept the tokens in a snapshot's Secrets. The tokens stay in memory."""

import asyncio
import re
from base64 import b64decode
from collections.abc import Sequence

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.snapshot_scan import SnapshotScan
from orchestrator.core.checks.trust import api_server_files, rejected_tokens
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, unchecked
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import OutlineStore
lazy from orchestrator.adapters.tokens import PublicKeys
lazy from orchestrator.app.session.encryption_keys import collect_master_keys

_TYPE = "kubernetes.io/service-account-token"
_JWT = re.compile(rb"eyJ[\w-]+\.[\w-]+\.[\w-]+")
_MAX_TOKENS = 1000
"""Before Kubernetes 1.24, every ServiceAccount had such a Secret."""


async def check_token_secrets(cluster: Cluster, scan: SnapshotScan, hosts: Sequence[HostFacts]) -> list[Finding]:
    """Leave out a rebuilt host, which does not have its files yet."""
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
        if _TYPE.encode() not in value:  # far quicker than decoding
            continue
        try:
            secret = read_schema().decode(value).value
            token = b64decode(secret["data"]["token"])
        except ObjectError, LookupError, TypeError, ValueError:
            continue
        if secret.get("type") == _TYPE and _JWT.fullmatch(token):
            tokens[name] = token
        if len(tokens) == _MAX_TOKENS:
            break
    return tokens
