"""Finding pod containers on a host, and stopping those that predate a restart.

The processes are real. A `grep` stub reports their cgroups in the formats of both cgroup drivers.
"""

from __future__ import annotations

import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from orchestrator.core.proof.old_pods import ContainerAges, read_ages
from tests.integration.templates.host import RUN, WITHOUT_APPLETS, FakeHost
from tests.support.builders import scripts

BOOT = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
UID = "0a1b2c3d-0000-4000-8000-{:012d}"
STATIC_UID = "0123456789abcdef0123456789abcdef"
SYSTEMD = "/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod{}.slice/{}{:064x}.scope"
CGROUPFS = "/lab/kubepods/besteffort/pod{}/{}{:064x}"
MIXED = "/system.slice/containerd.service/kubepods-burstable-pod{}.slice:{}{:064x}"
"""The format when kubelet uses the systemd driver and containerd does not."""

pytestmark = WITHOUT_APPLETS


def start_ticks(pid: int) -> int:
    """Return the start time of a process in clock ticks since boot."""
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19])


@dataclass
class Pods:
    """Real processes in simulated kubelet cgroups."""

    host: FakeHost
    started: list[subprocess.Popen[bytes]] = field(default_factory=list)

    def start(self, uid: str, number: int, form: str = CGROUPFS, prefix: str = "", command: str = "sleep 60") -> int:
        """Start a container's first process and return its PID. No two processes start in the same tick."""
        process = subprocess.Popen(["sh", "-c", f"{command}; :"], process_group=0)
        self.started.append(process)
        self.assign_cgroup(process.pid, form.format(uid, prefix, number))
        time.sleep(0.05)
        return process.pid

    def assign_cgroup(self, pid: int, group: str) -> None:
        """Report the process as a member of ``group`` in two controllers."""
        path = self.host.root / "groups"
        with path.open("a") as file:
            file.write(f"/proc/{pid}/cgroup:4:memory:{group}\n/proc/{pid}/cgroup:1:name=systemd:{group}\n")
        self.host.program("grep", f'case "$*" in *kubepods*) cat {path} ;; *) exec /usr/bin/grep "$@" ;; esac')

    def mark_started(self, step: str, at: int, attempt: str = "1-a1b2") -> None:
        directory = self.host.state / RUN / "steps" / step / attempt
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "started").write_text(f"{BOOT} 77 {at} 1795360500\n")

    def is_alive(self, pid: int) -> bool:
        return next(process for process in self.started if process.pid == pid).poll() is None

    def kill_all(self) -> None:
        for process in self.started:
            process.kill()
            process.wait()


@pytest.fixture
def pods(host: FakeHost) -> Iterator[Pods]:
    pods = Pods(host)
    yield pods
    pods.kill_all()


def names(pods: Pods) -> list[str]:
    return [name for name, _ in read_ages(pods.host.look("observe/pods.sh", state=pods.host.state).stdout).containers]


def test_containers_are_found_for_all_drivers_and_runtimes(pods: Pods) -> None:
    pods.start(UID.format(1), 1)
    pods.start(STATIC_UID, 2)
    for number, prefix in enumerate(("cri-containerd-", "crio-", "docker-"), start=3):
        pods.start(UID.format(number).replace("-", "_"), number, SYSTEMD, prefix)
    pods.start(UID.format(6).replace("-", "_"), 6, MIXED, "cri-containerd:")
    uids = [UID.format(1), STATIC_UID, *(UID.format(number) for number in (3, 4, 5, 6))]
    assert sorted(names(pods)) == sorted(f"pod {uid}" for uid in uids)


def test_other_processes_are_not_containers(pods: Pods) -> None:
    """These are CRI-O's container monitor, a process outside any pod, and a second process in a container."""
    first = pods.start(UID.format(1), 1)
    pods.start(UID.format(1), 1)  # `kubectl exec`
    pods.start(UID.format(2), 2, SYSTEMD, "crio-conmon-")
    pods.assign_cgroup(pods.start(UID.format(3), 3, "/system.slice/{}{}{}"), "/system.slice/kubepods-exporter.service")
    assert names(pods) == [f"pod {UID.format(1)}"]
    pods.mark_started("start.lift", start_ticks(first) + 1)
    assert pods.host.act("workers/pods.sh").returncode == 0
    assert [pods.is_alive(process.pid) for process in pods.started] == [False, True, True, True]


def test_sandbox_is_left_to_kubelet_but_a_container_named_pause_is_not(pods: Pods) -> None:
    pause = pods.host.root / "pause"
    pause.symlink_to("/usr/bin/sleep")
    for number in (1, 2):
        pods.start(UID.format(1), number, command=f"exec {pause} 60")
    assert names(pods) == [f"pod {UID.format(1)}"]


def test_ages_of_containers_and_newest_start_are_reported(pods: Pods) -> None:
    assert read_ages(pods.host.look("observe/pods.sh", state=pods.host.state).stdout) == ContainerAges(None, ())
    now = start_ticks(pods.start(UID.format(1), 1))
    pods.mark_started("start.lift", now - 9000)
    pods.mark_started("api.lift", now - 3000)
    ages = read_ages(pods.host.look("observe/pods.sh", state=pods.host.state).stdout)
    assert ages.restored_s is not None
    assert 30 <= ages.restored_s < 60
    assert [age for _, age in ages.containers] <= [30]


def test_master_stops_only_containers_older_than_restore(pods: Pods) -> None:
    old, new = (pods.start(UID.format(number), number) for number in (1, 2))
    state = pods.host.state
    assert pods.host.look("workers/is_renewed.sh", state=state).returncode == 0, "no run has started this master"
    pods.mark_started("start.lift", start_ticks(new))
    result = pods.host.look("workers/is_renewed.sh", state=state)
    assert (result.returncode, result.stdout) == (1, f"pod {UID.format(1)} is older than the restored cluster\n")
    assert pods.host.act("workers/pods.sh").returncode == 0
    assert (pods.is_alive(old), pods.is_alive(new)) == (False, True)
    assert pods.host.look("workers/is_renewed.sh", state=state).returncode == 0


def test_container_that_ignores_sigterm_is_killed_after_grace_period(pods: Pods) -> None:
    pods.host.program("sleep", "exec /usr/bin/sleep 0.001")
    stubborn = pods.start(UID.format(1), 1, command='trap "" TERM; while :; do /usr/bin/sleep 0.1; done')
    pods.mark_started("start.lift", start_ticks(stubborn) + 1)
    log = pods.host.act("workers/pods.sh").stdout
    name = f"pod {UID.format(1)}"
    assert log.splitlines() == [f"{name} has 30 s to end", f"{name} did not end within 30 s: SIGKILL"]
    pods.started[0].wait(10)


def test_worker_stops_containers_older_than_first_attempt(pods: Pods) -> None:
    old, renewed = (pods.start(UID.format(number), number) for number in (1, 2))
    pods.mark_started("a.step", start_ticks(renewed))
    pods.mark_started("a.step", start_ticks(renewed) + 100, "2-c3d4")
    pods.host.program("systemctl", "")
    assert pods.host.act("workers/restart.sh", units=("kubelet.service",)).returncode == 0
    assert pods.is_alive(old)
    assert pods.host.act("workers/restart.sh", pods="yes", units=("kubelet.service",)).returncode == 0
    assert (pods.is_alive(old), pods.is_alive(renewed)) == (False, True)


def test_worker_is_restarted_once_its_pods_are(pods: Pods) -> None:
    old, kubelet = pods.start(UID.format(1), 1), pods.start("", 0, "/system.slice/{}{}{}")
    pods.host.program("systemctl", f"echo MainPID={kubelet}")
    pods.mark_started("workers.restart", start_ticks(kubelet) - 1)
    values = {"restarts": pods.host.steps("workers.restart"), "kubelet": "kubelet.service"}
    assert pods.host.look("workers/is_restarted.sh", how="services", **values).returncode == 0
    result = pods.host.look("workers/is_restarted.sh", how="pods", **values)
    assert (result.returncode, result.stdout) == (1, f"pod {UID.format(1)} is not restarted yet\n")
    pods.kill_all()
    assert not pods.is_alive(old)


@pytest.mark.parametrize("line", ['"StopSignal":"SIGUSR1"', '"org.opencontainers.image.stopSignal": "10"'])
def test_container_gets_the_stop_signal_of_its_image(pods: Pods, line: str) -> None:
    pid = pods.start(UID.format(1), 1, command="exec sleep 60")
    runtime = f"inspect_container() {{ echo '{line}'; }}\nstop_container {start_ticks(pid)} {pid} pod id"
    subprocess.run(
        [
            *pods.host.shell,
            "-c",
            f"{scripts()['workers/pods.sh'].rpartition('stop_containers_older_than')[0]}{runtime}",
        ],
        check=True,
    )
    assert pods.started[0].wait(10) == -10
