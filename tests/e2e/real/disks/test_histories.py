"""After a restore or rollback, every application writes to its own disk. SEEDS="7 8" chooses other histories."""

import json
import os
import shlex
import shutil
from pathlib import Path

import pytest

from harness.real.applications.logs import now_s
from harness.real.disks.applications import APPS
from harness.real.disks.lab import DiskLab
from tests.e2e.real import edits
from tests.e2e.real.disks.histories import Action, History, Listed, Step, generate
from tests.e2e.real.disks.trial import Trial, unfinished_marker

RELEASE_SEEDS = (10, 18, 20, 24, 45, 56, 64, 77, 102)
SEEDS = tuple(map(int, os.environ.get("SEEDS", "").split())) or RELEASE_SEEDS
ONE_EACH = {"orders": "worker-1", "ledger": "worker-2", "search": "worker-3"}
MOVE_ORDERS = Step(Action.MOVE, {"orders": "worker-2"})
SWAP = Step(Action.MOVE, {"orders": "worker-2", "ledger": "worker-1"})


@pytest.fixture
def lab(real):
    """A test that leaves a run unfinished would lock out the next, so the cluster is then replaced."""
    assert real.hosts.has_cloud, "run with DISKS=yes"
    if unfinished_marker(real).exists():
        real.down()
        real.up()
    lab = DiskLab(real)
    lab.reset()
    return lab


@pytest.fixture
def encrypted_objects(lab):
    """The objects stay encrypted, so the next test gets a new cluster."""
    real = lab.real
    (master,) = real.hosts.masters
    edits.encrypt(real, master.name, "*.*", os.urandom(32))
    real.wait(lambda: edits.is_encrypting(real, master.name) and real.ready(master.name), "edited API server")
    yield
    real.down()
    real.up()


def test_the_seeds_cover_every_change_with_etcd_readable_and_destroyed():
    readable = set()
    destroyed = set()
    for history in map(generate, RELEASE_SEEDS):
        covered = destroyed if Action.DESTROY_ETCD in history.actions else readable
        covered.update(history.actions)
    assert destroyed == set(Action) - {Action.CHANGE_PVC, Action.DELETE_NODE}
    assert readable == set(Action) - {Action.DESTROY_ETCD, Action.REBOOT_WITHOUT_API}


def test_the_seeds_cover_every_inventory_and_keep_and_revert_every_kind_of_disk():
    histories = list(map(generate, RELEASE_SEEDS))
    inventories = {(action, history.listed) for history in histories for action in history.actions}
    assert inventories >= {(Action.JOIN, Listed.OLD), (Action.LEAVE, Listed.OLD), (Action.DELETE_NODE, Listed.NONE)}
    kept = {app for history in histories for app in history.steady_apps() & history.apps_in(Action.MOVE)}
    reverted = {app for history in histories for app in history.reverted_apps()}
    assert kept == reverted == set(APPS)
    assert any(history.reverted_apps() & history.apps_in(Action.MOVE_BACK) for history in histories)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_seeded_history(lab, laptop, seed):
    history = generate(seed)
    trial = Trial(lab, laptop, history)

    result = trial.run("restore", *trial.play())

    if history.has_lost_node:
        trial.run_printed_commands(result)
    elif not result["healthy"]:
        trial.assert_only_unlisted_workers_are_unconfirmed(result)
    trial.assert_restored()
    trial.assert_steady()
    if history.running_workers <= history.listed_workers:
        assert not lab.double_writers(trial.started_s)
    if history.is_etcd_readable:
        trial.assert_workers_are_usable()
    if history.actions.isdisjoint((Action.DESTROY_ETCD, Action.LOSE, Action.DELETE_NODE)):
        trial.roll_back()
    assert not lab.contested_disks()


def test_nothing_stops_although_every_worker_was_replaced_and_none_is_listed(lab, laptop):
    targets = dict.fromkeys(("orders", "raw", "shared-a"), "worker-2")
    targets |= dict.fromkeys(("ledger", "shared-b", "unpublished"), "worker-3")
    steps = (
        Step(Action.JOIN, worker="worker-2"),
        Step(Action.JOIN, worker="worker-3"),
        Step(Action.MOVE, targets),
        Step(Action.LEAVE, worker="worker-1"),
    )
    trial = Trial(lab, laptop, History(dict.fromkeys(targets, "worker-1"), steps, listed=Listed.NONE))

    result = trial.run("restore", *trial.play())

    assert result["healthy"], result["applications"]
    trial.assert_restored()
    trial.assert_steady()
    trial.assert_workers_are_usable()
    assert not lab.contested_disks()


@pytest.mark.parametrize("command", ["resume", "apply"])
def test_no_pod_runs_twice_if_it_moves_again_to_a_worker_that_joins_after_the_plan(lab, laptop, command):
    """Only `resume` has a plan that keeps the pods. Nothing but the restore keeps two pods off `unattached`."""
    apps = ("orders", "unattached", "shared-a")
    steps = (
        Step(Action.MOVE, dict.fromkeys(apps, "worker-2")),
        Step(Action.JOIN, worker="worker-3"),
        Step(Action.MOVE, {"orders": "worker-3", "unattached": "worker-3", "shared-a": "worker-1"}),
    )
    trial = Trial(lab, laptop, History(dict.fromkeys(apps, "worker-1"), steps, listed=Listed.OLD, later=2))
    saved = laptop.home / "plan.json"
    options = trial.play()
    if command == "apply":
        laptop.json("plan", *options, "-o", saved)
    else:
        trial.abandon_in("safeguard", "restore", *options)
    trial.play_later_steps()
    started_s = now_s()

    if command == "apply":
        result = trial.run("apply", saved)
    else:
        trial.abandon_in("api", "resume", "-i", trial.inventory)  # by then, it has written the Node
        result = trial.run("resume", "-i", trial.inventory)

    assert result["healthy"], result["applications"]
    assert "nodes worker-3" in result["applications"]["later_writes"]
    trial.assert_restored()
    assert not lab.double_writers(started_s)
    trial.assert_workers_are_usable()
    assert not lab.contested_disks()


def test_without_etcd_an_unlisted_newer_worker_returns_when_its_kubelet_restarts(lab, laptop):
    """Its application attaches no disk: nothing would record that one, so only the cloud's console could detach it."""
    at_backup = {"orders": "worker-1", "ledger": "worker-2", "unattached": "worker-1"}
    joining = (Step(Action.JOIN, worker="worker-3"), Step(Action.MOVE, {"unattached": "worker-3"}))
    trial = Trial(lab, laptop, History(at_backup, (SWAP, *joining, Step(Action.DESTROY_ETCD)), listed=Listed.OLD))

    result = trial.run("restore", *trial.play())

    assert "stays outside the cluster until you restart its kubelet" in Path(result["report"]).read_text()
    assert "/worker-3" not in lab.real.objects("nodes")
    lab.restart_kubelet("worker-3")
    trial.assert_restored()
    trial.assert_workers_are_usable()
    assert not lab.contested_disks()


def test_without_an_inventory_the_advised_restore_returns_every_disk(lab, laptop):
    real = lab.real
    trial = Trial(lab, laptop, History(ONE_EACH, (SWAP, Step(Action.DESTROY_ETCD))))
    *_, backup = trial.play()
    (laptop.home / ".ssh").mkdir(exist_ok=True)
    shutil.copy(real.folder / "known_hosts", laptop.home / ".ssh")
    login = (f"ops@{real.machines.addresses['master-1']}", "--key", real.folder / "id_ed25519")

    laptop.json("init", *login, "--name", real.machines.name, "-o", "found.yml", "--snapshot", backup)
    checked = json.loads(laptop.run("check", "-i", "found.yml", "--snapshot", backup, "--json").out)
    assert checked["next"].startswith("orchestrator restore"), checked["diagnosis"]
    result = trial.run(*shlex.split(checked["next"])[1:])

    assert result["healthy"], result["applications"]
    trial.assert_restored()


def test_disks_move_between_plan_and_apply(lab, laptop):
    trial = Trial(lab, laptop, History(ONE_EACH, (MOVE_ORDERS,)))
    saved = laptop.home / "plan.json"
    laptop.json("plan", *trial.play(), "-o", saved)
    lab.place({"orders": "worker-3", "ledger": "worker-1"})

    result = trial.run("apply", saved)

    assert result["healthy"], result["applications"]
    trial.assert_restored()
    trial.roll_back()
    assert not lab.contested_disks()


@pytest.mark.usefixtures("encrypted_objects")
def test_encrypted_records_are_corrected(lab, laptop):
    """Two disks exchange their slots, so their pods would start on the wrong disk. The third disk's slot is empty."""
    returning = {"orders": "worker-1", "ledger": "worker-1"}
    at_backup = returning | {"search": "worker-2"}
    steps = (Step(Action.MOVE, dict.fromkeys(at_backup, "worker-3")), Step(Action.MOVE_BACK, returning))
    trial = Trial(lab, laptop, History(at_backup, steps), park=False)

    result = trial.run("restore", *trial.play())

    assert not result["applications"]["lacking_keys"]
    assert not result["applications"]["disks"]
    trial.assert_restored()


def test_other_laptops_resume_a_killed_rollback(lab, laptop):
    """The changed PVCs make the restore move the disks back, so that its rollback needs an edited copy."""
    at_backup = ONE_EACH | {"shared-a": "worker-3", "shared-b": "worker-1", "unstaged": "worker-1"}
    moved = {"search": "worker-1", "shared-a": "worker-2", "shared-b": "worker-2", "unstaged": "worker-2"}
    steps = (
        Step(Action.MOVE, moved),
        Step(Action.CHANGE_PVC, moved),
        Step(Action.REBOOT, worker="worker-2"),
        Step(Action.SCALE_TO_ZERO, {"shared-b": "worker-2"}),
        Step(Action.SCALE_UP, {"migrated": "worker-2"}),
    )
    trial = Trial(lab, laptop, History(at_backup, steps, restart="services"))
    trial.run("restore", *trial.play())
    trial.assert_restored()

    trial.abandon_in("safeguard", "rollback", "-i", trial.inventory)  # no master has the edited copy yet
    trial.abandon_in("start", "resume", "-i", trial.inventory)
    result = trial.run("resume", "-i", trial.inventory)

    trial.assert_rolled_back(result)
    assert not lab.contested_disks()
