"""Check a cluster that has a quorum: are there alarms, and do all members hold the same data."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.finding import Finding, on_hosts, unchecked, warn
from orchestrator.core.text import format_size, join_names, shell_line
from orchestrator.etcd.members import AnswerError, HashKv

COMPARED_BYTES_MAX = 128 << 20
"""HashKV blocks a member's writes: for up to 6.5 s at 452 MiB on a loaded machine."""


def serving(views: Mapping[str, HostFacts]) -> dict[str, HostFacts]:
    """Return the masters through whose members a quorum answers."""
    return {host: view for host, view in views.items() if view.member.has_quorum and view.member.config}


def with_alarm(views: Mapping[str, HostFacts], alarm: str) -> HostFacts | None:
    """Return a master whose member reports this alarm, preferably one with etcdctl."""
    found = [view for view in serving(views).values() if view.member.live and alarm in (view.member.live.alarms or ())]
    return max(found, key=lambda view: bool(view.member.etcdctl), default=None)


def live_alarms(views: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Report alarms that make etcd refuse requests, although it has a quorum."""
    members = [view.member.live for view in serving(views).values() if view.member.live]
    if members and all(member.alarms is None for member in members):
        yield unchecked("live-alarm", "", "whether etcd has an alarm: no member says", "run `etcdctl alarm list`")
    if (view := with_alarm(views, "NOSPACE")) and view.member.live and view.member.config:
        used, total = view.member.live.used_bytes, view.volume.database_bytes
        what = (
            f"etcd has the alarm NOSPACE and refuses writes: its database has {format_size(total)}, and its quota is "
            f"{format_size(view.member.config.quota_bytes)}"
        )
        what += (
            f"; {format_size(max(0, total - used))} are free pages, the rest is objects and their history"
            if used
            else ""
        )
        yield warn("live-alarm", "", what, "compact, defragment and disarm; if it fills again, delete objects")
    if view := with_alarm(views, "CORRUPT"):
        what = "etcd has the alarm CORRUPT and refuses requests: it has found that its members' data differs"
        remedy = f"replace the odd member with `join`; then run on {view.host}: {etcdctl(view, 'alarm', 'disarm')}"
        yield warn("live-alarm", "", what, remedy)


def split_cluster(views: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Report members that serve, but are not the cluster whose data the other masters have."""
    members = {host: view.member.live for host, view in serving(views).items() if view.member.live}
    clusters: dict[str, list[str]] = {}
    for host, member in members.items():
        clusters.setdefault(member.cluster_id, []).append(host)
    listed_names = {name for member in members.values() for name in member.members}
    outside = [
        host
        for host, view in views.items()
        if view.member.config and view.member.config.member not in listed_names and view.volume.members_on_disk
    ]
    remedy = "back up or `salvage` the right one, then restore that on all masters"
    if len(clusters) > 1:
        groups = " | ".join(join_names(hosts) for hosts in clusters.values())
        yield warn("split-cluster", "", f"the members serve as separate clusters: {groups}", remedy)
    elif members and outside and not any(member.kube_system_uid for member in members.values()):
        what = f"{join_names(list(members))} may be a new, empty cluster: it shows no kube-system, and lacks {join_names(outside)}"
        yield warn("split-cluster", "", what, remedy)


def etcdctl(view: HostFacts, *words: str) -> str:
    """Return the command line of etcdctl for this master's member. The peers' certificate is valid for a client."""
    etcd = view.member.config
    assert etcd is not None
    tls = (f"--cacert={etcd.client_tls.ca}", f"--cert={etcd.peer_tls.cert}", f"--key={etcd.peer_tls.key}")
    options = (f"--endpoints={etcd.client_url}", *(tls if etcd.client_url.startswith("https:") else ()))
    user = ("--user=root",) if view.member.live and view.member.live.wants_user else ()
    return shell_line((view.member.etcdctl or "etcdctl", *options, *user, *words))


def common_revision(views: Mapping[str, HostFacts]) -> int:
    """Return a revision that most members have reached, whatever an odd one reports."""
    revisions = sorted(view.member.revision for view in views.values())
    return revisions[(len(revisions) - 1) // 2]


def why_not_compared(views: Mapping[str, HostFacts], *, is_asked_for: bool) -> Finding | None:
    """Say why the serving members are not to be hashed; None if they are."""
    largest = max(view.volume.database_bytes for view in views.values())
    if largest > COMPARED_BYTES_MAX and not is_asked_for:
        what = f"whether the members hold the same data: hashing {format_size(largest)} blocks each member for seconds"
        return unchecked("data-differs", "", what, "to compare them one after another: check --compare-data")
    if not common_revision(views):
        return unchecked("data-differs", "", "whether the members hold the same data: no revision", "check again")
    return None


def compare_hashes(hashes: Mapping[str, HashKv | AnswerError], revision: int) -> Iterator[Finding]:
    """Judge the members' hashes at one revision. An error stands for a member's refusal."""
    answered = {host: answer for host, answer in hashes.items() if isinstance(answer, HashKv)}
    compactions = [answer.compacted_revision for answer in answered.values()]
    usual = max(compactions, key=compactions.count, default=0)
    groups: dict[int, list[str]] = {}
    for host, answer in hashes.items():
        if isinstance(answer, HashKv) and answer.compacted_revision == usual:
            groups.setdefault(answer.hash_kv, []).append(host)
        else:
            why = str(answer) if isinstance(answer, AnswerError) else "it is compacted at another revision"
            yield unchecked("data-differs", host, f"whether it has the others' data: {why}", "check again")
    if len(groups) < 2:
        return
    most = max(groups.values(), key=len)
    if 2 * len(most) > len(hashes):
        for host in (host for group in groups.values() if group is not most for host in group):
            what = f"its member holds other data than {join_names(most)}: HashKV differs at revision {revision}"
            yield warn("data-differs", host, what, f"replace it: join {host} --override member-healthy")
    else:
        what = f"the members hold different data at revision {revision}, and no majority agrees"
        yield on_hosts(warn("data-differs", "", what, "restore a snapshot"), list(hashes))
