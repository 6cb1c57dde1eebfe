"""Additional health checks that `check` runs on a cluster that has a quorum. They change nothing on the hosts."""

from collections import Counter
from collections.abc import Mapping

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_keys import read_live_keys
from orchestrator.app.session.member_hashes import MemberHasher
from orchestrator.core.checks.health import (
    common_revision,
    compare_hashes,
    find_master_with_alarm,
    skipped_comparison_finding,
)
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import NameBudget, client_values, parse_http, peer_values
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, unchecked
from orchestrator.core.text import printable
from orchestrator.core.timeouts import INSPECT_MEMBER_S
from orchestrator.etcd.members import HashKv, ResponseError, parse_hash_kv
from orchestrator.kubernetes.registry import parse_key


async def compare_members(
    cluster: Cluster, members: Mapping[str, HostFacts], *, even_if_large: bool
) -> tuple[Finding, ...]:
    """Compare the data of the healthy members. No finding means that they agree."""
    if len(members) < 2:
        return ()
    if skipped := skipped_comparison_finding(members, is_requested=even_if_large):
        return (skipped,)
    revision = common_revision(members)
    cluster.reporter.note("comparing the members' data")
    # Query one member at a time, because computing a HashKV blocks the member's writes.
    hashes = {host: await query_hash_kv(cluster, facts, revision) for host, facts in members.items()}
    return tuple(compare_hashes(hashes, revision))


async def report_full_database(cluster: Cluster, members: Mapping[str, HostFacts]) -> tuple[Finding, ...]:
    full_member = find_master_with_alarm(members, "NOSPACE")
    return (await _report_largest_resources(cluster, full_member),) if full_member else ()


async def query_hash_kv(cluster: Cluster, facts: HostFacts, revision: int) -> HashKv | ResponseError:
    """Return a member's HashKV at a revision, or the reason why it has reported none."""
    assert facts.member.config is not None
    values = {**peer_values(facts.member.config), "revision": str(revision)}
    output = await cluster.query(
        facts.host, Script(file="observe/hash.sh", values={**values}, timeout_s=INSPECT_MEMBER_S)
    )
    member_values = {"member": facts.member.config.member_path, **client_values(facts.member.config)}
    output = await MemberHasher(cluster).fill_in(facts.host, member_values, output)
    body = parse_http(output.text).body
    try:
        return parse_hash_kv(body)
    except ResponseError:
        return ResponseError(printable(output.detail or body.strip()[:200] or "no response"))


async def _report_largest_resources(cluster: Cluster, facts: HostFacts) -> Finding:
    counts, names = Counter[str](), NameBudget()

    def add(key: bytes, _revision: int) -> None:
        resource = parse_key(facts.api.etcd_prefix.encode() + b"/", key).resource
        if resource not in counts:
            names.charge(resource, 100)
        counts[resource] += 1

    try:
        await read_live_keys(cluster, facts, "counting", add)
    except ResponseError as error:
        return unchecked(
            Check.LIVE_ALARM, "", f"which resources fill the database: {error}", "run `snapshot inspect` on a backup"
        )
    summary = ", ".join(f"{count:,} {printable(resource)}" for resource, count in counts.most_common(5))
    return Finding(name=Check.LIVE_ALARM, severity=Severity.INFO, what=f"the most numerous objects: {summary}")
