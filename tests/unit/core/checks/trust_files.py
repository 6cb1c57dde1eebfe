"""Give hosts certificates and keys."""

from dataclasses import replace

from orchestrator.core.hosts.host_facts import ApiServerFacts, HostFacts
from orchestrator.core.hosts.trust import StartRequirements
from tests.support.builders import altered, masters

API = ApiServerFacts(client_ca="/pki/ca.crt", service_account_keys=("/pki/sa.pub", "/pki/sa.key"))


def with_trust_files(**files: str) -> dict[str, HostFacts]:
    """Return masters with identical files, except that master-2 has the hashes in ``files``."""
    same = {"/pki/ca.crt": "aa", "/pki/sa.pub": "bb", "/pki/sa.key": "cc"}
    names = ("client-ca-file", "service-account-key-file", "service-account-signing-key-file")
    api = replace(API, flags=tuple(zip(names, same, strict=True)))
    facts = {
        name: altered(host_facts, api=api, pods=(), needs=StartRequirements(hashes=same))
        for name, host_facts in masters().items()
    }
    other = same | {f"/pki/{name.replace('_', '.')}": sha256 for name, sha256 in files.items()}
    return facts | {"master-2": altered(facts["master-2"], needs=StartRequirements(hashes=other))}
