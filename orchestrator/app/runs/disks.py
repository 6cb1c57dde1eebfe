"""Look after the moved disks during an attempt. Nothing here halts the run: the result reports what remains."""

import asyncio
from collections.abc import Collection, Sequence

from orchestrator.app.runs.later_moves import correct_later_moves
from orchestrator.app.runs.later_placement import LaterPlacement, keep_later_placement
from orchestrator.app.runs.later_work import keep_later_work
from orchestrator.app.runs.restored_api import RestoredApi
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.core.applications.carried import describe_carried
from orchestrator.core.applications.later_work import LaterWork, describe_unknown_work
from orchestrator.core.health.disks import ATTACHMENTS_PATH, read_attachment, still_open
from orchestrator.core.health.lists import ListError
from orchestrator.core.hosts.api_calls import ApiRequest
from orchestrator.core.hosts.disks import parse_disk_uses
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.applications import MovedDisk
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.plan.disks import describe_later_record
from orchestrator.core.runs.result import RunResult
from orchestrator.core.timeouts import QUERY_S
from orchestrator.core.verification.api_queries import api_server_queries
from orchestrator.errors import OrchestratorError
from orchestrator.kubernetes.attachments import CsiDisk, new_attachment

_POLL_S = 1.0
"""A released pod asks for its disk at once, and each refusal doubles the attacher's delay."""


class RunDisks:
    """``open`` has the disks that the restored data does not record correctly.

    ``written`` describes what the run has changed beyond its plan's steps. ``work`` has its writes to Jobs, CronJobs
    and PVs. ``lacking_keys`` is as in `ApplicationHealth`.
    """

    def __init__(self, cluster: Cluster, plan: Plan, attempt: str) -> None:
        self._cluster = cluster
        self._plan = plan
        self._detached: set[str] = set()
        self._has_later_moves = False
        self._placed: Sequence[str] = ()
        self.open = [moved for moved in plan.moved_disks if moved.is_open]
        self.attempt = attempt
        self.written: list[str] = []
        self.unchecked: list[str] = []
        self.work = LaterWork()
        self.lacking_keys = list(plan.applications.lacking_keys if plan.applications else ())
        self.absent_nodes: set[str] = set()
        self.departed_nodes: list[str] = []

    @property
    def stuck_claims(self) -> frozenset[str]:
        """The PVCs that only the operator can repair."""
        connected = {host.node for host in self._plan.inventory.hosts if host.name in self._cluster.remotes}
        return frozenset(moved.claim for moved in self.open if moved.stale or moved.unrecorded.keys() - connected)

    def add_suspects(self, error: OrchestratorError) -> None:
        """List what was carried over, if an API server cannot read it. Our decoder may have missed some damage."""
        lines = describe_carried(error.message, (*self._plan.writes, *self.work.writes), self._placed)
        error.message = "\n  ".join((error.message, *lines))

    async def add_later_moves(self, late: Collection[str]) -> None:
        if self._has_later_moves:
            return
        self._has_later_moves = True
        # First, because a disk can only be recorded for a Node and a PV that exist.
        placed = await optional(keep_later_placement(self._cluster, self._plan, self.attempt, late), QUERY_S)
        if isinstance(placed, Unavailable):
            placed = LaterPlacement(doubt=placed.reason)
        self.absent_nodes.update(placed.absent_nodes)
        self.departed_nodes += placed.departed_nodes
        self._placed = placed.written
        self.written += placed.written
        if placed.doubt:
            nodes = "a newer Node may be missing until you restart its kubelet"
            self.unchecked.append(f"{nodes}, and a pod that moved after the plan may have run twice: {placed.doubt}")
        work = await optional(keep_later_work(self._cluster, self._plan, self.attempt, late), QUERY_S)
        if isinstance(work, Unavailable):
            work = LaterWork(gaps=(describe_unknown_work(self._plan, work.reason),))
        self.work = work
        self.lacking_keys += work.lacking_keys
        later = await optional(correct_later_moves(self._cluster, self._plan, self.attempt, late), QUERY_S)
        if isinstance(later, Unavailable):
            self.unchecked.append(f"a disk that moved after the plan may be mounted wrongly: {later.reason}")
        else:
            self.open += [moved for moved in later.moved_disks if moved.is_open]
            self.written += [describe_later_record(moved) for moved in later.moved_disks if moved.recorded is not None]
            self.lacking_keys += later.lacking_keys
            self.unchecked += [f"disks moved after the plan; {line}" for line in later.unknown]

    async def detach_meanwhile(self, result: RunResult) -> None:
        """Run until cancelled. A batch of workers may wait for the very pod that needs a disk."""
        hosts = [host for host in api_server_queries(self._plan) if host not in self._cluster.late]
        api = RestoredApi(self._cluster, self._plan, hosts, self.attempt)
        while hosts:
            if result.up_at_s is not None:
                await self.detach_unmounted(api)
            await self._cluster.clock.sleep(_POLL_S)

    async def detach_unmounted(self, api: RestoredApi) -> None:
        """Detach the disks that Kubernetes does not know of, from the hosts that confirm that they are unmounted."""
        if not any(moved.needs_only_detach or moved.is_suspected for moved in self.open):
            return
        try:
            attachments = await api.read_all(ATTACHMENTS_PATH, read_attachment)
        except ListError:
            api.use_next_host()
            return
        self.open = still_open(self.open, attachments, self._detached)
        waiting = [moved for moved in self.open if moved.needs_only_detach]
        nodes = {*moved.unrecorded for moved in waiting}
        mounts: dict[str, set[CsiDisk]] = {}
        hosts = [host for host in self._plan.inventory.hosts if host.node in nodes]
        await asyncio.gather(*(self._read_mounts(host, mounts) for host in hosts if host.name in self._cluster.remotes))
        for moved in waiting:
            # For a moment, the attacher may ask for the disk. Some drivers would take it from a host that mounts it.
            if all(node in mounts and moved.disk not in mounts[node] for node in moved.unrecorded):
                for node in moved.unrecorded:
                    await self._detach(api, moved, node)
        self.open = still_open(self.open, attachments, self._detached)

    async def _read_mounts(self, host: Host, mounts: dict[str, set[CsiDisk]]) -> None:
        output = await self._cluster.query(host.name, Script(file="observe/disks.sh", timeout_s=QUERY_S))
        uses = parse_disk_uses(parse_facts(output.text))
        if uses is not None and not output.failure:
            mounts[host.node] = {use.disk for use in uses if use.is_mounted}

    async def _detach(self, api: RestoredApi, moved: MovedDisk, node: str) -> None:
        name = moved.disk.attachment_name(node)
        attachment = new_attachment(moved.disk, moved.volume, node, moved.unrecorded[node])
        creation = ApiRequest("POST", ATTACHMENTS_PATH, attachment)
        response = await api.send(creation, ApiRequest("DELETE", f"{ATTACHMENTS_PATH}/{name}"))
        if response.is_success:
            self._detached.add(name)
            self.written.append(f"a request to detach the unmounted disk of PV {moved.volume} from {node}")
            self._cluster.reporter.note(f"detaching the unmounted disk of PV {moved.volume} from {node}")
