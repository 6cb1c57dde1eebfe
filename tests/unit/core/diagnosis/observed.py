"""What the hosts of a modelled cluster report."""

from dataclasses import replace
from functools import cache

from orchestrator.core.backups.catalog import StoredBackup, describe_backup
from orchestrator.core.checks.health import compare_hashes
from orchestrator.core.diagnosis import queries
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from orchestrator.core.diagnosis.observations.symptoms import Symptoms, WalFiles, read_symptoms
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Flaw
from orchestrator.core.hosts.host_facts import ApiServerFacts, HostFacts, LiveMember, RunLock
from orchestrator.core.hosts.kubelet import CONTROLLERS, ControlPlaneComponent
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.hosts.new_cluster import mark_new_clusters, suspect_new_clusters
from orchestrator.core.hosts.trust import Certificate, StartRequirements, Trust
from orchestrator.core.model.outcome import Failure, Output
from orchestrator.distros import KUBEADM
from orchestrator.distros.common import config_fault
from orchestrator.etcd.members import HashKv, ResponseError
from tests.support.builders import PODS, RUN, altered, inventory, masters, snapshot_facts
from tests.support.observations import ENDPOINT, NOW_S, host_health, with_leftovers
from tests.unit.core.diagnosis.model import ALONE, SERVING, UNSEEN
from tests.unit.core.diagnosis.recorded_logs import API_SERVER, ETCD, LOGS

CA = "/etc/kubernetes/pki/ca.crt"
OUR_UID = "0b8f4c0e-5f0e-4f4e-9a39-4a3c1f3f1c55"
SNAPSHOT = snapshot_facts().model_copy(update={"kube_system_uid": OUR_UID})
AGES_S = {
    "old copy": 9000,
    "backup": 7000,
    "new copy": 5000,
    "member": 100,
    "fresh backup": 50,
    "unproven copy": 20,
    "another cluster's backup": 10,
}
_RUNNING = (*SERVING, *ALONE, "cut off", "learner")
_STRANGER_URL = "https://10.20.0.99:2380"


def observe(world):
    cluster = inventory_of(world)
    facts = raw_facts(world)
    suspicions = suspect_new_clusters(Membership(cluster, facts), NOW_S)
    confirmed = [each for each in suspicions if each.query.values["uid"] != uid_on(world, each.other)]
    failures = dict.fromkeys(world.hosts("off", "lost"), Failure.UNREACHABLE)
    failures |= dict.fromkeys(world.hosts("locked"), Failure.LOGIN)
    observations = Observations(
        cluster,
        mark_new_clusters(facts, confirmed),
        {host: Output(None, failure=failure) for host, failure in failures.items()},
        snapshot="named.db" if world.has("--snapshot") else "",
        now_s=NOW_S,
    )
    observations = replace(
        observations,
        host_health={host: _host_health(world, host, working) for host, working in host_health(facts).items()},
        symptoms=_symptoms(world, facts),
        earlier={host: _earlier_data(world, host) for host in queries.earlier_data_queries(observations)},
        comparison=_comparison(world),
        readings={f"{host}:{facts[host].member.config.member_path}": Flaw.DAMAGED for host in world.hosts("damaged")},
        backups={name: _backup(name) for name in AGES_S if name.endswith("backup") and world.has(name)},
    )
    return with_leftovers(observations)


def inventory_of(world):
    return _inventory(len(world.masters), tuple(world.hosts("lost")), world.has("--gone"))


@cache
def _inventory(count, lost, is_stranger_gone):
    return inventory(count, 0).leave_out(lost).without_members(["stranger"] if is_stranger_gone else [])


def uid_on(world, host):
    if world.kinds[host] == "reinstalled":
        return OUR_UID[:-2] + f"a{host[-1]}"
    return OUR_UID[:-2] + "ee" if world.has("emptied") else OUR_UID


def raw_facts(world):
    facts = {}
    for host, kind in world.kinds.items():
        if kind in UNSEEN:
            continue
        facts[host] = at_rest(len(world.masters), host, kind, world.has("expired"), world.has("run"))
        if kind in _RUNNING:
            facts[host] = replace(facts[host], member=replace(facts[host].member, live=_live(world, host)))
    return facts


@cache
def at_rest(count, host, kind="well", is_expired=False, is_claimed=False):
    facts = masters(count)[host]
    run_lock = RunLock(RUN, "1", "laptop", "", None) if is_claimed else None
    if kind == "empty":
        fault = config_fault(inventory(count).host(host), "there is no manifest of etcd")
        return altered(HostFacts(host, facts.machine, faults=(fault,)), run_lock=run_lock)
    hashes = {CA: host if kind == "reinstalled" else "ours"}
    expired = (Certificate("/peer.crt", "expired", "Jan 1", frozenset()),) if is_expired else ()
    urls = {f"etcd{index}": f"https://{each.address}:2380" for index, each in enumerate(inventory(count).masters)}
    etcd = facts.member.config
    return altered(
        facts,
        config=replace(etcd, peer_url=urls[etcd.member], initial_cluster=urls),
        resolves={},
        api=ApiServerFacts(client_ca=CA),
        pods=tuple(replace(pod, flags=(("client-ca-file", CA),)) for pod in PODS),
        needs=StartRequirements(hashes=hashes),
        trust=Trust(expired, hashes),
        renewal=KUBEADM.renewal,
        run_lock=run_lock,
        data_written_s=NOW_S - AGES_S["member"],
        members_on_disk=() if kind == "detached" else facts.volume.members_on_disk,
    )


def _etcd(world, host):
    return at_rest(len(world.masters), host).member.config


def _live(world, host):
    kind = world.kinds[host]
    listed = [host] if kind in ALONE else sorted(world.kinds.keys() - world.unlisted)
    members = {_etcd(world, name).member: (_etcd(world, name).peer_url,) for name in listed}
    if world.has("stranger") and kind not in ALONE:
        members["stranger"] = (_STRANGER_URL,)
    uid = uid_on(world, host)
    age_s = 400 * 86400 if uid == OUR_UID else 240
    return LiveMember(
        "3.5.21",
        "c1",  # even a reinstalled master can get the same cluster id again
        members,
        revision=51022,
        has_quorum=kind in ALONE or (world.has_quorum and kind != "cut off"),
        kube_system_uid=uid,
        kube_system_created_s=NOW_S - age_s,
        learners=frozenset(_etcd(world, name).member for name in world.hosts("learner") if name in listed),
        ids={key: f"id-{key}" for key in members},
        alarms=None if world.has("alarms unread") else tuple(world.circumstances & {"NOSPACE", "CORRUPT"}),
    )


def _host_health(world, host, working):
    peers = {_STRANGER_URL: False}
    for name, kind in world.kinds.items():
        is_blocked = "cut off" in (kind, world.kinds[host])
        peers[_etcd(world, name).peer_url] = kind in (*_RUNNING, "locked") and not is_blocked
    changes = {"peers": peers}
    if world.has("links untried") or world.kinds[host] == "empty":
        changes["peers"] = {}
    if world.has("API down"):
        changes["is_api_ready"] = False
    if world.has("endpoint gone"):
        changes["endpoints"] = (replace(ENDPOINT, answers=False),)
    if world.has("lease unread"):
        changes["leases"] = dict.fromkeys(CONTROLLERS)
    return replace(working, **changes)


def _symptoms(world, facts):
    symptoms = {(host, ControlPlaneComponent.ETCD): _etcd_symptoms(world.kinds[host]) for host in facts}
    if world.has("API down"):
        rejection = read_symptoms({"component_log": LOGS[API_SERVER, "unknown-flag"]})
        symptoms |= {(host, ControlPlaneComponent.API_SERVER): rejection for host in facts}
    return symptoms


@cache
def _etcd_symptoms(kind):
    if kind in ("empty", "detached"):
        return Symptoms()
    forecast_input = {"stopped": "port-in-use", "removed": "port-in-use", "damaged": "zeroed-database"}.get(kind)
    logged = read_symptoms({"component_log": LOGS.get((ETCD, forecast_input), "")})
    wal = WalFiles(is_whole=False, begun_s=NOW_S - 200, written_s=NOW_S - AGES_S["member"])
    return replace(logged, has_database=True, is_headless=kind == "damaged", wal=wal)


def _earlier_data(world, host):
    owners = {"old copy": True, "new copy": True, "unproven copy": None}
    copies = (DataCopy(f"/{name}", NOW_S - AGES_S[name], ours) for name, ours in owners.items() if world.has(name))
    is_new = world.has("emptied") or world.kinds[host] == "reinstalled"
    installed_s = NOW_S - 400 * 86400
    copies = tuple(replace(copy, created_s=installed_s) for copy in copies)
    return EarlierData(created_s=NOW_S - 250 if is_new else installed_s, copies=copies)


def _comparison(world):
    if len(world.serving) < 2:
        return ()
    hashes = {}
    for host in world.serving:
        hashes[host] = HashKv(revision=9, compacted_revision=1, hash_kv=int(world.kinds[host] == "diverged"))
    if world.has("uncompared"):
        hashes = dict.fromkeys(hashes, ResponseError("no response"))
    return tuple(compare_hashes(hashes, 9))


@cache
def _backup(name):
    facts = at_rest(1, "master-1")
    if name == "another cluster's backup":
        facts = altered(facts, trust=Trust(files={CA: "another"}))
    snapshot = snapshot_facts() if name == "fresh backup" else SNAPSHOT
    return StoredBackup(name, NOW_S - AGES_S[name], True, metadata=describe_backup("prod-1", "", facts, snapshot))
