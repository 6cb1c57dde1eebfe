"""What a restore must not do to the applications. Their logs and the hosts' own records are the evidence."""

import os
from contextlib import suppress
from dataclasses import dataclass, field

from harness.commands import LabError
from harness.real.applications import MASTER, WORKER, Applications
from harness.real.applications.delicate import MEMBERS
from harness.real.applications.logs import Container, Logs, now_s
from harness.real.witnesses import SAMPLE_S, MountSamples, command_times, kubelet_stop_times
from tests.e2e.real.verdict import Verdict

BACK_WITHIN_S = 240
"""Counted from the API's return. A worker's kubelet lists again within 75 s, and the slowest pod stops in 30 s."""
_REPLACED = ("db", "queue", "store", "mailer", "ledger", *MEMBERS)
"""The applications with one pod that must not run twice. Each has its newer pod on the worker."""
_MOVED = ("queue", "store", "mailer")


@dataclass(slots=True)
class Timeline:
    """When things happened in one restore.

    Attributes:
        api_return_s: The last time at which no API server was ready.
        outage: The times from the first stop to the API's return, without those in which a new laptop took over.
            Such a laptop has to ask every host for the state of the run.
    """

    began_s: float = field(default_factory=now_s)
    api_return_s: float = 0
    outage: list[tuple[float, float]] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Evaluators:
    """``effects`` are the kinds and subjects that the plan has named."""

    apps: Applications
    timeline: Timeline
    mounts: MountSamples
    effects: set[tuple[str, str]]

    def evaluate(self, verdict: Verdict) -> None:
        with suppress(LabError):  # the judges name what is missing
            remaining_s = self.timeline.api_return_s + BACK_WITHIN_S - now_s()
            self.apps.real.wait(self._has_settled, "settled applications", remaining_s)
        for evaluate in (
            self.moved_volume_is_never_mounted_twice,
            self.deployment_does_not_wait_for_a_draining_neighbour,
            self.no_single_pod_runs_twice,
            self.sidecar_outlives_the_flush,
            self.healthy_shard_keeps_running,
            self.finished_shard_repeats_only_if_the_plan_says_so,
            self.forbid_cron_job_is_not_blocked,
            self.plan_names_the_migration_that_it_ends,
            self.ordered_set_regains_its_majority,
            self.newer_pods_serve_through_the_outage_and_are_not_killed,
            self.no_kubelet_is_held,
            self.no_worker_is_asked,
        ):
            with verdict.requires(evaluate.__name__.replace("_", " ")):
                evaluate()

    def _has_settled(self) -> bool:
        logs = self._logs()
        has_started = all(self._started_after_return(logs, app) for app in (*_REPLACED, "web", "ingress", "sync"))
        return has_started and bool(logs.logged("ingress", "flushed")) and self._ready_members() == len(MEMBERS)

    def _logs(self) -> Logs:
        return self.apps.logs().since(self.timeline.began_s)

    def _started_after_return(self, logs: Logs, app: str) -> list[Container]:
        return logs.logged(app, "started", self.timeline.api_return_s)

    def _ready_members(self) -> int:
        return int(self.apps.get("statefulset/raft")["status"].get("readyReplicas", 0))

    def moved_volume_is_never_mounted_twice(self) -> None:
        twice = [at_s for at_s, hosts in self.mounts if len(hosts) > 1]
        assert not twice, f"mounted on both hosts for {twice[-1] - twice[0] + SAMPLE_S:.1f} s"
        assert self.mounts[0][1] == {WORKER}, f"at first it was mounted on {self.mounts[0][1]}"
        assert self.mounts[-1][1] == {MASTER}, f"at last it is mounted on {self.mounts[-1][1]}"

    def deployment_does_not_wait_for_a_draining_neighbour(self) -> None:
        logs = self._logs()
        started = self._started_after_return(logs, "web")
        assert started, "web is not back"
        drained = logs.logged("ingress", "flushed")
        assert started[0].first_s < drained[0].events["flushed"], "web has started only after ingress had drained"

    def no_single_pod_runs_twice(self) -> None:
        logs = self._logs()
        twice = [f"{app} ran twice for {logs.twice_s(app):.1f} s" for app in _REPLACED if logs.overlaps(app)]
        assert not twice, ", ".join(twice)
        for app in _REPLACED:
            hosts = [container.host for container in self._started_after_return(logs, app)]
            assert hosts == [MASTER if app in _MOVED else WORKER], f"{app} has started on {hosts}"

    def sidecar_outlives_the_flush(self) -> None:
        logs = self._logs()
        ledger = logs.of("ledger")[0]
        sidecar = logs.of("ledger-sidecar")[0]
        assert "flushed" in ledger.events, "ledger has not flushed"
        alone_s = ledger.last_s - sidecar.events.get("stopping", sidecar.last_s)
        assert alone_s <= 0, f"ledger flushed for {alone_s:.1f} s without its sidecar"

    def healthy_shard_keeps_running(self) -> None:
        first, *later = self._logs().of("shards-1")
        assert "stopping" not in first.events, f"stopped {first.last_s - self.timeline.began_s:.0f} s into the run"
        assert not later, "it was killed, and has started again"
        self.apps.wait_working("shards-1")

    def finished_shard_repeats_only_if_the_plan_says_so(self) -> None:
        if self._logs().of("shards-0"):
            assert ("runs-again", "Job office/shards") in self.effects, "it ran again, and the plan did not warn"

    def forbid_cron_job_is_not_blocked(self) -> None:
        logs = self.apps.logs()
        runs = self._started_after_return(logs, "sync")
        assert runs, f"no run in the {now_s() - self.timeline.api_return_s:.0f} s since the API's return"
        assert logs.of("sync")[0].pod_uid not in [run.pod_uid for run in runs], "the finished run was repeated"

    def plan_names_the_migration_that_it_ends(self) -> None:
        assert ("cut-off", "Job office/migration") in self.effects, "the plan does not say that it is cut off"
        assert not self._started_after_return(self._logs(), "migration"), "a migration has started again"

    def ordered_set_regains_its_majority(self) -> None:
        ready = self._ready_members()
        assert ready == len(MEMBERS), f"{ready} ready after {now_s() - self.timeline.api_return_s:.0f} s"
        logs = self.apps.logs()
        for member in MEMBERS:
            in_backup, *_, running = logs.of(member)
            assert running.pod_uid == in_backup.pod_uid, f"{member} is not the backup's pod"

    def newer_pods_serve_through_the_outage_and_are_not_killed(self) -> None:
        logs = self._logs()
        api_started_s = self._first_api_server_start_s()
        harms = []
        for app in (*_REPLACED, "wiki", "web", "ingress"):
            for newer in logs.of(app):
                if newer.first_s > self.timeline.began_s:
                    continue
                if "flushed" not in newer.events:
                    harms.append(f"{app} has not flushed")
                elif newer.events["stopping"] < api_started_s:
                    harms.append(f"{app} stopped {api_started_s - newer.events['stopping']:.0f} s before the API")
        assert not harms, ", ".join(harms)

    def _first_api_server_start_s(self) -> float:
        real = self.apps.real
        script = "cut -d ' ' -f 22 /proc/$(pgrep -x kube-apiserver)/stat"
        ticks = [int(real.machines.shell(host.name, script)) for host in real.hosts.servers]
        return min(ticks) / os.sysconf("SC_CLK_TCK")

    def no_kubelet_is_held(self) -> None:
        for worker in self.apps.real.hosts.workers:
            stops = kubelet_stop_times(self.apps.real, worker.name)
            early = [at_s for at_s in stops if self.timeline.began_s < at_s < self.timeline.api_return_s]
            assert not early, f"{worker.name}: stopped {self.timeline.api_return_s - early[0]:.0f} s before the API"

    def no_worker_is_asked(self) -> None:
        asked = []
        for worker in self.apps.real.hosts.workers:
            times = [at_s for at_s in command_times(self.apps.real, worker.name) if at_s > self.timeline.began_s]
            assert times, f"the journal of {worker.name} has no command of this run at all"
            for start_s, end_s in self.timeline.outage:
                during = [at_s for at_s in times if start_s < at_s < end_s]
                asked += [f"{worker.name} {self.timeline.api_return_s - at_s:.1f} s before the API" for at_s in during]
        assert not asked, f"commands ran on {', '.join(asked)}"
