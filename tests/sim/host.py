"""One simulated machine: its disk, its units, its etcd pod, and the actions that laptops send to it."""

import asyncio
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Protocol

from tests.sim.actions import HostActions, ScriptCall
from tests.sim.clock import FOREVER_S
from tests.sim.disk import Disk
from tests.sim.history import EMPTY, HALF, RESTORED, MemberHistory, from_file, to_file
from tests.sim.pods import SimPods
from tests.sim.units import DOCKER, KUBELET, SOCKET, SimUnits

STATE = "/var/lib/orchestrator"
VOLUME = "/mnt/master-pd"
DATA = f"{VOLUME}/etcd"
MEMBER = f"{DATA}/member"
DB, WAL = f"{MEMBER}/snap/db", f"{MEMBER}/wal/0.wal"
RESTORE_DB = f"{DATA}/restore.db"
BOOT_S = 20.0
DOCKER_CLIENT_INTERVAL_S = 5
POD_S, RESTORE_S = 1.0, 2.0


@dataclass(frozen=True, slots=True)
class VendorBehaviour:
    """Undocumented behaviour of the vendor's software. The defaults are the worst case."""

    ignores_restore: bool = False
    leaves_restore_db: bool = False
    keeps_old_data: bool = False
    live_restore: bool = False  # Docker's option that keeps containers running without the daemon
    pods_outlive: bool = True  # workers' containers outlive Docker too, because nothing checks that option there
    api_outlives: bool = True  # an API server that hangs at shutdown outlives Docker; only our signal kills it
    late_api_s: float | None = None  # an API server that was being created starts this late, and exits without etcd
    late_api_lifetime_s: float = 20.0
    has_pods: bool = False  # the workers run the applications of `pods.py`
    parks: bool = False  # their plan parks the database, which needs the bump of the manual strategy
    replaces_pod: bool = False  # one of them moves after the plan
    fresh_token: bool = False
    idle: bool = False  # the manual strategy restores, so the vendor's software does not


class HostObserver(Protocol):
    """Receives the host events that violate an invariant if they occur at the wrong time."""

    def on_etcd_start(self, host: SimHost) -> None: ...

    def on_action_start(self, host: str, call: ScriptCall) -> None: ...


@dataclass(slots=True)
class Pod:
    """The etcd pod, which restores a scheduled snapshot and then runs etcd."""

    ready_at_s: float
    restores: bool
    etcd: MemberHistory | None = None


@dataclass(slots=True)
class ApiServer:
    """One API server process. Its port closes when etcd stops or on a signal. Its cache never changes."""

    cached_log: str
    port_is_open: bool = True


class SimHost:
    """A master or a worker. Its state changes only through ``reboot``, clock ticks and the scripts that it runs."""

    def __init__(self, name: str, *, is_master: bool, vendor: VendorBehaviour, witness: HostObserver) -> None:
        self.name = name
        self.is_master = is_master
        self.vendor = vendor
        self.disk = Disk()
        self.units = SimUnits(self.disk)
        self.actions = HostActions(self.disk, STATE, lambda call: witness.on_action_start(name, call))
        self.pod: Pod | None = None
        self.api: ApiServer | None = None
        self.pods = SimPods(name)
        self.is_up = True
        self.is_reachable = True
        self.booted_at_s = 0.0
        self.alive_at_s = 0.0
        self.pods_since_s = 0.0
        self.data_step = ""
        self.data_version = ""  # of the old data; empty if it cannot be read
        self.error_messages: dict[str, str] = {}  # with which etcd exits, by the raft log of its data
        self.last_words = ""
        self._boots_at_s = 0.0
        self.first_inode = 0
        self._observer = witness

    @property
    def responds(self) -> bool:
        """Return True if the laptop can reach this host."""
        return self.is_up and self.is_reachable

    @property
    def etcd(self) -> MemberHistory | None:
        return self.pod.etcd if self.pod else None

    @property
    def log(self) -> str:
        """Return the raft log that this host's etcd serves, or an empty string if etcd is not running."""
        return self.pod.etcd.log if self.pod and self.pod.etcd else ""

    def set_etcd(self, history: MemberHistory) -> None:
        """Set the data of a running member."""
        assert self.pod
        self.pod.etcd = history

    @property
    def pods_run(self) -> bool:
        """Return True if this is a master whose pods, including the API server, are running."""
        return self.is_master and self.etcd is not None

    @property
    def was_stopped_by_run(self) -> bool:
        """Return True if the run that holds the host has started to stop Docker, and etcd is not running."""
        steps = f"{STATE}/{self.disk.text(f'{STATE}/hold')}/steps/down.unit.docker"
        return self.etcd is None and any(path.endswith("/started") for path in self.disk.files_under(steps))

    def member_data(self) -> MemberHistory | None:
        """Return the data in this master's member directory, whether or not etcd is running."""
        if self.etcd:
            return self.etcd
        try:
            return self.load(MEMBER) if self.disk.is_file(DB) else None
        except ValueError:  # incomplete
            return None

    def load(self, member: str) -> MemberHistory:
        """Return the data that etcd reads from a member directory. Without a WAL, etcd starts with wrong data."""
        history = from_file(self.disk.read(f"{member}/snap/db"))
        if not self.disk.is_file(f"{member}/wal/0.wal"):
            return replace(history, log=HALF)
        return replace(history, log=self.disk.text(f"{member}/wal/0.wal"))

    @contextmanager
    def working_on_data(self, step: str) -> Iterator[None]:
        """Mark the period in which an action reads or changes etcd's files."""
        self.data_step = step
        try:
            yield
        finally:
            self.data_step = ""

    # --- power ------------------------------------------------------------------------------------------

    def reboot(self, now_s: float, *, graceful: bool = False) -> None:
        """Kill all processes at once, and boot ``BOOT_S`` seconds later."""
        self._stop_pod()
        self.api = None
        self.pods_since_s = now_s
        self.pods.running = set()
        self.pods.mounted = set()
        if not graceful:
            self.disk.cut_power()
        self.actions.power_off()
        self.units.power_off()
        self.data_step = ""
        self.is_up = False
        self._boots_at_s = now_s + BOOT_S

    def destroy(self) -> None:
        self.reboot(FOREVER_S)

    def tick(self, now_s: float) -> None:
        """Let one second pass."""
        if not self.is_up:
            if now_s < self._boots_at_s:
                return
            self.is_up, self.booted_at_s = True, now_s
            self.units.boot(now_s)
        self.units.supervise(now_s, docker_has_client=int(now_s) % DOCKER_CLIENT_INTERVAL_S == 0)
        self.stop_containers()
        if not self.is_master:
            return
        if self.pod is None and self.units.is_active(DOCKER) and self.units.is_active(KUBELET):
            self._start_pod(now_s)
        elif self.pod and self.pod.etcd is None and now_s >= self.pod.ready_at_s:
            self._run_etcd(self.pod)
        elif self.pod and self.pod.etcd and self.api is None and self.units.is_active(KUBELET):
            self.api = ApiServer(self.pod.etcd.log)

    def stop_containers(self) -> None:
        """Stop the containers if Docker has stopped, unless live-restore is set."""
        if self.pod and not self.units.is_active(DOCKER) and not self.vendor.live_restore:
            if self.vendor.late_api_s is not None:
                asyncio.get_running_loop().call_later(self.vendor.late_api_s, self._run_late_api, ApiServer(self.log))
            self._stop_pod()
            self._stop_api()

    def kill_etcd(self) -> None:
        """Kill etcd with a signal, regardless of Docker."""
        if self.etcd:
            self._stop_pod()

    def _run_late_api(self, late: ApiServer) -> None:
        """Start an API server that has cached the old data. It exits if no etcd responds."""

        def exit_without_etcd() -> None:
            if self.api is late and not self.etcd:
                self.api = None

        if self.is_up and not self.api and not self.pod:
            self.api = late
            asyncio.get_running_loop().call_later(self.vendor.late_api_lifetime_s, exit_without_etcd)

    def _stop_api(self) -> None:
        if self.api and self.vendor.api_outlives:
            self.api.port_is_open = False
        else:
            self.api = None

    def wake_docker(self, now_s: float) -> None:
        """Start Docker through socket activation, as any `docker` command does."""
        if self.units.is_active(SOCKET):
            self.units.start(DOCKER, now_s)

    # --- the pod ----------------------------------------------------------------------------------------

    def _start_pod(self, now_s: float) -> None:
        restores = self.disk.is_file(RESTORE_DB) and not self.vendor.ignores_restore
        self.pod = Pod(now_s + (RESTORE_S if restores else POD_S), restores)
        self._observer.on_etcd_start(self)
        if restores:
            if self.vendor.keeps_old_data and self.disk.is_file(DB):
                self.disk.move(MEMBER, f"{DATA}/member.old-{int(now_s)}")
            self.disk.remove(MEMBER)
            self.disk.create(DB, self.disk.read(RESTORE_DB))  # incomplete: the WAL is written last

    def _run_etcd(self, pod: Pod) -> None:
        try:
            if pod.restores and self.disk.is_file(RESTORE_DB):
                self._restore()
            if not self.disk.is_file(DB):
                self.disk.create(DB, to_file(MemberHistory("new", EMPTY, ())))
                self.disk.create(WAL, EMPTY)
            etcd = self.load(MEMBER)
            if error_message := self.error_messages.get(etcd.log):
                self.last_words = f"{asyncio.get_running_loop().time()} stderr F panic: {error_message}"
                self.pod = None
            else:
                self.last_words = ""
                pod.etcd = etcd
        except ValueError:  # a partial snapshot or a damaged database: the pod exits and restarts
            self.pod = None

    def _restore(self) -> None:
        snapshot = self.disk.read(RESTORE_DB)
        old = from_file(snapshot)
        token = f"{zlib.crc32(snapshot):x}" if self.vendor.fresh_token else old.cluster_id
        self.disk.write(DB, to_file(replace(old, cluster_id=token, log=RESTORED)))
        self.disk.create(WAL, RESTORED)
        if not self.vendor.leaves_restore_db:
            self.disk.remove(RESTORE_DB)

    def _stop_pod(self) -> None:
        """Stop the pod, whatever the cause. The member keeps all acknowledged writes for its next start."""
        if self.etcd:
            self.disk.write(DB, to_file(self.etcd))
        self.pod = None
