"""Containers of pods on a host: which processes are theirs, which are older than a restart, and how they end.

The processes are real; which group they are in is what `grep` says of /proc/PID/cgroup, in the forms of both drivers.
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

BOOT = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
UID = "0a1b2c3d-0000-4000-8000-{:012d}"
STATIC_UID = "0123456789abcdef0123456789abcdef"
SYSTEMD = "/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod{}.slice/{}{:064x}.scope"
CGROUPFS = "/lab/kubepods/besteffort/pod{}/{}{:064x}"
MIXED = "/system.slice/containerd.service/kubepods-burstable-pod{}.slice:{}{:064x}"
"""kubelet has the driver systemd, and containerd has not."""

pytestmark = WITHOUT_APPLETS


def ticks(pid: int) -> int:
    """When a process started, in clock ticks since the boot."""
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19])


@dataclass
class Pods:
    """Processes that run on this machine, in groups that kubelet could have made."""

    host: FakeHost
    started: list[subprocess.Popen[bytes]] = field(default_factory=list)

    def start(self, uid: str, number: int, form: str = CGROUPFS, prefix: str = "", command: str = "sleep 60") -> int:
        """Start the first process of a container; its pid. Each starts at another tick than the one before."""
        process = subprocess.Popen(["sh", "-c", f"{command}; :"], process_group=0)
        self.started.append(process)
        self.put(process.pid, form.format(uid, prefix, number))
        time.sleep(0.05)
        return process.pid

    def put(self, pid: int, group: str) -> None:
        """Say that a process is in that group, in two controllers."""
        path = self.host.root / "groups"
        with path.open("a") as file:
            file.write(f"/proc/{pid}/cgroup:4:memory:{group}\n/proc/{pid}/cgroup:1:name=systemd:{group}\n")
        self.host.program("grep", f'case "$*" in *kubepods*) cat {path} ;; *) exec /usr/bin/grep "$@" ;; esac')

    def began(self, step: str, at: int, attempt: str = "1-a1b2") -> None:
        folder = self.host.state / RUN / "steps" / step / attempt
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "started").write_text(f"{BOOT} 77 {at} 1795360500\n")

    def lives(self, pid: int) -> bool:
        return next(it for it in self.started if it.pid == pid).poll() is None

    def end(self) -> None:
        for process in self.started:
            process.kill()
            process.wait()


@pytest.fixture
def pods(host: FakeHost) -> Iterator[Pods]:
    made = Pods(host)
    yield made
    made.end()


def names(pods: Pods) -> list[str]:
    return [name for name, _ in read_ages(pods.host.look("observe/pods.sh", state=pods.host.state).stdout).containers]


def test_containers_are_found_in_the_groups_of_both_drivers_and_all_runtimes(pods: Pods) -> None:
    pods.start(UID.format(1), 1)
    pods.start(STATIC_UID, 2)
    for number, prefix in enumerate(("cri-containerd-", "crio-", "docker-"), start=3):
        pods.start(UID.format(number).replace("-", "_"), number, SYSTEMD, prefix)
    pods.start(UID.format(6).replace("-", "_"), 6, MIXED, "cri-containerd:")
    found = [UID.format(1), STATIC_UID, *(UID.format(number) for number in (3, 4, 5, 6))]
    assert sorted(names(pods)) == sorted(f"pod {uid}" for uid in found)


def test_other_processes_of_the_host_are_no_containers(pods: Pods) -> None:
    """What watches a container of CRI-O, what runs in no pod, and a process within a container."""
    first = pods.start(UID.format(1), 1)
    pods.start(UID.format(1), 1)  # `kubectl exec`
    pods.start(UID.format(2), 2, SYSTEMD, "crio-conmon-")
    pods.put(pods.start(UID.format(3), 3, "/system.slice/{}{}{}"), "/system.slice/kubepods-exporter.service")
    assert names(pods) == [f"pod {UID.format(1)}"]
    pods.began("start.lift", ticks(first) + 1)
    assert pods.host.act("workers/pods.sh").returncode == 0
    assert [pods.lives(it.pid) for it in pods.started] == [False, True, True, True]


def test_sandbox_is_left_to_kubelet_but_a_container_named_pause_is_not(pods: Pods) -> None:
    pause = pods.host.root / "pause"
    pause.symlink_to("/usr/bin/sleep")
    for number in (1, 2):
        pods.start(UID.format(1), number, command=f"exec {pause} 60")
    assert names(pods) == [f"pod {UID.format(1)}"]


def test_ages_are_those_of_the_containers_and_of_the_newest_start(pods: Pods) -> None:
    assert read_ages(pods.host.look("observe/pods.sh", state=pods.host.state).stdout) == ContainerAges(None, ())
    now = ticks(pods.start(UID.format(1), 1))
    pods.began("start.lift", now - 9000)
    pods.began("api.lift", now - 3000)
    found = read_ages(pods.host.look("observe/pods.sh", state=pods.host.state).stdout)
    assert found.restored_s is not None
    assert 30 <= found.restored_s < 60
    assert [age for _, age in found.containers] <= [30]


def test_only_what_is_older_than_the_restored_cluster_ends_on_a_master(pods: Pods) -> None:
    old, new = (pods.start(UID.format(number), number) for number in (1, 2))
    state = pods.host.state
    assert pods.host.look("workers/is_renewed.sh", state=state).returncode == 0, "no run has started this master"
    pods.began("start.lift", ticks(new))
    ended = pods.host.look("workers/is_renewed.sh", state=state)
    assert (ended.returncode, ended.stdout) == (1, f"pod {UID.format(1)} is older than the restored cluster\n")
    assert pods.host.act("workers/pods.sh").returncode == 0
    assert (pods.lives(old), pods.lives(new)) == (False, True)
    assert pods.host.look("workers/is_renewed.sh", state=state).returncode == 0


def test_container_that_ignores_sigterm_is_killed_after_its_grace(pods: Pods) -> None:
    pods.host.program("sleep", "exec /usr/bin/sleep 0.001")
    stubborn = pods.start(UID.format(1), 1, command='trap "" TERM; while :; do /usr/bin/sleep 0.1; done')
    pods.began("start.lift", ticks(stubborn) + 1)
    log = pods.host.act("workers/pods.sh").stdout
    name = f"pod {UID.format(1)}"
    assert log.splitlines() == [f"{name} has 30 s to end", f"{name} did not end within 30 s: SIGKILL"]
    pods.started[0].wait(10)


def test_worker_ends_what_is_older_than_the_first_attempt(pods: Pods) -> None:
    old, renewed = (pods.start(UID.format(number), number) for number in (1, 2))
    pods.began("a.step", ticks(renewed))
    pods.began("a.step", ticks(renewed) + 100, "2-c3d4")
    pods.host.program("systemctl", "")
    assert pods.host.act("workers/restart.sh", units=("kubelet.service",)).returncode == 0
    assert pods.lives(old)
    assert pods.host.act("workers/restart.sh", pods="yes", units=("kubelet.service",)).returncode == 0
    assert (pods.lives(old), pods.lives(renewed)) == (False, True)


def test_worker_is_restarted_once_its_pods_are(pods: Pods) -> None:
    old, kubelet = pods.start(UID.format(1), 1), pods.start("", 0, "/system.slice/{}{}{}")
    pods.host.program("systemctl", f"echo MainPID={kubelet}")
    pods.began("workers.restart", ticks(kubelet) - 1)
    asked = {"restarts": pods.host.steps("workers.restart"), "kubelet": "kubelet.service"}
    assert pods.host.look("workers/is_restarted.sh", how="services", **asked).returncode == 0
    ended = pods.host.look("workers/is_restarted.sh", how="pods", **asked)
    assert (ended.returncode, ended.stdout) == (1, f"pod {UID.format(1)} is not restarted yet\n")
    pods.end()
    assert not pods.lives(old)
