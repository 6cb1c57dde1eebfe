"""Parse a member's responses on its peer and client ports, and the facts about its certificates and keys."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from http import HTTPStatus

from orchestrator.core.hosts.encryption import parse_rules
from orchestrator.core.hosts.host_facts import LiveMember, member_key
from orchestrator.core.hosts.network import parse_address
from orchestrator.core.hosts.queries import parse_http
from orchestrator.core.hosts.trust import Trust, parse_certificates
from orchestrator.etcd.legacy import has_old_api
from orchestrator.etcd.members import (
    ListedMember,
    ResponseError,
    Status,
    parse_alarms,
    parse_hash_kv,
    parse_health,
    parse_members,
    parse_range,
    parse_status,
    parse_versions,
)
from orchestrator.kubernetes.contents import read_uid
from orchestrator.kubernetes.fields import ObjectError, read_creation_time

_AUTH_ERRORS = ("user name is empty", "permission denied", "CommonName of client sending a request against gateway")
"""etcd's errors when authentication is enabled (etcd 3.5, api/v3rpc/rpctypes/error.go, server/embed/serve.go)."""


def parse_live_member(facts: dict[str, str]) -> LiveMember | None:
    """Parse one member's responses on its peer and client ports. Return None if the peer port did not respond."""
    peer, version, health = (
        parse_http(facts.get(name, "")) for name in ("peer_members", "peer_version", "client_health")
    )
    status = _status(facts)
    try:
        members = _by_key(parse_members(peer.body))
        live = LiveMember(
            version=parse_versions(version.body).server,
            cluster_id=peer.headers.get("x-etcd-cluster-id", ""),
            members={key: member.peer_urls for key, member in members.items()},
            ids={key: member.id for key, member in members.items()},
            learners=frozenset(key for key, member in members.items() if member.is_learner),
            revision=_revision(facts),
            answers_clients=bool(health.body),
            has_quorum=bool(health.body) and parse_health(health.body).healthy,
            api_servers=_leased_addresses(parse_http(facts.get("api_leases", "")).body),
            requires_user=any(message in facts.get("kube_system", "") for message in _AUTH_ERRORS),
            clients=tuple(filter(None, map(parse_address, facts.get("client_connections", "").split()))),
            client_urls=tuple(member.client_urls[0] for member in members.values() if member.client_urls),
            alarms=_alarms(facts),
            snapshot_bytes=status.size_bytes if status else 0,
            used_bytes=status.used_bytes if status else 0,
        )
    except ResponseError:
        return None
    live = replace(live, lacks_gateway=_lacks_gateway(live, facts))
    return _with_kube_system(live, parse_http(facts.get("kube_system", "")).body)


def _by_key(members: Sequence[ListedMember]) -> dict[str, ListedMember]:
    """Etcd lets members share a name. The first voter keeps it as its key, and the others get their id added."""
    by_key: dict[str, ListedMember] = {}
    for member in sorted(members, key=lambda member: member.is_learner):
        key = member_key(member.name, member.peer_urls)
        if key in by_key:
            key = f"{key}-{member.id}"
        by_key[key] = member
    return by_key


def _lacks_gateway(live: LiveMember, facts: dict[str, str]) -> bool:
    """Return whether the gateway is off (404), or fails, as it does if its own member rejects its certificate.

    A timeout is inconclusive, and so is a server error during an outage.
    """
    code = parse_http(facts.get("client_status", "")).status
    is_broken = code >= HTTPStatus.INTERNAL_SERVER_ERROR and live.has_quorum and not live.requires_user
    return code == HTTPStatus.NOT_FOUND or is_broken


def _status(facts: dict[str, str]) -> Status | None:
    with suppress(ResponseError):
        return parse_status(parse_http(facts.get("client_status", "")).body)
    return None


def _alarms(facts: dict[str, str]) -> tuple[str, ...] | None:
    """Read the active alarms from the status, or else from `/health`, which reports an alarm from etcd 3.5 on.

    Return None if neither response shows whether there is an alarm.
    """
    status = _status(facts)
    if status and has_old_api(status.version):
        with suppress(ResponseError):
            return _alarms_in(" ".join(parse_alarms(parse_http(facts.get("alarm_list", "")).body)))
        return None
    if status:
        return _alarms_in(" ".join(status.errors))
    if "client_alarms" not in facts:
        return ()
    with suppress(ResponseError):
        health = parse_health(parse_http(facts["client_alarms"]).body)
        if health.healthy or health.reason:
            return _alarms_in(health.reason)
    return None


def _alarms_in(text: str) -> tuple[str, ...]:
    return tuple(alarm for alarm in ("CORRUPT", "NOSPACE") if alarm in text)


def _revision(facts: dict[str, str]) -> int:
    """Read the revision from the first response that has one, or return 0."""
    with suppress(ValueError, OverflowError):
        return max(0, int(float(facts.get("client_revision", "").partition(" ")[2])))
    if status := _status(facts):
        return status.revision
    with suppress(ResponseError):
        return parse_range(parse_http(facts.get("kube_system", "")).body).revision
    with suppress(ResponseError):
        return parse_hash_kv(parse_http(facts.get("peer_hashkv", "")).body).revision
    return 0


def _with_kube_system(live: LiveMember, body: str) -> LiveMember:
    """Add as much about the namespace as can be read from a range response. Its value may be encrypted."""
    with suppress(ResponseError, ObjectError):
        pairs = parse_range(body).kvs
        if not pairs:
            return replace(live, lacks_kube_system=True)
        live = replace(live, kube_system_revision=pairs[0].create_revision)
        live = replace(live, kube_system_uid=read_uid(pairs[0].value))
        created = read_creation_time(pairs[0].value)
        live = replace(live, kube_system_created_s=created.timestamp() if created else 0)
    return live


def _leased_addresses(body: str) -> tuple[str, ...]:
    """Return the API servers' addresses, or nothing if the response is unreadable. One that runs has a lease."""
    try:
        pairs = parse_range(body).kvs
    except ResponseError:
        return ()
    return tuple(pair.key.decode("utf-8", "replace").rpartition("/")[2] for pair in pairs if pair.lease)


def parse_trust(facts: dict[str, str]) -> Trust:
    """Parse the facts about a master's etcd certificates, shared files and encryption configuration.

    The shared files are those that must be equal on all masters. The host reports them as lines of `sha256sum`.
    """
    checksums = [line.split("  ", 1) for line in facts.get("shared_files", "").splitlines() if "  " in line]
    return Trust(
        certificates=parse_certificates(facts.get("certificates_shown", ""), 2),  # the peer and client certificates
        files={path: sha256 for sha256, path in checksums},
        encryption_keys=_encryption_keys(facts["encryption_keys"]) if "encryption_keys" in facts else None,
        encryption=parse_rules(facts.get("encryption_rules", "")),
    )


def _encryption_keys(text: str) -> tuple[str, ...]:
    """Turn lines such as `- aescbc:` and `- name: key1` into `aescbc key1`. The provider `identity` has no key name."""
    keys, provider = [], ""
    for line in text.splitlines():
        word, _, name = (part.strip(" -\"'") for part in line.partition(":"))
        provider = provider if word == "name" else word
        if word in ("name", "identity"):
            keys.append(f"{provider} {name}".strip())
    return tuple(keys)
