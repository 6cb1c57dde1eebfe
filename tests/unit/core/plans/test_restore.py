"""Restore plans: serialization, invariants, workers and estimates."""

import json
import os
from dataclasses import replace
from pathlib import Path
from typing import Any

import jsonschema
import pytest

from orchestrator.app.schemas import schemas
from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.plan import Order, Phase, Plan, Push, StrategyName
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.core.plans.steps import step_script
from orchestrator.core.plans.summary import binding_facts, describe_data_loss, describe_tenant_loss, estimate_restore
from orchestrator.core.plans.workers import plan_worker_restart
from orchestrator.distros import DISTROS, KUBEADM, KUBLR
from orchestrator.etcd.details import Bump
from orchestrator.frozen import canonical_json
from tests.support.builders import LAPTOP, REVISION, RUN, altered, inventory, masters, plan, scripts, snapshot_facts
from tests.unit.core.plans.sample_plan import golden_plan

GOLDEN = Path(__file__).parent / "golden"


def phase_of(restore: Plan, name: PhaseName) -> Phase:
    phase = restore.phase(name)
    assert phase is not None
    return phase


# --- Golden files ---------------------------------------------------------------------------------------


def format_plan(restore: Plan) -> str:
    """Format a plan as sorted JSON, without default values and without the scripts' text, which is in `templates/`."""
    value: dict[str, Any] = restore.model_dump(mode="json", exclude_defaults=True)
    value["files"] = sorted(value["files"])
    return _fold_json(value, "") + "\n"


def _fold_json(value: Any, indent: str) -> str:
    """Format JSON on one line if it fits in 120 columns, and otherwise with one element per line."""
    line = json.dumps(value, sort_keys=True)
    if len(indent) + len(line) <= 118 or not isinstance(value, dict | list):
        return line
    deeper = indent + " "
    if isinstance(value, list):
        return "[\n" + ",\n".join(deeper + _fold_json(element, deeper) for element in value) + f"\n{indent}]"
    pairs = (f"{deeper}{json.dumps(name)}: {_fold_json(element, deeper)}" for name, element in sorted(value.items()))
    return "{\n" + ",\n".join(pairs) + f"\n{indent}}}"


def test_plan_matches_golden_file() -> None:
    """To accept a change, run this with UPDATE_GOLDEN=1 and read the diff."""
    path = GOLDEN / "plan-3.json"
    actual = format_plan(golden_plan(3))
    if os.environ.get("UPDATE_GOLDEN"):
        path.write_text(actual, encoding="utf-8")
    assert actual == path.read_text(encoding="utf-8")


# --- Serialization --------------------------------------------------------------------------------------


def test_plan_round_trips_through_json() -> None:
    restore = plan()
    loaded = Plan.model_validate_json(canonical_json(restore), extra="ignore")
    assert loaded == restore
    assert loaded.sha256 == restore.sha256


def test_plan_hash_covers_all_content() -> None:
    restore = plan()
    assert plan().sha256 == restore.sha256
    digests = {
        restore.sha256,
        restore.model_copy(update={"run": "another"}).sha256,
        restore.model_copy(update={"files": restore.files | {"stop/hold.sh": "exit 0"}}).sha256,
        restore.model_copy(update={"phases": restore.phases[:-1]}).sha256,
    }
    assert len(digests) == 4


def test_canonical_json_ignores_insertion_order() -> None:
    restore = plan()
    reordered = restore.model_copy(update={"files": dict(reversed(restore.files.items()))})
    assert list(reordered.files) != list(restore.files)
    assert canonical_json(reordered) == canonical_json(restore)
    assert canonical_json(restore).isascii()


def test_plans_validate_against_schema() -> None:
    validator = jsonschema.Draft202012Validator(schemas()["saved-plan"]())
    validator.validate(json.loads(canonical_json(golden_plan(1))))
    invalid = json.loads(canonical_json(plan())) | {"surprise": 1}
    with pytest.raises(ValueError, match="surprise"):
        Plan.model_validate_json(json.dumps(invalid))


# --- Invariants -----------------------------------------------------------------------------------------

PLANS = [golden_plan(1), golden_plan(3), golden_plan(5)]


@pytest.mark.parametrize("restore", PLANS, ids=["1", "3", "5"])
def test_steps_have_unique_ids_and_known_hosts(restore: Plan) -> None:
    steps = [step for phase in restore.phases for step in phase.steps]
    assert len({step.id for step in steps}) == len(steps)
    for step in steps:
        assert step.id == f"{step.name}/{step.host}"
        restore.inventory.host(step.host)


@pytest.mark.parametrize("restore", PLANS, ids=["1", "3", "5"])
def test_plan_contains_script_of_every_call(restore: Plan) -> None:
    for phase in restore.phases:
        probes = [phase.requires, phase.barrier, *(step.done_if for step in phase.steps)]
        calls = [query.call for probe in probes if probe for query in probe.looks]
        calls += [step.act for step in phase.steps if isinstance(step.act, Script | Exec)]
        for call in calls:
            command = restore.command(call)
            assert bool(command.script) is isinstance(call, Script)
            assert command.timeout_s == call.timeout_s


@pytest.mark.parametrize("restore", PLANS, ids=["1", "3", "5"])
def test_barriers_query_every_master(restore: Plan) -> None:
    for name in ("claim", "stage", "resolve", "stop", "down", "keep", "commit", "start", "api"):
        barrier = phase_of(restore, PhaseName(name)).barrier
        assert barrier is not None
        times = 2 if name == "commit" else 1
        assert tuple(query.host for query in barrier.looks) == restore.masters * times


@pytest.mark.parametrize("restore", PLANS, ids=["1", "3", "5"])
def test_etcd_clients_stop_on_all_masters_before_any_member(restore: Plan) -> None:
    names = [phase.name for phase in restore.phases]
    assert names.index(PhaseName.DOWN) == names.index(PhaseName.STOP) + 1
    stop, down = phase_of(restore, PhaseName.STOP), phase_of(restore, PhaseName.DOWN)
    assert [step.name for step in stop.steps if step.host == "master-1"][-1] == "stop.processes"
    *_, docker, etcd = [step for step in down.steps if step.host == "master-1"]
    assert (docker.name, etcd.name) == ("down.unit.docker", "down.processes"), "an etcd may outlive Docker"
    assert isinstance(etcd.act, Script)
    assert etcd.act.values["ender"] == "docker.service"
    assert stop.barrier
    assert {query.call.file for query in stop.barrier.looks if isinstance(query.call, Script)} == {"stop/is_quiet.sh"}


@pytest.mark.parametrize("restore", PLANS, ids=["1", "3", "5"])
def test_old_processes_are_rechecked_before_first_start(restore: Plan) -> None:
    commit, start = phase_of(restore, PhaseName.COMMIT), phase_of(restore, PhaseName.START)
    assert commit.barrier
    queried_hosts = {
        query.host for query in commit.barrier.looks if getattr(query.call, "file", "") == "down/is_down.sh"
    }
    assert queried_hosts == set(restore.masters)
    for lift in (step for step in start.steps if step.name == "start.lift"):
        assert lift.requires
        files = [query.call.file for query in lift.requires.looks if isinstance(query.call, Script)]
        assert files.count("stop/is_quiet.sh") == len(restore.masters), "a resumed run checks again"


@pytest.mark.parametrize("restore", PLANS, ids=["1", "3", "5"])
def test_data_is_untouched_until_all_masters_are_held(restore: Plan) -> None:
    for name in (PhaseName.KEEP, PhaseName.COMMIT):
        requires = phase_of(restore, name).requires
        assert requires is not None
        assert {query.host for query in requires.looks} == set(restore.masters)
        assert {query.call.file for query in requires.looks if isinstance(query.call, Script)} == {"stop/is_held.sh"}


def test_masters_are_claimed_sequentially_in_fixed_order() -> None:
    cluster = inventory()
    reordered = cluster.model_copy(update={"hosts": (*reversed(cluster.masters), *cluster.workers)})
    run_lock = phase_of(plan(reordered), PhaseName.CLAIM)
    assert run_lock.order is Order.SEQUENCE
    assert [step.host for step in run_lock.steps] == ["master-1", "master-2", "master-3"]


def test_missing_unit_is_not_stopped() -> None:
    facts_by_host = masters()
    units = {name: state for name, state in facts_by_host["master-1"].machine.units.items() if name != "docker.socket"}
    facts_by_host["master-1"] = altered(facts_by_host["master-1"], units=units)
    restore = plan(views=facts_by_host)
    stop, down = phase_of(restore, PhaseName.STOP), phase_of(restore, PhaseName.DOWN)
    assert _stopped_units(stop, "master-1") == [["kublr.service"], ["kublr-kubelet.service"]]
    assert _stopped_units(down, "master-1") == [["docker.service"]]
    assert _stopped_units(down, "master-2") == [["docker.socket", "docker.service"]]


def _stopped_units(phase: Phase, host: str) -> list[list[str]]:
    actions = [step.act for step in phase.steps if step.host == host]
    return [list(action.argv[2:]) for action in actions if isinstance(action, Exec)]


def test_old_data_on_own_filesystem_is_kept_inside_data_directory() -> None:
    facts_by_host = masters()
    facts_by_host["master-1"] = altered(facts_by_host["master-1"], keeps_beside=False)
    actions = [step.act for step in phase_of(plan(views=facts_by_host), PhaseName.KEEP).steps]
    kept = [action.values["kept"] for action in actions if isinstance(action, Script)]
    assert kept == [f"/mnt/master-pd/etcd/.kr-{RUN}", *[f"/mnt/master-pd/etcd.kr-{RUN}"] * 2]


def test_safety_snapshot_comes_from_most_advanced_member() -> None:
    safeguard = phase_of(golden_plan(5), PhaseName.SAFEGUARD)
    assert [step.id for step in safeguard.steps] == ["safeguard.take/master-1", "safeguard.copy/master-2"]
    copy = safeguard.steps[1].act
    assert isinstance(copy, Push)
    assert (copy.source_host, copy.sha256) == ("master-1", "")
    assert phase_of(golden_plan(1), PhaseName.SAFEGUARD).steps == ()


@pytest.mark.parametrize(("quorum", "removed"), [(True, 3), (False, 0)])
def test_hosts_entries_are_removed_only_if_cluster_had_quorum_without_them(quorum: bool, removed: bool) -> None:
    overrides = frozenset(("quorum-healthy",))
    restore = plan(views=masters(resolving=False, quorum=quorum), overrides=overrides)
    assert len(phase_of(restore, PhaseName.RESOLVE).steps) == 3
    release = phase_of(restore, PhaseName.RELEASE)
    assert sum(step.name == "release.hosts" for step in release.steps) == removed
    assert bool(release.note) is not quorum


# --- Workers --------------------------------------------------------------------------------------------


def workers_phase(cluster: Inventory) -> Phase:
    return phase_of(plan(cluster), PhaseName.WORKERS)


@pytest.mark.parametrize(("batch", "size"), [(1, 1), (3, 3), ("25%", 2), ("1%", 1), ("100%", 10)])
def test_worker_batch_size(batch: int | str, size: int) -> None:
    phase = workers_phase(inventory(workers=10, batch=batch))
    assert (phase.order, phase.batch, len(phase.steps)) == (Order.ROLLING, size, 10)


def test_no_worker_steps_without_restart_or_workers() -> None:
    assert workers_phase(inventory(restart=Restart.NONE)).steps == ()
    assert "stale" in workers_phase(inventory(restart=Restart.NONE)).note
    assert workers_phase(inventory(workers=0)).note == "no workers in the inventory"


def test_worker_probe_queries_worker_then_every_master() -> None:
    for restart, kind in ((Restart.REBOOT, "reboot"), (Restart.SERVICES, "script")):
        step = workers_phase(inventory(restart=restart)).steps[0]
        assert step.act.kind == kind
        assert step.done_if is not None
        assert [query.host for query in step.done_if.looks] == ["worker-1", "master-1", "master-2", "master-3"]


def kubeadm_workers_phase(restart: Restart, bump: Bump | None) -> Phase:
    cluster, facts_by_host = inventory(restart=restart), masters()
    restore_strategy = make_strategy(
        "manual", snapshot_facts(), build_masters(cluster, facts_by_host, RUN), KUBEADM, RUN, bump=bump
    )
    phases = RestorePlanner(cluster, facts_by_host, KUBEADM, restore_strategy, RUN, LAPTOP).phases_from_stop()
    return next(phase for phase in phases if phase.name is PhaseName.WORKERS)


BUMP = Bump(amount=7, revision=REVISION + 7, hash_kv=1)


def test_master_containers_restart_unless_revision_is_bumped() -> None:
    master_steps = [f"workers.pods/master-{number}" for number in (1, 2, 3)]
    assert [step.id for step in kubeadm_workers_phase(Restart.NONE, None).steps] == master_steps
    assert kubeadm_workers_phase(Restart.NONE, BUMP).steps == ()


@pytest.mark.parametrize(("restart", "pods"), [(Restart.SERVICES, ""), (Restart.PODS, "yes")])
def test_restart_of_pods_restarts_kubelet_and_then_containers(restart: Restart, pods: str) -> None:
    action = kubeadm_workers_phase(restart, BUMP).steps[0].act
    assert isinstance(action, Script)
    assert action.values["pods"] == pods
    assert action.values["units"] == ("kublr-kubelet.service",)
    assert action.leaves_daemon


def test_standalone_worker_restart() -> None:
    phases = plan_worker_restart(inventory(), masters(), KUBLR, RUN, LAPTOP)
    assert [phase.name.value for phase in phases] == ["claim", "workers", "release"]
    assert len(phases[1].steps) == 2


def test_pod_restart_includes_masters() -> None:
    phases = plan_worker_restart(inventory(restart=Restart.PODS), masters(), KUBLR, RUN, LAPTOP)
    names = [step.name for step in phases[1].steps]
    assert names == ["workers.pods"] * 3 + ["workers.restart"] * 2


# --- Snapshot source, data loss and estimates -------------------------------------------------------------


@pytest.mark.parametrize("strategy", ["aided", "manual"])
def test_snapshot_on_master_is_copied_locally_and_sent_from_there(strategy: StrategyName) -> None:
    origin = HostLocation("master-2", "/var/backups/etcd.db")
    tool = RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", "3.5.16")
    facts_by_host = {name: altered(facts, tools=(tool,)) for name, facts in masters(3).items()}
    restore, from_laptop = (plan(views=facts_by_host, strategy=strategy, origin=source) for source in (origin, None))
    names = ("stage.copy", "stage.push", "commit.mend")
    steps = [step for phase in restore.phases for step in phase.steps if step.name in names]
    for step in steps:
        if step.host == origin.host:
            assert isinstance(step.act, Script)
            assert step.name in ("stage.copy", "commit.mend")
            assert step.act.values["source"] == origin.path
        else:
            assert isinstance(step.act, Push)
            assert (step.act.source_host, step.act.source_path) == (origin.host, origin.path)
            assert step.act.sha256 == snapshot_facts().sha256
    assert {step.host for step in steps} == {"master-1", "master-2", "master-3"}
    assert restore.estimate.upload_bytes * 3 == from_laptop.estimate.upload_bytes * 2
    assert "read it once" in phase_of(restore, PhaseName.STAGE).note
    assert restore.snapshot_path == "master-2:/var/backups/etcd.db"


def test_separate_wal_moves_within_its_directory() -> None:
    tool = RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", "3.5.16")
    facts_by_host = {name: altered(facts, tools=(tool,)) for name, facts in masters(3).items()}
    etcd = facts_by_host["master-1"].member.config
    assert etcd
    facts_by_host["master-1"] = altered(facts_by_host["master-1"], config=replace(etcd, wal_dir="/wal"))
    steps = {step.id: step for phase in plan(views=facts_by_host, strategy="manual").phases for step in phase.steps}
    keep, place = steps["keep.aside/master-1"], steps["commit.place/master-1"]
    assert keep.title.endswith(f"by a rename; its WAL, file by file, to /wal/.kr-{RUN}")
    assert isinstance(keep.act, Script) and isinstance(place.act, Script)
    wals = {"wal": "/wal", "staged_wal": f"/wal/.kr-{RUN}.staged"}
    assert (wals | {"kept_wal": f"/wal/.kr-{RUN}"}).items() <= keep.act.values.items()
    assert wals.items() <= place.act.values.items()
    other = steps["keep.aside/master-2"].act
    assert isinstance(other, Script) and not any(other.values[name] for name in ("wal", "kept_wal", "staged_wal"))


def test_data_loss_description() -> None:
    snapshot = snapshot_facts()
    assert "no member responds" in describe_data_loss(snapshot, masters())[0].describe()
    (loss,) = describe_data_loss(snapshot, masters(quorum=True))
    assert loss.describe() == f"everything written after revision {REVISION}: 2,809 revisions"
    newer = snapshot.model_copy(update={"revision": 60_000})
    assert ": 0 revisions" in describe_data_loss(newer, masters(quorum=True))[0].describe()


def test_size_and_duration_estimates() -> None:
    snapshot = snapshot_facts(size_bytes=400 << 20)
    estimate = estimate_restore(inventory(workers=0), snapshot, masters())
    assert estimate.upload_bytes == 3 * (400 << 20)
    assert estimate.kept_bytes == 3 * (520 << 20)
    # 30 s to restart, plus writing 520 MiB of old data, the snapshot three times and two WAL segments at 100 MiB/s.
    assert estimate.outage_s == 30 + (520 + 3 * 400 + 122) // 100
    assert estimate.total_s == 3 * (400 << 20) // 18_750_000 + estimate.outage_s + 20


@pytest.mark.parametrize(
    ("restart", "batch", "seconds"),
    [(Restart.REBOOT, 1, 265), (Restart.REBOOT, 2, 159), (Restart.SERVICES, 1, 40), (Restart.NONE, 1, 0)],
)
def test_worker_restart_estimate(restart: Restart, batch: int, seconds: int) -> None:
    def total(workers: int) -> int:
        return estimate_restore(
            inventory(workers=workers, restart=restart, batch=batch), snapshot_facts(), masters()
        ).total_s

    assert total(5) - total(0) == seconds


def test_binding_facts() -> None:
    (first, *_) = binding_facts(inventory(), masters(quorum=True))
    assert (first.host, first.member, first.etcd_version, first.cluster_id) == (
        "master-1",
        "etcd0",
        "3.5.21",
        "cdf818194e3a8c32",
    )
    assert binding_facts(inventory(), masters())[0].cluster_id == ""


def test_plan_omits_unused_scripts() -> None:
    assert "observe/host.sh" in scripts()
    assert "observe/host.sh" not in plan().files


def test_each_step_runs_script_named_after_it() -> None:
    """Covers both strategies and the static pods and units of every distribution."""
    tool = (RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", "3.5.21"),)
    facts_by_host = {
        name: altered(facts, tools=tool, owner="0:0 700 ?") for name, facts in masters(resolving=False).items()
    }
    cluster = inventory()
    mismatches: dict[str, str] = {}
    step_names: set[str] = set()
    for distro in DISTROS.values():
        for strategy in ("aided", "manual") if distro.etcd.aided else ("manual",):
            restore_strategy = make_strategy(
                strategy, snapshot_facts(), build_masters(cluster, facts_by_host, RUN), distro, RUN
            )
            for phase in RestorePlanner(cluster, facts_by_host, distro, restore_strategy, RUN, LAPTOP).phases():
                for step in phase.steps:
                    if isinstance(step.act, Script):
                        step_names.add(step.name)
                        mismatches |= {step.id: step.act.file} if step.act.file != step_script(step.name) else {}
    assert mismatches == {}
    assert {"stop.hold", "stop.pods", "keep.copy", "keep.aside", "commit.place", "start.services"} <= step_names


def test_tenant_loss_names_what_to_restart() -> None:
    calico, other = describe_tenant_loss({"/calico": 1203, "/mine": 1})
    assert "/calico (1,203 keys); after the restore, restart calico-node" in calico
    assert other.endswith("/mine (1 key); after the restore, restart the clients that use it")


@pytest.mark.parametrize("quorum", [True, False])
def test_graceful_stop_is_skipped_without_quorum(quorum: bool) -> None:
    restore = plan(views=masters(quorum=quorum))
    steps = {step.name: step for phase in restore.phases for step in phase.steps}
    kill, barrier = steps["stop.processes"].act, phase_of(restore, PhaseName.COMMIT).barrier
    assert isinstance(kill, Script)
    assert barrier is not None
    assert (kill.values["seconds"], "down.last" in steps, barrier.dwell_s) == (
        ("3", True, 2) if quorum else ("0", False, 0)
    )
