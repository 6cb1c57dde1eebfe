"""Wait for the applications after a restore or a rollback. The run is complete by then."""

import asyncio
from collections.abc import Collection, Sequence
from contextlib import suppress
from copy import replace
from functools import partial
from urllib.parse import quote

from orchestrator.app.runs.databases import find_database_problems, locate_report, reset_failover_delay
from orchestrator.app.runs.disks import RunDisks
from orchestrator.app.runs.later_writes import push_run_file
from orchestrator.app.runs.restored_api import PAGE_SIZE, RestoredApi
from orchestrator.app.runs.webhooks import check_webhooks
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.host_pods import read_container_ids
from orchestrator.app.session.optional import log_failure, optional
from orchestrator.core.health.databases import is_primary_ready, read_report, with_databases, workloads_of
from orchestrator.core.health.disks import disk_doubts, with_pods
from orchestrator.core.health.lists import ListError
from orchestrator.core.health.result import ApplicationHealth, FailingWebhook
from orchestrator.core.health.statuses import (
    WORKLOAD_KINDS,
    LivePod,
    LiveWorkload,
    WorkloadName,
    read_pod,
    read_warning,
    read_workload,
)
from orchestrator.core.health.waiting import awaiting_jobs, fenced_databases, still_blind, suspended_job_name
from orchestrator.core.health.workloads import (
    Hosts,
    PodOutlook,
    Shortfall,
    doubts_about,
    expected_pods,
    find_shortfalls,
    ready_workloads,
    summarize,
    unconfirmed_nodes,
    unlisted_workloads,
    unstarted_namespaces,
)
from orchestrator.core.model.leaders import Leader
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.plan.applications import later_write_lines
from orchestrator.core.report.runs.health import describe_problems, describe_progress, describe_workload
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.text import MAX_LISTED, format_duration
from orchestrator.core.timeouts import QUERY_S, RELIST_S
from orchestrator.core.verification.api_check import ApiCheckResult
from orchestrator.engine.observe import read_bytes
from orchestrator.ports import HostReadError

LIMIT_S = 300.0
"""kubelet's maximum CrashLoopBackOff delay. Many containers crash during a control plane outage."""
GRACE_PERIOD_S = 30.0
"""How long a blocked pod is waited for once nothing else is starting, and how long a failed list is retried."""
_POLL_S = 3.0
_LABEL = "applications"
_GAPS_SEEN = "gaps-seen"  # a file on the masters, because any laptop may `resume`
_POD_WARNINGS = "type=Warning,involvedObject.kind=Pod"


async def check_applications(cluster: Cluster, run: CompletedRun, disks: RunDisks) -> ApplicationHealth | None:
    """Return the applications' health once waiting no longer helps, times out, or is interrupted.

    Return None if no API server can be queried, and there is neither a workload nor a later write to report.
    """
    if disks.lacking_keys and await _were_gaps_seen(cluster, run.plan):
        disks.lacking_keys.clear()
    health = await _await_applications(cluster, run, disks)
    if disks.lacking_keys and run.error is None:  # another error would take the place of their tasks
        await _mark_gaps_seen(cluster, run.plan, disks.attempt)
    return health


async def _await_applications(cluster: Cluster, run: CompletedRun, disks: RunDisks) -> ApplicationHealth | None:
    if not run.served or not run.served.fully_queried:
        reason = "workloads and webhooks: no API server could be queried"
        has_later_changes = disks.written or disks.work.writes or disks.work.gaps or disks.lacking_keys
        if not (ready_workloads(run.plan) or has_later_changes):
            return None
        return _with_later_writes(ApplicationHealth(unchecked=(reason,)), disks)
    title = f"wait up to {format_duration(LIMIT_S)} for ready workloads; Ctrl-C skips the wait"
    cluster.reporter.phase(_LABEL, title, ())
    cluster.reporter.step(_LABEL, _LABEL, "waiting", "reading the pods")
    wait = _Wait(cluster, run, run.served, disks)
    cluster.stop.is_plan_running = False  # no step has to finish, so the first signal cancels at once
    try:
        await wait.find_mended()
        await wait.for_workloads()
        wait.has_ended = not cluster.stop.requested
        await wait.for_webhooks()
        await wait.find_mended()  # the operator may have used the wait
    except asyncio.CancelledError:
        task = asyncio.current_task()
        if task is None or not cluster.stop.signal_number:
            raise
        task.uncancel()
        wait.unchecked.append("the check of workloads and webhooks was interrupted")
    except Exception as error:  # noqa: BLE001 - the operator must get the result of the restore
        wait.unchecked.append(f"workloads and webhooks: {log_failure(error)}")
    finally:
        # Without this, a signal during the notifications would suggest running the restore again.
        cluster.stop.is_plan_running = True
    health = wait.health()
    problems = describe_problems(health)
    cluster.reporter.step(_LABEL, _LABEL, "failed" if problems else "done", problems or "")
    return health


def _with_later_writes(health: ApplicationHealth, disks: RunDisks) -> ApplicationHealth:
    return replace(
        health,
        unchecked=(*health.unchecked, *disks.unchecked),
        disks=tuple(disks.open),
        later_writes=(*disks.written, *later_write_lines(disks.work.writes)),
        later_protections=disks.work.writes,
        unprotected=disks.work.gaps,
        lacking_keys=tuple(dict.fromkeys(disks.lacking_keys)),
    )


class _Wait:
    """The state of the wait. It keeps the findings so far, so that they can be reported after an interruption."""

    def __init__(self, cluster: Cluster, run: CompletedRun, served: ApiCheckResult, disks: RunDisks) -> None:
        self.disks = disks
        self.cluster = cluster
        self.clock = cluster.clock
        self.plan = run.plan
        self.served = served
        self.api = RestoredApi(cluster, run.plan, [server.host for server in served.fully_queried], disks.attempt)
        self.began_s = self.clock.monotonic()
        self.restored_s = run.result.up_at_s or self.clock.steady_time()
        self.total = 0
        self.dead_disk_nodes: set[str] = set()
        self.pages_of_pods = 0
        self.containers: dict[str, Collection[str]] = {}
        self.shortfalls: dict[WorkloadName, Shortfall] = {}
        self.failing_webhooks: tuple[FailingWebhook, ...] = ()
        self.unchecked: list[str] = []
        self.delayed = [leader for leader in run.plan.leaders if leader.old_failover_delay_s is not None]
        self.reset_delays: list[str] = []
        self.released: list[str] = []
        self.blind_nodes: Sequence[str] = served.blind_nodes
        self.has_ended = False

    def health(self) -> ApplicationHealth:
        # A failure may pass until the wait ends. And it is old, unless the plan knows which workloads were ready.
        counts_failures = self.has_ended and bool(ready_workloads(self.plan))
        summary = summarize(self.total, self.shortfalls.values(), counts_failures=counts_failures)
        health = replace(
            summary,
            failing_webhooks=self.failing_webhooks,
            unchecked=tuple(self.unchecked),
            dead_disk_nodes=tuple(sorted(self.dead_disk_nodes)),
            reset_delays=tuple(self.reset_delays),
            released=tuple(self.released),
            blind_nodes=tuple(self.blind_nodes),
            waited_s=self.clock.monotonic() - self.began_s,
        )
        return _with_later_writes(health, self.disks)

    async def find_mended(self) -> None:
        health = self.health()
        jobs = awaiting_jobs(self.plan, health)
        self.released += await _find_released(self.api, fenced_databases(self.plan, health), jobs)
        self.blind_nodes = await _find_blind_nodes(
            self.api, self.blind_nodes, self.clock.steady_time() - self.restored_s
        )

    async def for_workloads(self) -> None:
        last_starting_s = self.began_s
        while True:
            polled_s = self.clock.monotonic()
            outlooks = await self._poll()
            now_s = self.clock.monotonic()
            if PodOutlook.STARTING in outlooks:
                last_starting_s = now_s
            elif PodOutlook.BLOCKED not in outlooks and PodOutlook.UNREPORTED not in outlooks:
                return
            deadline_s = min(self.began_s + LIMIT_S, last_starting_s + GRACE_PERIOD_S)
            if now_s >= deadline_s or self.cluster.stop.requested:
                return
            if not self.served.ready_nodes:  # no pod can start
                return
            pause_s = max(_POLL_S, now_s - polled_s)  # limit the load on a large cluster
            await self.clock.sleep(min(pause_s, deadline_s - now_s))

    async def for_webhooks(self) -> None:
        self.cluster.reporter.step(_LABEL, _LABEL, "waiting", "testing the admission webhooks")
        dead = self.plan.applications.dead_webhooks if self.plan.applications else ()
        self.failing_webhooks, unchecked = await check_webhooks(self.api, dead)
        if not all(webhook.was_dead for webhook in self.failing_webhooks):  # endpoints lag behind the pods' readiness
            await self.clock.sleep(_POLL_S)
            self.failing_webhooks, unchecked = await check_webhooks(self.api, dead)
        self.unchecked += unchecked

    async def _poll(self) -> Collection[PodOutlook]:
        try:
            await self._evaluate_workloads()
        except ListError as error:
            self.unchecked = [f"the workloads cannot be listed: {error}"]
            self.api.use_next_host()
            return (PodOutlook.BLOCKED,)
        self.unchecked = []
        health = self.health()
        progress = (describe_progress(health), *map(describe_workload, health.not_back[:1]))
        self.cluster.reporter.step(_LABEL, _LABEL, "waiting", "; ".join(progress))
        outlooks = {*shortfall.outlooks for shortfall in self.shortfalls.values()}
        return outlooks | {PodOutlook.BLOCKED} if self.delayed else outlooks

    async def _evaluate_workloads(self) -> None:
        await self.disks.detach_unmounted(self.api)
        live = unlisted_workloads(ready_workloads(self.plan))
        for kind in WORKLOAD_KINDS:
            workloads = await self.api.read_all(f"/apis/apps/v1/{kind.lower()}s", partial(read_workload, kind))
            live |= {workload.key: workload for workload in workloads}
        expected = expected_pods(ready_workloads(self.plan), live)
        total = len(expected)
        delayed = [*workloads_of(leader) for leader in self.delayed]
        if len(self.shortfalls) < self.pages_of_pods and not (delayed or self.disks.open):  # this takes fewer requests
            expected = {key: count for key, count in expected.items() if key in self.shortfalls}
            pods = await self._read_pods_of([live[key] for key in expected if key in live])
        else:
            pods = await self.api.read_all("/api/v1/pods", read_pod)
            self.pages_of_pods = len(pods) // PAGE_SIZE
        now_s = self.api.now_s
        restored_s = now_s - (self.clock.steady_time() - self.restored_s)
        kept = frozenset(self.plan.placement.kept_pods if self.plan.placement else ())
        hosts = Hosts(dict(self.containers), frozenset(self.served.silent_nodes), restored_s, now_s, kept_pods=kept)
        if ready_workloads(self.plan):  # otherwise no failure counts, so the wait need not outlast a passing one
            hosts = replace(hosts, relist_s=RELIST_S)
        await self._query_hosts(unconfirmed_nodes({*expected, *delayed}, pods, hosts))
        warnings = await self._read_warnings(unstarted_namespaces(expected, pods), restored_s)
        self.disks.open = [with_pods(moved, pods) for moved in self.disks.open]
        self.dead_disk_nodes = {pod.node for pod in pods if pod.claims}.intersection(hosts.dead_nodes)
        hosts = replace(hosts, containers=self.containers, warnings=warnings, stuck_claims=self.disks.stuck_claims)
        doubts = doubts_about(ready_workloads(self.plan)) | disk_doubts(self.disks.open, pods)
        shortfalls = find_shortfalls(expected, live, pods, hosts, doubts)
        problems = await find_database_problems(self.api, expected, hosts)
        self.shortfalls = with_databases(shortfalls, expected, problems)
        self.total = total
        await self._reset_delays(pods, hosts)

    async def _read_warnings(self, namespaces: Sequence[str], since_s: float) -> dict[tuple[str, str], str]:
        """Only Events say why a volume cannot be attached or mounted. Older ones come from the snapshot."""
        latest: dict[tuple[str, str], str] = {}
        for namespace in namespaces[:MAX_LISTED]:
            path = f"/api/v1/namespaces/{quote(namespace, safe='')}/events"
            with suppress(ListError):
                events = await self.api.read_all(path, read_warning, fieldSelector=_POD_WARNINGS)
                latest |= {(namespace, event.pod): event.text for event in sorted(events) if event.at_s >= since_s}
        return latest

    async def _reset_delays(self, pods: Sequence[LivePod], hosts: Hosts) -> None:
        for leader in self.delayed.copy():
            if is_primary_ready(leader, pods, hosts) and await reset_failover_delay(self.api, leader):
                self.delayed.remove(leader)
                self.reset_delays.append(leader.name)

    async def _read_pods_of(self, workloads: Sequence[LiveWorkload]) -> list[LivePod]:
        pods: list[LivePod] = []
        for workload in workloads:
            path = f"/api/v1/namespaces/{quote(workload.key.namespace, safe='')}/pods"
            selected = await self.api.read_all(path, read_pod, labelSelector=workload.selector)
            pods += [pod for pod in selected if pod.workload == workload.key]  # selectors may overlap
        return pods

    async def _query_hosts(self, nodes: Collection[str]) -> None:
        """Bring ``containers`` up to date for these Nodes."""
        # Only the plan's inventory always has the Node names: `resume` may not have queried the hosts for them.
        node_by_host = {host.name: host.node for host in (*self.cluster.inventory.hosts, *self.plan.inventory.hosts)}
        hosts = (*self.cluster.inventory.hosts_to_stop, *self.cluster.inventory.workers)
        names = [host.name for host in hosts if host.name in self.cluster.remotes and node_by_host[host.name] in nodes]
        responses = await asyncio.gather(*(read_container_ids(self.cluster, name) for name in names))
        for name, ids in zip(names, responses, strict=True):
            if ids is None:  # with an outdated list, the status of a newer container would look stale
                self.containers.pop(node_by_host[name], None)
            else:
                self.containers[node_by_host[name]] = ids


async def _were_gaps_seen(cluster: Cluster, plan: Plan) -> bool:
    """Let a run exit with 21 only once for what a missing key left unedited: nothing shows whether it was checked."""
    for host in _masters(cluster, plan):
        path = f"{plan.inventory.host(host).paths.state}/{plan.run}/{_GAPS_SEEN}"
        with suppress(HostReadError):
            if await read_bytes(cluster.remotes[host], path):
                return True
    return False


async def _mark_gaps_seen(cluster: Cluster, plan: Plan, attempt: str) -> None:
    """Ignore a failure, after which the next `resume` exits with 21 again."""
    pushes = (push_run_file(cluster, plan, attempt, host, _GAPS_SEEN, b"yes\n") for host in _masters(cluster, plan))
    await optional(asyncio.gather(*pushes), QUERY_S)


def _masters(cluster: Cluster, plan: Plan) -> list[str]:
    return [host for host in plan.masters if host in cluster.remotes and host not in cluster.late]


async def _find_released(api: RestoredApi, fenced: Sequence[Leader], jobs: Collection[str]) -> list[str]:
    """Return the subjects of the databases and Jobs that are no longer held back, or no longer exist.

    What cannot be read counts as still waiting.
    """
    released = []
    for leader in fenced:
        path, name = locate_report(leader)
        with suppress(ListError):
            reports = await api.read_all(
                path, partial(read_report, leader.system), fieldSelector=f"metadata.name={name}"
            )
            if not any(report.is_fenced for report in reports):
                released.append(leader.subject)
    for namespace in sorted({job.partition("/")[0] for job in jobs}):
        with suppress(ListError):
            names = await api.read_all(
                f"/apis/batch/v1/namespaces/{quote(namespace, safe='')}/jobs", suspended_job_name
            )
            suspended = {f"{namespace}/{name}" for name in names if name}
            released += [f"Job {job}" for job in jobs if job.startswith(f"{namespace}/") and job not in suspended]
    return released


async def _find_blind_nodes(api: RestoredApi, suspects: Sequence[str], restored_ago_s: float) -> Sequence[str]:
    if not suspects:
        return ()
    try:
        pods = await api.read_all("/api/v1/pods", read_pod)
    except ListError:
        return suspects
    return still_blind(set(suspects), pods, api.now_s - restored_ago_s)
