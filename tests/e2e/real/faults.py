"""Faults to inject into hosts during a run: power cuts, killed processes, network partitions and full disks."""

import threading
from dataclasses import dataclass, field

from harness.commands import run
from harness.real.cluster import RealCluster
from harness.real.hosts import log_progress
from harness.real.observers import first_starts

STATE = "/var/lib/orchestrator"
LAPTOP, REBOOT, FREEZE, CUT, FULL = "kill of the laptop", "reboot", "freeze", "cut network", "full disk"
KILLS = {
    "kill of kubelet": "kubelet",
    "kill of containerd": "containerd",
    "kill of etcd": "etcd",
    "kill of the API server": "kube-apiserver",
}
"""The faults that kill a process, each with the process name in /proc/PID/comm."""
LASTING = (REBOOT, FREEZE, CUT, FULL)
_AFTER_COMMIT = ("start", "api", "workers")


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault that starts ``after_s`` seconds into ``phase``. ``lasts_s`` is 0 for an instantaneous fault."""

    kind: str
    host: str
    phase: str
    after_s: float
    lasts_s: float = 0.0

    def __str__(self) -> str:
        where = f" on {self.host}" if self.host else ""
        lasts = f" for {self.lasts_s:.0f} s" if self.lasts_s else ""
        return f"{self.kind}{where}{lasts} in {self.phase}"


@dataclass(slots=True)
class Faults:
    """Injects faults, and ends the lasting ones on a timer."""

    real: RealCluster
    killed_starts: dict[str, int] = field(default_factory=dict)
    _lasting: list[threading.Timer] = field(default_factory=list)

    def prepare(self, faults: tuple[Fault, ...]) -> None:
        """Mount a small state disk on each host whose disk will be filled, because its real disk is this machine's."""
        for fault in faults:
            if fault.kind == FULL:
                self._shell(fault.host, f"mkdir -p {STATE} && mount -t tmpfs -o size=100m,mode=700 tmpfs {STATE}")

    def begin(self, fault: Fault) -> None:
        log_progress(f"fault: {fault}")
        if fault.kind == REBOOT:
            self.real.machines.kill(fault.host)
        elif fault.kind == FREEZE:
            run(["docker", "pause", self.real.machines.container(fault.host)])
        elif fault.kind == CUT:
            self._shell(fault.host, " && ".join(f"ip route add blackhole {half}" for half in self._halves()))
        elif fault.kind == FULL:
            self._shell(fault.host, f"dd if=/dev/zero of={STATE}/filler bs=1M 2>/dev/null; true")
        else:  # pkill fails if the run has already stopped that process
            self._remember_start(fault)
            self._shell(fault.host, f"pkill -9 -x {KILLS[fault.kind]}; true")
        if fault.lasts_s:
            self._lasting.append(threading.Timer(fault.lasts_s, self._end, (fault,)))
            self._lasting[-1].start()

    def wait(self) -> None:
        """Wait until every fault has ended."""
        while self._lasting:
            self._lasting.pop().join()

    def clean_up(self, faults: tuple[Fault, ...]) -> None:
        """Wait for the faults to end, and unmount the small disks."""
        self.wait()
        for fault in faults:
            if fault.kind == FULL:
                self._shell(fault.host, f"umount -l {STATE}")

    def _remember_start(self, fault: Fault) -> None:
        """Keep the start time by which `outlived` tells the restored control plane from the old one."""
        if fault.phase not in _AFTER_COMMIT or KILLS[fault.kind] != self.real.layout.starts_with:
            return
        if start := first_starts(self.real).get(fault.host):
            self.killed_starts[fault.host] = start

    def _end(self, fault: Fault) -> None:
        log_progress(f"end of fault: {fault}")
        if fault.kind in (REBOOT, FREEZE):
            self.real.machines.wake(fault.host)
        elif fault.kind == CUT:
            self._shell(fault.host, " && ".join(f"ip route del blackhole {half}" for half in self._halves()))
        else:
            self._shell(fault.host, f"rm {STATE}/filler")

    def _halves(self) -> tuple[str, str]:
        """Return the two halves of the subnet. Routes to them are more specific than the subnet's own route."""
        return f"{self.real.machines.subnet}.0/25", f"{self.real.machines.subnet}.128/25"

    def _shell(self, host: str, script: str) -> None:
        self.real.machines.shell(host, script)
