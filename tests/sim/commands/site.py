"""The use cases of `restore`, `resume` and the undos on simulated hosts, with real snapshot files.

Stand-ins replace the hosts' facts, the download of a database, the check of the API servers and the HTML report. The
simulator's invariants are off, because they know only one snapshot.
"""

import asyncio
import gzip
import sys
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp
from unittest.mock import AsyncMock, Mock

import pytest

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.restore.commands import PreviewRequest, RestoreRequest, preview_restore, restore
from orchestrator.app.restore.request import PlanRequest
from orchestrator.app.runs import execute, served
from orchestrator.app.runs.execute import RunOptions
from orchestrator.app.runs.listing import read_status
from orchestrator.app.session import confirm
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.app.session.terminal import stop_on_signals
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.app.sources.remote_snapshot import RemoteSnapshotJob
from orchestrator.app.stale_runs import aborting_if_stale
from orchestrator.app.stored_runs.apply import ApplyRequest, apply
from orchestrator.app.stored_runs.restart_workers import RestartRequest, restart_workers
from orchestrator.app.stored_runs.resume import ResumeRequest, resume
from orchestrator.app.stored_runs.undo import UndoRequest, undo_run
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.inventory.declared import Restart, Volumes
from orchestrator.core.model.baseline import DirectoryId
from orchestrator.core.model.outcome import Failure, Output
from orchestrator.core.model.plan import parse_plan
from orchestrator.core.verification.api_check import ApiCheckResult
from orchestrator.core.verification.api_queries import ApiServerResponses
from orchestrator.distros import KUBLR
from orchestrator.ports import Connections, HostReadError
from tests.sim import manual
from tests.sim.clock import VirtualClock, run_in_virtual_time
from tests.sim.cluster import SimDistro, make_world, with_data_entries, with_login
from tests.sim.commands.objects import WAL_SEGMENT, ObjectStore, list_remains
from tests.sim.commands.shop import AWAY, HOME, Shop
from tests.sim.faults import LaptopLink
from tests.sim.history import MemberHistory, from_file, to_file
from tests.sim.host import DB, MEMBER
from tests.sim.host_scripts import ACTIONS
from tests.sim.probes import PROBES, http_response, list_changes
from tests.sim.remote import SimRemote
from tests.support import builders
from tests.support.facts_text import facts_text

_SILENT_SCRIPTS = (
    "backup/sweep.sh",
    "observe/contents.sh",
    "observe/earlier_data.sh",
    "observe/existing.sh",
    "observe/is_program.sh",
    "observe/pods.sh",
    "observe/sudo.sh",
    "observe/symptoms.sh",
    "observe/wal.sh",
    "resolve/is_resolved.sh",
)
"""Their output is empty, which the product treats as unknown."""
_NO_ROUTE = Output(None, failure=Failure.UNREACHABLE, detail="no route to host")


def simulate(story, *, masters=1, workers=2, park=True, volumes=Volumes.NONE, strategy="manual"):
    """Return the result of ``story(site)``."""
    inventory = builders.inventory(masters, workers, volumes=volumes, restart=Restart.SERVICES, batch=2)
    pods = inventory.policies.pods.model_copy(update={"park": park})
    inventory = inventory.model_copy(update={"policies": inventory.policies.model_copy(update={"pods": pods})})

    async def run():
        with TemporaryDirectory() as directory, pytest.MonkeyPatch.context() as patch:
            return await story(Site(inventory, strategy, Path(directory), patch))

    return run_in_virtual_time(run())


class Site:
    """A cluster and its operator. ``events`` has what happens, once, at the "confirmation" or as a phase begins.

    It may also happen during a "download". ``facts`` replaces facts of every master, and ``kubelets`` those of a
    worker. The hosts in ``silent`` do not accept a login.
    """

    def __init__(self, inventory, strategy, directory, patch):
        self.strategy = strategy
        self.directory = directory
        self.patch = patch
        self.world = make_world(inventory=inventory)
        self.world.start_ticking()
        self.store = ObjectStore(self.world)
        self.shop = Shop()
        self.events = {}
        self.shown_plan = None
        self.confirm = None
        self.notes = []
        self.downloads = 0
        self.download_s = 0
        self.facts = {}
        self.etcd_settings = {}
        self.kubelets = {}
        self.silent = set()
        self._published = {}
        self._add_scripts()
        self._add_stand_ins()
        self._use_new_laptop()

    def publish(self):
        """Write the applications' changes to etcd, if it runs."""
        values = self.shop.values()
        keys = sorted({*values, *self._published})
        if self.world.quorum():
            self.store.write({key: values.get(key) for key in keys if values.get(key) != self._published.get(key)})
        self._published = values

    async def change(self, change):
        await asyncio.sleep(10)
        self.change_now(change)

    def change_now(self, change):
        change(self.shop)
        self.publish()

    async def back_up(self):
        await asyncio.sleep(10)
        self.publish()
        (self.directory / "backup.db").write_bytes(self.store.snapshot_of(self.world.masters[0].etcd))

    def stop_etcd(self):
        for host in self.world.masters:
            host.kill_etcd()

    def destroy_etcd(self):
        self.stop_etcd()
        for host in self.world.masters:
            host.disk.write(DB, "damaged")

    def crash_laptop(self):
        self._link.disconnect()
        self._command.cancel()
        self._use_new_laptop()

    def send_signal(self, number):
        self._signals._handle(number)

    def _use_new_laptop(self):
        self.patch.setenv("XDG_STATE_HOME", mkdtemp(dir=self.directory))

    def _plan_request(self, *, protects=True, overrides=()):
        snapshot = SnapshotRequest.parse(str(self.directory / "backup.db"), None)
        overrides = frozenset({"quorum-healthy", *overrides})
        return PlanRequest(snapshot=snapshot, overrides=overrides, strategy=self.strategy, protects=protects)

    async def restore(self, **choices):
        request = RestoreRequest(self._plan_request(**choices), RunOptions())
        return await self._run(aborting_if_stale(restore), request)

    async def save_plan(self):
        await self._run(preview_restore, PreviewRequest(self._plan_request(), self.directory / "plan.json"))
        return parse_plan((self.directory / "plan.json").read_bytes())

    async def apply(self, plan):
        return await self._run(apply, ApplyRequest(plan, RunOptions()))

    async def undo(self, kind="rollback", run=None, *, dry_run=False, protects=True, overrides=()):
        return await self._run(undo_run, UndoRequest(kind, run, frozenset(overrides), RunOptions(), dry_run, protects))

    async def restart_workers(self, policy="", *, dry_run=False):
        return await self._run(restart_workers, RestartRequest(policy, dry_run=dry_run))

    async def status(self, run=None):
        return await self._run(read_status, run)

    async def resume(self, run=None):
        return await self._run(aborting_if_stale(resume), ResumeRequest(run, None, RunOptions()))

    async def _run(self, use_case, request):
        self.store.received = None
        self._link = LaptopLink()
        remotes = {name: _Remote(self.world, host, self._link) for name, host in self.world.hosts.items()}
        reporter = QuietReporter()
        reporter.phase = lambda name, *_: self._trigger(name)
        reporter.note = self.notes.append
        distro = _distro(self.world, self.facts, self.etcd_settings, self.kubelets)

        async def log_in(hosts, _):
            failures = dict.fromkeys(self.silent.intersection(hosts), _NO_ROUTE)
            return Connections({host: remotes[host] for host in hosts if host not in failures}, failures)

        connections = await log_in(list(remotes), True)
        cluster = Cluster(
            self.world.inventory, distro, builders.scripts(), connections, VirtualClock(), reporter, log_in=log_in
        )
        cluster.stream = self._stream_database
        session = replace(Session.on(cluster), confirm=self.confirm)

        async def command():
            self._signals = stop_on_signals(cluster.stop)
            return await use_case(request, session)

        async with session.cleanup:
            session.cleanup.callback(self._link.disconnect)
            self._command = asyncio.ensure_future(command())
            return await self._command

    def _trigger(self, moment):
        if event := self.events.pop(moment, None):
            event()

    def _add_scripts(self):
        def report_host(host, call):
            return facts_text(self.shop.host_facts(host.name))

        scripts = {
            **dict.fromkeys(_SILENT_SCRIPTS, lambda *_: ""),
            "api/parked.sh": self.store.list_or_bind_parked,
            "backup/database.sh": _copy_database,
            "down/replaced.sh": self.store.record_changes,
            "observe/containers.sh": report_host,
            "observe/disks.sh": report_host,
            "observe/host_pods.sh": report_host,
            "observe/leaders.sh": self.store.elect_controllers,
            "observe/list.sh": self.store.list_objects,
            "observe/live_keys.sh": self.store.list_keys,
            "observe/live_values.sh": self.store.read_values,
            "observe/nodes.sh": self.store.list_nodes,
            "observe/pods_and_transfer.sh": report_host,
            "observe/postgres.sh": lambda *_: facts_text(self.shop.servers()),
            "observe/remains.sh": list_remains,
            "recover/ask.sh": self.store.patch_database,
            "start/transactions.sh": self.store.transact,
        }
        for name, script in scripts.items():
            self.patch.setitem(PROBES, name, _printing(script))
            self.patch.setitem(ACTIONS, name, _printing(script))
        self.patch.setitem(PROBES, "observe/recheck.sh", _printing(self._report_current_data))
        self.patch.setitem(ACTIONS, "stage/restore.sh", self._restore_file)
        self.patch.setattr("tests.sim.host.from_file", self._open_in_pod)

    def _report_current_data(self, host, call):
        distro = _distro(self.world, self.facts, self.etcd_settings, self.kubelets)
        view = distro.read_host(self.world.inventory.host(host.name), {}, 0)
        facts = {"changes": list_changes(host, call["state"])}
        if call["encryption"]:
            facts["encryption_rules"] = _rules_text(view.member.trust)
        if directory := view.volume.directory:
            facts["directory_id"] = f"{directory.inode} {directory.path}"
        if live := view.member.live:
            members = [{"id": 1, "name": name, "peerURLs": urls} for name, urls in live.members.items()]
            facts["peer_version"] = http_response({"etcdserver": live.version, "etcdcluster": "3.5.0"})
            facts["peer_members"] = http_response(members, f"X-Etcd-Cluster-Id: {live.cluster_id}\r\n")
            facts["client_health"] = http_response({"health": str(live.has_quorum).lower()})
            facts["client_revision"] = f"revision {live.revision}"
        return facts_text(facts)

    def _open_in_pod(self, file):
        """Kublr's pod restores a real snapshot, and otherwise reads the simulator's JSON."""
        return from_file(file) if file.isascii() else self.store.restore(file)

    async def _restore_file(self, world, host, call):
        history = self.store.restore(host.disk.read(call["snapshot"]), int(call["bump"] or 0))
        host.disk.write("/converted", to_file(history))
        return await manual.restore(
            world, host, replace(call, values={**call.values, "snapshot": "/converted", "bump": ""})
        )

    def _add_stand_ins(self):
        nodes = dict.fromkeys((HOME, AWAY), "Ready")
        server = ApiServerResponses(host="master-1", readyz="ok", nodes=nodes, renewed=tuple(nodes))
        use = self.patch.setattr
        use(served.ControlPlaneCheck, "run", AsyncMock(return_value=None))
        use(execute, "query_api_servers", AsyncMock(return_value=(server,)))
        use(served, "evaluate_api_servers", lambda *_: ApiCheckResult(answers=(server,), ready_nodes=2))
        use(execute, "write_attempt_report", lambda *_: None)
        use(RemoteSnapshotJob, "download", lambda *arguments: self._download(*arguments))
        use("orchestrator.adapters.stores.spool.temporary_spool", self._temporary_spool)
        use(asyncio, "to_thread", _call_at_once)
        use(MemberHistory, "hash_kv", lambda history, _: int(history.latest_value("hash") or 1))
        use("orchestrator.app.session.terminal.record_signal", lambda *_, **__: None)
        use(sys, "stdin", Mock(isatty=lambda: True))
        use(confirm, "ask", self._confirm)
        use(confirm, "print_plan", self._show)
        for name in ("check", "on_etcd_start", "on_action_start", "record_command", "report_violation"):
            use(self.world.checker, name, lambda *_: None)

    @contextmanager
    def _temporary_spool(self, parent):
        """A real spool starts a process. This one's name begins with that of the directory above its parent."""
        with TemporaryDirectory(prefix=parent.parent.name, dir=self.directory) as directory:
            yield Spool(Path(directory))

    async def _download(self, job, spool, name):
        self.downloads += 1
        self._trigger("download")
        await asyncio.sleep(self.download_s)
        history = from_file(self.world.hosts[job.remote.name].disk.read(f"{job.directory}/safety.db"))
        spool.part_path(name).write_bytes(self.store.snapshot_of(history))

    async def _stream_database(self, host, command, max_bytes):
        self.downloads += 1
        self._trigger("download")
        await asyncio.sleep(self.download_s)
        database = self.world.hosts[host].disk.read(DB)
        if database == b"damaged":
            raise HostReadError(f"{host}: Input/output error")
        yield gzip.compress(self.store.snapshot_of(from_file(database)))

    def _show(self, console, preview):
        self.shown_plan = preview.plan

    async def _confirm(self, question):
        await asyncio.sleep(2)
        self._trigger("confirmation")
        return self.world.inventory.cluster


class _Remote(SimRemote):
    bytes_per_s = 100e6

    async def query(self, command):
        if command.argv[0] == "observe/wal_segment.sh":  # a simulated script prints only text
            return Output(0, WAL_SEGMENT)
        if command.argv[0] == "link":
            needed_s = len(command.script) / self.bytes_per_s
            await asyncio.sleep(min(needed_s, command.timeout_s))
            return Output(int(needed_s > command.timeout_s), b"")
        return await super().query(command)


def _distro(world, changed_facts, etcd_settings, kubelets):
    views = builders.masters(len(world.masters), quorum=True)
    tools = (RestoreTool(ToolLocation.HOST, "/usr/local/bin/etcdutl", "3.5.21"),)

    class Distro(SimDistro):
        def read_host(self, host, facts, clock_offset_s):
            reported = super().read_host(host, facts, clock_offset_s)
            if host.name not in views:
                machine = replace(views["master-1"].machine, hostname=host.name)
                return replace(reported, machine=machine, kubelet=kubelets.get(host.name, reported.kubelet))
            view = with_login(builders.self_contained(views[host.name]))
            view = replace(view, machine=replace(view.machine, kubectl="/usr/bin/kubectl"))
            master = world.hosts[host.name]
            live = None
            if master.etcd:
                live = replace(view.member.live, revision=master.etcd.revision, has_quorum=world.has_quorum(master))
            view = with_data_entries(view, master)
            if master.disk.is_file(DB):
                view = builders.altered(view, directory=DirectoryId(path=MEMBER, inode=str(master.disk.inode(DB))))
            view = builders.altered(view, config=replace(view.member.config, **etcd_settings), **changed_facts)
            return builders.altered(view, markers=reported.markers, live=live, tools=tools, owner="0:0 700 ?")

    return Distro(KUBLR.etcd, KUBLR.control, KUBLR.new_master_instructions, KUBLR.default_units)


def _rules_text(trust):
    lines = []
    for rule in trust.encryption or ():
        lines += ["resources", *(f"resource {name}" for name in rule.resources), "providers"]
        for key, fingerprints in rule.keys.items():
            provider, _, name = key.partition(" ")
            lines.append(f"provider {provider}")
            for fingerprint in fingerprints:
                lines += [f"name {name}", f"secret {fingerprint}"]
    return "\n".join(lines)


def _copy_database(host, call):
    host.disk.write(f"{call.run_dir}/safety.db", host.disk.read(call["database"]))
    return ""


def _printing(script):
    async def run(world, host, call):
        call.print_line(script(host, call))
        return 0

    return run


async def _call_at_once(function, *args, **kwargs):
    """Virtual time does not wait for a thread."""
    return function(*args, **kwargs)
