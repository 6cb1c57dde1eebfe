"""Health checks for a cluster that has a quorum: alarms, and members whose data differs."""

from collections.abc import Iterator, Mapping

from orchestrator.core.hosts.etcdctl import etcdctl_advice
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, on_hosts, unchecked, warn
from orchestrator.core.text import format_size, join_names
from orchestrator.etcd.members import HashKv, ResponseError

MAX_AUTO_COMPARE_BYTES = 128 << 20
"""The size of the largest database that is hashed without `--compare-data`.

HashKV blocks writes while it runs, which took up to 6.5 s for 452 MiB on a loaded machine.
"""


def find_master_with_alarm(serving: Mapping[str, HostFacts], alarm: str) -> HostFacts | None:
    """Return a master whose member reports this alarm, preferably one with etcdctl."""
    alarmed = [facts for facts in serving.values() if facts.member.live and alarm in (facts.member.live.alarms or ())]
    return max(alarmed, key=lambda facts: bool(facts.member.etcdctl), default=None)


def check_live_alarms(serving: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Report alarms that make etcd refuse requests even though it has a quorum."""
    members = [facts.member.live for facts in serving.values() if facts.member.live]
    if members and all(member.alarms is None for member in members):
        remedy = etcdctl_advice(list(serving.values()), "alarm", "list")
        yield unchecked(Check.LIVE_ALARM, "", "whether etcd has an alarm: no member reports it", remedy)
    if (facts := find_master_with_alarm(serving, "NOSPACE")) and facts.member.live and facts.member.config:
        used = facts.member.live.used_bytes
        total = facts.volume.database_bytes
        what = (
            f"etcd has the alarm NOSPACE and refuses writes: its database has {format_size(total)}, and its quota is "
            f"{format_size(facts.member.config.quota_bytes)}"
        )
        if used:
            what += f"; {format_size(max(0, total - used))} are free pages, the rest is objects and their history"
        yield warn(Check.LIVE_ALARM, "", what, "compact, defragment and disarm; if it fills again, delete objects")
    if find_master_with_alarm(serving, "CORRUPT"):
        what = "etcd has the alarm CORRUPT and refuses requests: it has found that its members' data differs"
        remedy = "replace the divergent member with `join`; `check` then prints the command that clears the alarm"
        yield warn(Check.LIVE_ALARM, "", what, remedy)


def explain_failed_snapshot(facts: HostFacts, reason: str) -> str:
    """Append advice to the host's error message if etcd's authentication is on."""
    if not (facts.member.live and facts.member.live.requires_user):
        return reason
    advice = etcdctl_advice([facts], "snapshot", "save", "snapshot.db")
    return f"{reason}; etcd's authentication is on, and only its role root may take a snapshot; {advice}"


def common_revision(facts_by_host: Mapping[str, HostFacts]) -> int:
    """Return the median revision, which most members have reached even if one reports a wrong value."""
    revisions = sorted(facts.member.revision for facts in facts_by_host.values())
    return revisions[(len(revisions) - 1) // 2]


def skipped_comparison_finding(facts_by_host: Mapping[str, HostFacts], *, is_requested: bool) -> Finding | None:
    """Return a finding that explains why the members' data will not be compared, or None if it can be compared.

    ``is_requested`` is true if the operator asked for the comparison with `--compare-data`.
    """
    largest = max(facts.volume.database_bytes for facts in facts_by_host.values())
    if largest > MAX_AUTO_COMPARE_BYTES and not is_requested:
        what = f"whether the members hold the same data: hashing {format_size(largest)} blocks each member for seconds"
        return unchecked(Check.DATA_DIFFERS, "", what, "to compare them one after another: check --compare-data")
    if not common_revision(facts_by_host):
        return unchecked(Check.DATA_DIFFERS, "", "whether the members hold the same data: no revision", "check again")
    return None


def compare_hashes(hashes: Mapping[str, HashKv | ResponseError], revision: int) -> Iterator[Finding]:
    """Compare the members' hashes at one revision, and report the members that differ.

    ``hashes`` has an error in place of the hash for each member that did not return one.
    """
    valid = {host: response for host, response in hashes.items() if isinstance(response, HashKv)}
    compactions = [response.compacted_revision for response in valid.values()]
    common_compaction = max(compactions, key=compactions.count, default=0)
    hosts_by_hash: dict[int, list[str]] = {}
    for host, response in hashes.items():
        if isinstance(response, HashKv) and response.compacted_revision == common_compaction:
            hosts_by_hash.setdefault(response.hash_kv, []).append(host)
        else:
            reason = str(response) if isinstance(response, ResponseError) else "it is compacted at another revision"
            yield unchecked(Check.DATA_DIFFERS, host, f"whether it has the others' data: {reason}", "check again")
    if len(hosts_by_hash) < 2:
        return
    majority = max(hosts_by_hash.values(), key=len)
    if 2 * len(majority) > len(hashes):
        for host in (host for group in hosts_by_hash.values() if group is not majority for host in group):
            what = (
                f"its member's data differs from that of {join_names(majority)}: HashKV differs at revision {revision}"
            )
            yield warn(Check.DATA_DIFFERS, host, what, f"replace it: join {host} --override member-healthy")
    else:
        what = f"the members hold different data at revision {revision}, and no majority agrees"
        yield on_hosts(warn(Check.DATA_DIFFERS, "", what, "restore a snapshot"), list(hashes))
