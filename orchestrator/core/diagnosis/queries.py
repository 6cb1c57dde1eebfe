"""Choose the queries of a diagnosis. Logs and disks are searched only where something does not work."""

from copy import replace

from orchestrator.core.diagnosis.links import listens, peers_of
from orchestrator.core.diagnosis.lost_data import may_be_new
from orchestrator.core.diagnosis.observations.earlier_data import earlier_data_query
from orchestrator.core.diagnosis.observations.host_health import HostHealth, host_health_query
from orchestrator.core.diagnosis.observations.symptoms import symptoms_query
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.services import COMPONENTS
from orchestrator.core.diagnosis.state import ClusterState, Data, Outlook
from orchestrator.core.hosts.bare import is_bare, stray_data_query
from orchestrator.core.hosts.etcdctl import has_etcdctl
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.model.call import Script
from orchestrator.core.timeouts import ADVICE_S, QUERY_S

ComponentQueries = dict[tuple[str, ControlPlaneComponent], Script]


def host_health_queries(observations: Observations, *, tests_api: bool) -> dict[str, Script]:
    membership = observations.membership
    is_degraded = 0 < len(membership.serving) < max(len(membership.keys), len(membership.hosts))
    # One member is enough for the API servers' keys. The repair of a key needs an etcdctl on the same host.
    lease_reader = max(membership.serving, key=lambda name: has_etcdctl(membership.serving[name]), default=None)
    queries = {}
    for host in observations.inventory.hosts_to_stop:
        facts = observations.facts.get(host.name)
        if facts and (tests_api or listens(observations, host.name)):
            peers = peers_of(host.name, observations, membership)
            reads_leases = tests_api and host.name == lease_reader
            queries[host.name] = host_health_query(
                host,
                facts,
                peers,
                finds_etcdctl=is_degraded or reads_leases,
                tests_api=tests_api,
                lease_prefix=observations.etcd_prefix if reads_leases else "",
            )
    return queries


def member_queries(observations: Observations) -> ComponentQueries:
    usual = next((facts.member.config for facts in observations.masters.values() if facts.member.config), None)
    etcd = ControlPlaneComponent.ETCD
    queries: ComponentQueries = {}
    for name, facts in observations.masters.items():
        if usual and not facts.member.has_quorum:
            queries[name, etcd] = symptoms_query(
                observations.inventory.host(name), facts, etcd, facts.member.config or usual
            )
    return queries


def stray_data_queries(observations: Observations) -> dict[str, Script]:
    if any(facts.member.config for facts in observations.masters.values()):
        return {}
    bare = (name for name, facts in observations.masters.items() if is_bare(facts))
    return {name: stray_data_query(observations.inventory.host(name)) for name in bare}


def idle_member_queries(observations: Observations) -> ComponentQueries:
    """Also query a healthy member if no lease is being renewed, because etcd's health check does not test writes."""
    etcd = ControlPlaneComponent.ETCD
    queries: ComponentQueries = {}
    for name, facts in observations.membership.serving.items():
        host_health = observations.host_health.get(name, HostHealth())
        leases = [
            is_held for controller, is_held in host_health.leases.items() if controller not in host_health.unelected
        ]
        if False in leases and True not in leases:
            queries[name, etcd] = symptoms_query(observations.inventory.host(name), facts, etcd, facts.member.config)
    return queries


def earlier_data_queries(
    observations: Observations, *, is_brief: bool = False, has_fault: bool = False
) -> dict[str, Script]:
    """Search every master, unless the cluster is healthy, and too old to have started empty by mistake."""
    serving = observations.membership.serving
    has_fault = has_fault or len(serving) < len(observations.master_hosts)
    uids = {facts.member.live.kube_system_uid for facts in serving.values() if facts.member.live}
    served_uid = uids.pop() if len(uids) == 1 else None
    usual = next((facts.member.config for facts in observations.membership.configured.values()), None)
    queries = {}
    for host, facts in observations.masters.items():
        is_new = may_be_new(facts, observations.now_s)
        if not (has_fault or is_new):
            continue
        script = earlier_data_query(
            facts, usual, lists_all=has_fault, served_uid=served_uid, is_brief=is_brief, reads_history=is_new
        )
        if is_brief and facts.volume.members_on_disk and not is_new:
            script = replace(script, timeout_s=ADVICE_S // 3)
        queries[host] = script
    return queries


def service_queries(observations: Observations, state: ClusterState) -> ComponentQueries:
    faulty = [part for part in state.services if part.fault]
    down = [(part.host, COMPONENTS[part.kind]) for part in faulty if part.kind in COMPONENTS]
    return {
        (name, component): symptoms_query(observations.inventory.host(name), observations.facts[name], component)
        for name, component in down
    }


def members_to_read(observations: Observations, state: ClusterState) -> list[str]:
    """Return the hosts whose files may explain an otherwise unexplained fault. Reading them requires a download."""
    hosts = []
    for member in state.members:
        symptoms = observations.etcd_symptoms(member.host)
        if symptoms is None or not symptoms.has_database:
            continue
        is_unexplained = member.fault is not None and member.fault.outlook is Outlook.UNKNOWN
        is_suspect = symptoms.may_have_new_wal or not member.running
        may_explain = is_suspect and is_unexplained
        if member.serves and symptoms.wal:  # skipped writes reach only the WAL; a young WAL is cheap to read
            may_explain = symptoms.wal.is_whole or symptoms.wal.written_s > symptoms.database_written_s + QUERY_S
        # On a stopped side of a split brain, the WAL may hold writes that the database lacks.
        is_stopped_split_side = not member.running and any(member.host in group for group in state.split_sides)
        if may_explain or is_stopped_split_side:
            hosts.append(member.host)
    return hosts


def may_need_backup(observations: Observations, state: ClusterState) -> bool:
    if state.split_sides or not state.has_quorum:
        return bool(observations.masters)
    if state.data_agrees is False or any(misplaced.needs_backup for misplaced in state.misplacements):
        return True
    if state.candidates or state.takes_no_writes or any(member.data is Data.ABSENT for member in state.serving):
        return True
    return any(may_be_new(facts, observations.now_s) for facts in observations.membership.serving.values())
