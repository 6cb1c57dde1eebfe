"""Choose the queries of a diagnosis. Logs and disks are searched only where something does not work."""

from __future__ import annotations

from orchestrator.core.diagnosis.clues import Clues
from orchestrator.core.diagnosis.links import listens, peers_of
from orchestrator.core.diagnosis.lost_data import may_be_new
from orchestrator.core.diagnosis.observations.earlier_data import earlier_data_query
from orchestrator.core.diagnosis.observations.symptoms import symptoms_query
from orchestrator.core.diagnosis.observations.vitals import Vitals, vitals_query
from orchestrator.core.diagnosis.services import COMPONENTS
from orchestrator.core.diagnosis.state import ClusterState, Data, Outlook
from orchestrator.core.hosts.bare import is_bare, stray_data_query
from orchestrator.core.hosts.etcdctl import has_etcdctl
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.model.call import Script

ComponentQueries = dict[tuple[str, ControlPlaneComponent], Script]


def vitals_queries(clues: Clues, *, tests_api: bool) -> dict[str, Script]:
    roster = clues.roster
    is_degraded = 0 < len(roster.serving) < len(roster.keys)
    # One member is enough for the API servers' keys. The repair of a key needs an etcdctl on the same host.
    lease_reader = max(roster.serving, key=lambda name: has_etcdctl(roster.serving[name]), default=None)
    queries = {}
    for host in clues.inventory.hosts_to_stop:
        facts = clues.facts.get(host.name)
        if facts and (tests_api or listens(clues, host.name)):
            peers = peers_of(host.name, clues, roster)
            reads_leases = tests_api and host.name == lease_reader
            queries[host.name] = vitals_query(
                host,
                facts,
                peers,
                finds_etcdctl=is_degraded or reads_leases,
                tests_api=tests_api,
                lease_prefix=clues.etcd_prefix if reads_leases else "",
            )
    return queries


def member_queries(clues: Clues) -> ComponentQueries:
    usual = next((facts.member.config for facts in clues.masters.values() if facts.member.config), None)
    etcd = ControlPlaneComponent.ETCD
    queries: ComponentQueries = {}
    for name, facts in clues.masters.items():
        if usual and not facts.member.has_quorum:
            queries[name, etcd] = symptoms_query(clues.inventory.host(name), facts, etcd, facts.member.config or usual)
    return queries


def stray_data_queries(clues: Clues) -> dict[str, Script]:
    if any(facts.member.config for facts in clues.masters.values()):
        return {}
    bare = (name for name, facts in clues.masters.items() if is_bare(facts))
    return {name: stray_data_query(clues.inventory.host(name)) for name in bare}


def idle_member_queries(clues: Clues) -> ComponentQueries:
    """Also ask about a serving member if it has no renewed lease: etcd's health check only reads."""
    etcd = ControlPlaneComponent.ETCD
    queries: ComponentQueries = {}
    for name, facts in clues.roster.serving.items():
        vitals = clues.vitals.get(name, Vitals())
        leases = [is_held for controller, is_held in vitals.leases.items() if controller not in vitals.unelected]
        if False in leases and True not in leases:
            queries[name, etcd] = symptoms_query(clues.inventory.host(name), facts, etcd, facts.member.config)
    return queries


def earlier_data_queries(clues: Clues) -> dict[str, Script]:
    serving = clues.roster.serving

    def is_needed(facts: HostFacts) -> bool:
        if facts.member.config is None:
            return False
        if clues.roster.rivals() and facts.host not in serving:
            return True
        if facts.member.live:
            return facts.host in serving and may_be_new(facts, clues.now_s)
        return not facts.volume.members_on_disk or not (serving or clues.snapshot)

    return {name: earlier_data_query(facts) for name, facts in clues.masters.items() if is_needed(facts)}


def service_queries(clues: Clues, state: ClusterState) -> ComponentQueries:
    faulty = [part for part in state.services if part.fault]
    down = [(part.host, COMPONENTS[part.kind]) for part in faulty if part.kind in COMPONENTS]
    return {
        (name, component): symptoms_query(clues.inventory.host(name), clues.facts[name], component)
        for name, component in down
    }


def members_to_read(clues: Clues, state: ClusterState) -> list[str]:
    """Return the hosts whose files may explain what nothing else does. Reading them takes a download."""
    hosts = []
    for member in state.members:
        symptoms = clues.etcd_symptoms(member.host)
        if symptoms is None or not symptoms.has_database:
            continue
        is_unexplained = member.fault is not None and member.fault.outlook is Outlook.UNKNOWN
        is_suspect = symptoms.may_have_new_wal or not member.running
        may_explain = is_suspect and (is_unexplained or member.serves)
        # Only its WAL shows whether a stopped rival has more than its database does.
        is_stopped_rival = not member.running and any(member.host in group for group in state.rivals)
        if may_explain or is_stopped_rival:
            hosts.append(member.host)
    return hosts


def may_need_backup(clues: Clues, state: ClusterState) -> bool:
    if state.rivals or not state.has_quorum:
        return bool(clues.masters) and not clues.snapshot
    if state.data_agrees is False:
        return True
    return any(member.host in clues.earlier or member.data is Data.ABSENT for member in state.serving)
