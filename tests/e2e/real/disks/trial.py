"""Play a history on the cluster, run the product, and verify the disks."""

import json
import re
from contextlib import suppress
from pathlib import Path
from subprocess import TimeoutExpired
from uuid import uuid4

import yaml

from harness.commands import each
from harness.laptop import Laptop
from harness.real.applications.logs import now_s
from harness.real.disks.lab import DiskLab
from harness.real.hosts import log_progress
from harness.real.scene import Scene
from tests.e2e.real.addons.user import User
from tests.e2e.real.disks.histories import Action, History, Step

RUN_WITHIN_S = 600
CHECK_FAILED = 20
AWAITS_OPERATOR = 21


def unfinished_marker(real):
    """Return the file that exists until a run has ended, or the cluster is removed."""
    return real.folder / "unfinished-run"


class Trial:
    """One history, with its restore and rollback."""

    def __init__(self, lab: DiskLab, laptop: Laptop, history: History, *, park=True):
        self.lab = lab
        self.user = User(lab.real, laptop)
        self.history = history
        self.park = park
        self.inventory = lab.real.inventory.with_name("disks.yml")
        self.last_write = f"last-write-{uuid4()}"
        self.started_s = now_s()
        self.uids = {}

    def play(self):
        """Take a backup and make the changes before the plan. Return the options that restore the backup."""
        print(self.history)
        for worker in self.history.workers_that(Action.JOIN):
            self.lab.remove(worker)
        self.lab.place(self.history.at_backup)
        self.lab.kubectl("wait", "statefulsets", *self.history.at_backup, "--for=jsonpath={.status.readyReplicas}=1")
        *_, backup = self.user.back_up()
        for step in self.history.steps[: len(self.history.steps) - self.history.later]:
            self.take(step)
        self._assert_no_harm()
        self._write_inventory()

        options = ["-i", self.inventory, "--snapshot", backup]
        if self.history.is_etcd_readable:
            if steady := self.history.steady_apps():
                self.lab.wait_ready(steady)  # or the restore would not keep them
            self.uids = self._pod_uids()
            self.containers = self._container_ids()
            self.lab.kubectl("create", "configmap", self.last_write)
            options += ["--override", "quorum-healthy"]
        for worker in self.history.workers_that(Action.LOSE):
            options += ["--without", worker]
        return options

    def play_later_steps(self):
        for step in self.history.steps[-self.history.later :]:
            self.take(step)

    def _pod_uids(self):
        return {app: pod["metadata"]["uid"] for app, pod in self.lab.pods().items()}

    def _container_ids(self):
        statuses = {app: pod["status"].get("containerStatuses", ()) for app, pod in self.lab.pods().items()}
        return {app: [status.get("containerID") for status in statuses[app]] for app in statuses}

    def take(self, step: Step):
        log_progress(str(step))
        match step.action:
            case Action.MOVE | Action.MOVE_BACK | Action.SCALE_UP:
                self.lab.place(step.apps)
            case Action.SCALE_TO_ZERO:
                self.lab.scale_to_zero(step.apps)
            case Action.CHANGE_PVC:
                self.lab.change_pvcs(step.apps)
            case Action.REBOOT:
                self.lab.reboot(step.worker)
                self.lab.wait_settled(self.lab.pods())
            case Action.REBOOT_WITHOUT_API:
                self.lab.reboot(step.worker)
            case Action.JOIN:
                self.lab.join(step.worker)
            case Action.LEAVE:
                self.lab.remove(step.worker)
            case Action.LOSE:
                self.lab.power_off(step.worker)
            case Action.DELETE_NODE:
                others = sorted(self.lab.workers - {step.worker})
                self.lab.delete_node(step.worker, next(iter(step.apps.values()), others[0]))
            case Action.DESTROY_ETCD:
                self.lab.destroy_etcd()

    def _write_inventory(self):
        document = yaml.safe_load(self.lab.real.inventory.read_text())
        document["policies"]["workers"]["restart"] = self.history.restart
        if not self.park:
            document["policies"]["pods"] = {"park": False, "ready_timeout_s": 15}
        hosts = document.pop("workers")["hosts"]
        if listed := self.history.listed_workers:
            document["workers"] = {"hosts": {worker: hosts[worker] for worker in listed}}
        self.inventory.write_text(yaml.safe_dump(document))

    def run(self, *arguments):
        """Run the product and return its result. Fail at the first harm, without waiting for the end."""
        log_progress(f"orchestrator {arguments[0]}")
        self.started_s = now_s()
        unfinished_marker(self.lab.real).touch()
        with self.user.laptop.start(*arguments, *self.user.confirmation, "--json") as process:
            print(f"output: {process.folder}")
            self.lab.real.wait(lambda: self._has_ended_without_harm(process), "end of the run", RUN_WITHIN_S)
            ended = process.end()
        print(f"{arguments[0]} took {now_s() - self.started_s:.0f} s")
        assert ended.code in (0, CHECK_FAILED, AWAITS_OPERATOR), ended.err[-2000:]
        unfinished_marker(self.lab.real).unlink()
        result = json.loads(ended.out)
        print(f"applications: {result['applications']}")
        if ended.code == CHECK_FAILED:
            self._assert_only_a_removed_node_is_reported(result, ended.error)
        if ended.code == AWAITS_OPERATOR:
            self._assert_the_operator_is_needed(result["applications"], ended.error)
        return result

    def _assert_the_operator_is_needed(self, applications, error):
        """Only the operator can release the disks of a lost Node, repair a wrong mount, or reboot an unlisted Node."""
        has_failing_workload = any(workload["is_failing"] for workload in applications["not_back"])
        assert has_failing_workload or applications["blind_nodes"], error
        if has_failing_workload:
            assert self.history.has_lost_node or not self.park, error
        assert self.history.listed_workers.isdisjoint(applications["blind_nodes"]), error

    def _assert_only_a_removed_node_is_reported(self, result, error):
        """Without etcd, a Node is not known to have left, and fails the API check. No cloud deletes it here."""
        assert not self.history.is_etcd_readable, error
        assert Action.LEAVE in self.history.actions, error
        (worker,) = self.history.workers_that(Action.LEAVE)
        (failure,) = result["api"]["failures"]
        assert failure["what"].startswith(f"node {worker} "), error

    def assert_only_unlisted_workers_are_unconfirmed(self, result):
        """A pod that has not moved has the snapshot's status, which only its host can confirm."""
        applications = result["applications"]
        unlisted = self.history.running_workers - self.history.listed_workers
        endings = tuple(f"{worker} could not be queried" for worker in unlisted)
        assert applications["unconfirmed"], applications
        assert not applications["not_back"] + applications["disks"] + applications["unchecked"], applications
        assert all(workload["reason"].endswith(endings) for workload in applications["unconfirmed"]), applications

    def abandon_in(self, phase, *arguments):
        """Kill the command in that phase, and change to a laptop that knows nothing of the run."""
        laptop = self.user.laptop
        unfinished_marker(self.lab.real).touch()
        Scene(self.lab.real).abandon_in(phase, laptop, *arguments, *self.user.confirmation)
        self.user.laptop = Laptop(laptop.home.with_name(f"laptop-after-{phase}"), None)

    def _has_ended_without_harm(self, process):
        with suppress(TimeoutExpired):
            process.popen.wait(5)
        self._assert_no_harm()
        return process.popen.returncode is not None

    def _assert_no_harm(self):
        harm = self.lab.forced_detaches()
        if self.park:  # otherwise a pod can start on a record that the restore could not correct
            harm += self.lab.mix_ups()
        assert not harm, "; ".join(harm)

    def run_printed_commands(self, result):
        for entry in (*result["parked_pods"], *result["held_back"]):
            print(f"$ {entry['command']}")
            self.user.shell(entry["command"])

    def _assert_on_own_disks(self, apps):
        self.lab.wait_settled(apps)
        self._assert_no_harm()

    def assert_restored(self):
        self._assert_on_own_disks(self.history.at_backup)
        assert not self._has_last_write(), "an object that is newer than the backup still exists"
        uids = self._pod_uids()
        assert not {app for app in self.history.reverted_apps() if uids[app] == self.uids[app]}, "these were kept"
        print("verified: the restore")

    def assert_steady(self):
        """Assert that the pods which had only moved, or not even that, have kept their containers."""
        apps = sorted(self.history.steady_apps())
        gaps_s = {app: round(self.lab.downtime_s(app, self.started_s), 1) for app in apps}
        print(f"longest gaps of the pods that stay: {gaps_s}")
        uids = self._pod_uids()
        assert not [app for app in apps if uids[app] != self.uids[app]], "these were replaced"
        containers = self._container_ids()
        assert not [app for app in apps if containers[app] != self.containers[app]], "these were restarted"

    def assert_workers_are_usable(self):
        self.lab.attach_further_disks(self.history.running_workers)
        self._assert_no_harm()
        print("verified: a further disk attaches on every running worker")

    def assert_rolled_back(self, result):
        if not result["healthy"]:
            self.assert_only_unlisted_workers_are_unconfirmed(result)
        self._assert_on_own_disks(self.history.at_restore)
        assert self._has_last_write(), "the last write before the restore is lost"
        longest_s = max(self.lab.downtime_s(app, self.started_s) for app in self.history.lasting_apps)
        print(f"verified: the rollback, in which an application was down for up to {longest_s:.1f} s")

    def roll_back(self):
        result = self.run("rollback", "-i", self.inventory)
        self.assert_rolled_back(result)
        self._restart_watchers(result)
        self.assert_workers_are_usable()

    def _restart_watchers(self, result):
        """Do what a plain rollback advises."""
        if "restart any other client" in Path(result["report"]).read_text():
            self.lab.restart_attachers()
        for warning in result["api"]["warnings"]:
            if named := re.match(r"reboot these Nodes, .*: (.*);", warning):
                each(named[1].split(", "), self.lab.reboot)

    def _has_last_write(self):
        return self.last_write in self.lab.kubectl("get", "configmaps", "--output=name")
