"""The state of each member, as reported by its own host and by its peers."""

from dataclasses import replace

from orchestrator.core.checks.trust import invalid_certificates
from orchestrator.core.diagnosis.causes import find_cause, find_etcd_cause, find_unserving_cause
from orchestrator.core.diagnosis.excluded import excluding_run
from orchestrator.core.diagnosis.links import Links, is_running
from orchestrator.core.diagnosis.lost_data import find_emptied_members, may_be_new
from orchestrator.core.diagnosis.observations.earlier_data import EarlierData
from orchestrator.core.diagnosis.observations.host_health import HostHealth
from orchestrator.core.diagnosis.observations.symptoms import Symptoms
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.sources import data_on_bare_master
from orchestrator.core.diagnosis.state import Cause, Data, Member, Outlook
from orchestrator.core.diagnosis.subject import Subject
from orchestrator.core.hosts.bare import can_sponsor, is_empty, unsupported_manager
from orchestrator.core.hosts.etcdctl import etcdctl_advice, etcdctl_command
from orchestrator.core.hosts.host_facts import HostFacts, has_started
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.membership import Groups, Membership
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.outcome import Failure
from orchestrator.core.text import printable, shell_line

SETTINGS_CHECKS = (Check.STATIC_POD_IGNORED, Check.ETCD_AMBIGUOUS, Check.STATIC_POD_PATH, Check.MANIFEST)
"""The checks that explain why a member's settings cannot be read, starting with the most specific."""


def read_members(observations: Observations, membership: Membership) -> tuple[Member, ...]:
    links = Links(observations, membership)
    names = dict.fromkeys((*(host.name for host in observations.master_hosts), *membership.keys))
    members = []
    for name in names:
        listed = replace(_as_listed(name, membership), excluded_by=excluding_run(name, observations))
        if name in observations.masters:
            members.append(_examined(listed, observations, membership, links))
        else:
            members.append(_unseen(listed, observations, membership, links))
    return tuple(_explain_unserving(member, members, observations) for member in members)


def _as_listed(name: str, membership: Membership) -> Member:
    """Without a member list, assume that every master is a voter."""
    if membership.view is None:
        return Member(name)
    if name not in membership.keys:
        return Member(name, votes=False)
    key = membership.keys[name]
    return Member(
        name,
        membership.view.ids.get(key, ""),
        votes=key not in membership.view.learners,
        is_learner=key in membership.view.learners,
        has_started=has_started(key, membership.view.members[key]),
    )


def _unseen(member: Member, observations: Observations, membership: Membership, links: Links) -> Member:
    is_heard = links.is_heard(member.host)
    in_inventory = any(host.name == member.host for host in observations.master_hosts)
    output = observations.unreachable.get(member.host)
    is_silent = in_inventory and (output is None or output.failure is Failure.UNREACHABLE)
    declared = {*(host.name for host in observations.inventory.left_out), *observations.inventory.gone}
    is_declared = not declared.isdisjoint((member.host, membership.peer_urls.get(member.host)))
    if is_silent:
        member = replace(member, reachable=False)
        is_declared = is_declared or member.excluded_by is not None
    if is_heard is False or is_declared:
        member = replace(member, serves=False)
    return replace(member, in_inventory=in_inventory, is_lost=is_declared and not is_heard, running=is_heard or None)


def _examined(member: Member, observations: Observations, membership: Membership, links: Links) -> Member:
    """Add what the member's own host reports. The first row that applies decides about its data and its fault.

    the member                                 its data
    has no readable settings                   absent on an empty machine, otherwise unknown
    has another master's settings              unknown: its responses may be that master's
    is held by a cancelled `join`              must be replaced
    serves its API server, but not our query   unknown
    is not part of this cluster                foreign
    runs                                       see `_while_running`
    has never started, for a repairable cause  unknown: it has lost nothing
    is down                                    see `_while_down`
    """
    facts = observations.facts[member.host]
    # Without its settings, we cannot query a member. But its peers may still reach it.
    is_only_heard = not facts.member.config and bool(links.is_heard(member.host))
    member = replace(
        member,
        reachable=True,
        configured=facts.member.config is not None,
        running=is_running(observations, member.host) or is_only_heard,
        cluster_id=facts.member.cluster_id,
        serves=member.host in membership.serving,
        reaches_peers=links.reaches_peers(member.host),
        revision=facts.member.revision,
        written_s=facts.volume.data_written_s,
    )
    if not member.configured:
        data, fault = _without_settings(facts, observations, is_running=bool(member.running))
        is_down = data is Data.ABSENT or links.is_heard(member.host) is False
        return replace(member, data=data, fault=fault, serves=False if is_down else None)
    if member.host in membership.copied_from:
        is_heard = links.is_heard(member.host)
        return replace(member, running=is_heard, revision=0, fault=_copied_settings(facts, observations))
    if facts.markers.hold and not observations.open_run and membership.serving:  # only a `join` ends like that
        fault = Cause(f"the cancelled run {facts.markers.hold} keeps its services stopped", outlook=Outlook.REJECTED)
        data = Data.DAMAGED if facts.volume.members_on_disk else Data.ABSENT
        return replace(member, data=Data.DIVERGED if member.serves else data, fault=fault)
    if facts.member.serves_only_api and not member.serves:
        # An open connection outlives its certificate.
        reason = "a certificate is not valid" if invalid_certificates(facts) else "the fault is in how we call it"
        fault = Cause(f"etcd still serves its API server, but not our queries: {reason}", outlook=Outlook.UNKNOWN)
        return replace(member, running=True, serves=None, fault=fault)
    if reason := _why_foreign(member, facts, membership):
        fault = _other_installation(facts, membership) or Cause(reason, outlook=Outlook.REJECTED)
        return replace(member, data=Data.FOREIGN, fault=fault)
    if member.running:
        data, running_fault = _while_running(member, observations, membership)
        return replace(member, data=data, fault=running_fault or _link_fault(member, observations, membership, links))
    if not membership.serving and (obstacle := _obstacle_to_first_start(member, observations)):
        return replace(member, fault=obstacle)
    data, fault = _while_down(facts, observations)
    return replace(member, data=data, fault=fault)


def _link_fault(member: Member, observations: Observations, membership: Membership, links: Links) -> Cause | None:
    if member.host in membership.moved and not membership.serving:  # its peers may be unseen, and so no link tried
        return _outdated_peer_url(member, observations, membership)
    if broken_link := links.fault_of(member.host):
        # Peers that call an old address look as if a firewall had stopped them.
        return _outdated_peer_url(member, observations, membership) or broken_link
    # A member that serves alone at the default URL of `snapshot restore` has no link that could look broken.
    if member.host in membership.on_loopback and not membership.split_sides():
        return _outdated_peer_url(member, observations, membership)
    return None


def _copied_settings(facts: HostFacts, observations: Observations) -> Cause:
    host = observations.inventory.host(facts.host)
    subject = Subject(ControlPlaneComponent.ETCD, host, facts, Symptoms(), _awaits_peers(observations))
    summary = (
        f"{subject.settings} has the initial-advertise-peer-urls of {observations.membership.copied_from[facts.host]}"
    )
    remedy = "configure etcd with this master's own name and addresses"
    return replace(subject.blame_settings(summary, remedy), remedy=remedy)


def _outdated_peer_url(member: Member, observations: Observations, membership: Membership) -> Cause | None:
    """Detect a peer URL that was changed in a member's settings, but not in the cluster's member list."""
    etcd = observations.facts[member.host].member.config
    listed = membership.peer_urls[member.host]
    if etcd is None or listed in etcd.peer_urls.split(","):
        return None
    summary = f"etcd has the peer URL {etcd.peer_url}, but the member list has {listed}"
    serving = [facts.member.config.client_url for facts in membership.serving.values() if facts.member.config]
    if not serving:
        remedy = (
            "return to the old address and settings, unless another machine has that address now: "
            "etcd needs a quorum to accept a new one"
        )
        return Cause(summary, remedy)
    update = ("member", "update", member.id, f"--peer-urls={etcd.peer_urls}")
    if etcd.image and observations.facts[member.host].member.live is None:  # its container, and so its etcdctl, is gone
        return Cause(summary, f"update the member list: {etcdctl_advice(list(membership.serving.values()), *update)}")
    return Cause(
        summary,
        "update the member list",
        (etcdctl_command(observations.facts[member.host], *update, endpoints=serving),),
    )


def _obstacle_to_first_start(member: Member, observations: Observations) -> Cause | None:
    """Return what to repair on a member that has never run, and so has lost no data."""
    facts = observations.facts[member.host]
    symptoms = observations.etcd_symptoms(member.host)
    if member.has_started or facts.volume.members_on_disk or symptoms is None:
        return None
    cause = find_cause(ControlPlaneComponent.ETCD, observations.inventory.host(member.host), facts, symptoms)
    return cause if cause.has_repair else None


def _without_settings(facts: HostFacts, observations: Observations, *, is_running: bool) -> tuple[Data, Cause]:
    """Distinguish an empty machine from one whose manifest is broken or was moved away."""
    if manager := unsupported_manager(facts):
        return Data.UNKNOWN, Cause(*manager, outlook=Outlook.UNKNOWN)
    symptoms = observations.etcd_symptoms(facts.host)
    faults = [fault for fault in facts.faults if fault.name in SETTINGS_CHECKS]
    faults.sort(key=lambda fault: SETTINGS_CHECKS.index(fault.name))
    has_unusable_manifest = any(fault.name != Check.MANIFEST for fault in faults)
    has_traces = is_running or has_unusable_manifest or not is_empty(facts)
    stray = data_on_bare_master(facts.host, observations)
    lacks_data = stray is not None and not stray
    if symptoms:
        lacks_data = not (symptoms.has_database or symptoms.wal)
    if lacks_data and not has_traces:
        return Data.ABSENT, Cause("etcd has no settings and no data", outlook=Outlook.LOST)
    if stray and not has_traces:
        remedy = "keep that data, and restore only the configuration files, with `put-back --from BACKUP`"
        return Data.UNKNOWN, Cause(f"etcd's settings are missing, but {printable(stray[0])} has data", remedy)
    reason = f": {faults[0].what}" if faults else ""
    command = shell_line(("ls", "-la", observations.inventory.host(facts.host).paths.manifests))
    remedy = "correct or restore them"
    if not (has_traces or symptoms):
        remedy += "; if the host was reset, `restore --with-secrets` restores its files and data from a backup"
    return Data.UNKNOWN, Cause(f"the settings of etcd cannot be read{reason}", remedy, (command,))


def _why_foreign(member: Member, facts: HostFacts, membership: Membership) -> str:
    if member.excluded_by and not member.running:
        return f"the data is from before run {member.excluded_by}"
    if facts.member.started_new_cluster:
        return "etcd has started a new, empty cluster"
    if facts.host in membership.outsiders:
        return "etcd runs as a separate cluster"
    if membership.view and facts.host not in membership.keys and facts.volume.members_on_disk:
        return "the data belongs to a member that is not in the member list"
    if facts.volume.is_unstarted_restore and not facts.member.has_quorum:
        return "etcd's data is a manually restored snapshot that has never served"
    return ""


def _other_installation(facts: HostFacts, membership: Membership) -> Cause | None:
    """Detect a master on which `kubeadm init` has created a new CA. New data alone would not let it join."""
    sponsors = list(filter(can_sponsor, membership.serving.values()))
    authorities = {sponsor.member.trust.files.get(sponsor.api.client_ca) for sponsor in sponsors} - {None}
    own = facts.member.trust.files.get(facts.api.client_ca)
    if not authorities or own in (None, *authorities):
        return None
    assert facts.member.config is not None
    directories = ("/etc/kubernetes", facts.member.config.data)
    copies = (shell_line(("cp", "-aT", "--backup=numbered", path, f"{path}.before-reset")) for path in directories)
    return Cause(
        "another cluster was installed, with its own certificate authority",
        "back up its files and reset it, so that `join` can set it up again",
        (*copies, "kubeadm reset --force"),
    )


def _while_running(member: Member, observations: Observations, membership: Membership) -> tuple[Data, Cause | None]:
    facts = observations.facts[member.host]
    assert facts.member.config is not None
    if member.host in find_emptied_members(membership.serving):
        summary = "etcd has started on an empty database, and lacks the other members' data"
        return Data.DIVERGED, Cause(summary, outlook=Outlook.REJECTED)
    comparison = observations.comparison or ()
    if any(finding.checked and finding.host == member.host for finding in comparison):
        return Data.DIVERGED, Cause("the data differs from the other members' data", outlook=Outlook.REJECTED)
    # With `paths.data`, it is more likely that this path is wrong.
    is_detached = facts.volume.is_unused or not facts.volume.members_on_disk
    if member.serves and is_detached and not observations.inventory.host(member.host).paths.data:
        summary = f"etcd runs on files that are no longer in {facts.member.config.member_path}"
        return Data.ABSENT, Cause(f"{summary}, and would lose its data on restart", outlook=Outlook.LOST)
    host_health = observations.host_health.get(member.host, HostHealth())
    if member.serves and facts.volume.members_on_disk and host_health.has_wal is False:
        summary = "etcd is running on a deleted WAL, and could not restart with its data"
        return Data.ABSENT, Cause(summary, outlook=Outlook.REJECTED)
    symptoms = observations.etcd_symptoms(member.host)
    if member.serves and symptoms and symptoms.reading and symptoms.reading.skips_writes(member.revision):
        summary = "etcd serves reads, but skips every write, because its database is ahead of its WAL"
        return Data.DAMAGED, Cause(summary, outlook=Outlook.REJECTED)
    if facts.member.is_learner and facts.member.live and membership.serving:
        voters = [url for url in facts.member.live.client_urls if url != facts.member.config.client_url]
        promote = etcdctl_command(facts, "member", "promote", member.id, endpoints=voters)
        return Data.SOUND, Cause("the member is a learner, which has no vote", "promote it", (promote,))
    return (Data.SOUND if facts.member.live else Data.UNKNOWN), None


def _while_down(facts: HostFacts, observations: Observations) -> tuple[Data, Cause]:
    symptoms = observations.etcd_symptoms(facts.host)
    has_files = bool(facts.volume.members_on_disk)
    if symptoms is None or not (has_files or facts.host in observations.earlier):
        summary = "etcd is down, and its log and disks could not be examined"
        return Data.UNKNOWN, Cause(summary, "check again", outlook=Outlook.UNKNOWN)
    earlier = observations.earlier.get(facts.host, EarlierData())
    host = observations.inventory.host(facts.host)
    cause = find_etcd_cause(host, facts, symptoms, earlier, awaits_peers=_awaits_peers(observations))
    if cause.outlook in (Outlook.REJECTED, Outlook.LOST):
        return (Data.DAMAGED if has_files else Data.ABSENT), cause
    return (Data.SOUND if has_files and symptoms.log.was_stopped else Data.UNKNOWN), cause


def _awaits_peers(observations: Observations) -> bool:
    return len(observations.master_hosts) > 1 and not observations.membership.serving


def _explain_unserving(member: Member, members: list[Member], observations: Observations) -> Member:
    """Find the fault of a member that is running but unhealthy, unless it is only waiting for its peers."""
    is_seen_running = member.reachable and member.running
    if member.serves or member.fault or not is_seen_running:
        return member
    voters = [other for other in members if other.votes]
    present = sum(bool(other.running) and not other.fault for other in voters)
    facts = observations.facts[member.host]
    only_waits = facts.member.live and 2 * present <= len(voters)
    if only_waits or (symptoms := observations.etcd_symptoms(member.host)) is None:
        return member
    slow_sync_s = observations.host_health.get(member.host, HostHealth()).slow_sync_s
    host = observations.inventory.host(member.host)
    cause = find_unserving_cause(host, facts, symptoms, slow_sync_s, awaits_peers=_awaits_peers(observations))
    if cause.outlook in (Outlook.REJECTED, Outlook.LOST):
        return replace(member, data=Data.DAMAGED, fault=cause)
    return replace(member, fault=cause)


def find_split_sides(observations: Observations, membership: Membership) -> Groups:
    """Return the sides of a split brain, except those whose data turned out to be damaged."""
    # Even damaged data may be worth more than that of a cluster which has started empty.
    if any(may_be_new(facts, observations.now_s) or facts.member.is_disputed for facts in membership.serving.values()):
        return membership.split_sides()
    damaged = [
        name for name in membership.dropped if _while_down(observations.facts[name], observations)[0] is Data.DAMAGED
    ]
    return membership.split_sides(damaged)
