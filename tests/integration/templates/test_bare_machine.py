"""What a new machine reports before a rebuild, and about its kubelet and static pods after the start."""

import os

import pytest

from orchestrator.core.hosts.rebuild.bare_machine import read_bare_machine
from orchestrator.core.model.outcome import ProbeAnswer, ProbeVerdict
from orchestrator.core.verification.exits import ExitWatch, as_final
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost

pytestmark = WITHOUT_APPLETS
CONTAINERD_1 = """
    sandbox_image = "pause:3.6"
      default_runtime_name = "runc"
          [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.other.options]
            SystemdCgroup = true
          [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
            SystemdCgroup = false
          password = "SECRET"
"""
CONTAINERD_2 = """
      sandbox = 'pause:3.6'
      default_runtime_name = 'runc'
          [plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]
            SystemdCgroup = true
"""


@pytest.mark.parametrize(("dump", "driver"), [(CONTAINERD_1, "cgroupfs"), (CONTAINERD_2, "systemd")], ids=["1", "2"])
def test_machine_reports_its_paths_runtime_and_images(host: FakeHost, dump: str, driver: str) -> None:
    (host.root / "dump").write_text(dump)
    (host.root / "empty").touch()
    host.program("systemctl", "printf 'inactive\\nactive\\ninactive\\n'")
    host.program("containerd", f'if [ "$1" = config ]; then cat {host.root}/dump; else echo containerd x v1.7.2; fi')
    host.program("ctr", "echo full/here:1")
    paths = [host.root / name for name in ("dump", "empty", "a b")]
    wanted = "here:1 full/here:1\nabsent:1 full/absent:1"
    facts = host.facts("observe/machine.sh", kubelet=host.root / "kubelet", wanted=wanted, paths=paths)
    machine = read_bare_machine(facts)
    assert list(machine.paths.values()) == ["file", "empty-file", "missing"]
    assert machine.missing_images == ("absent:1", "pause:3.6")
    assert machine.cgroup_driver == driver
    assert not machine.has_kubelet
    assert "SECRET" not in str(facts)


def test_only_pods_that_do_not_stay_up_are_named(host: FakeHost) -> None:
    uids = {"lb": "a" * 32, "lb-exporter": "b" * 32}
    for name, uid in uids.items():
        log = host.root / f"logs/kube-system_{name}-node_{uid}/main/0.log"
        log.parent.mkdir(parents=True)
        log.write_text(f"2026-01-01T00:00:00Z stderr F last words of {name}\n")
    # A stand-in for the kernel's list of cgroups puts this process into the exporter's pod.
    cgroup = f"/proc/{os.getpid()}/cgroup:0::/kubepods/pod{uids['lb-exporter']}/{'c' * 64}"
    host.program("grep", f'if [ "$2" = kubepods ]; then echo {cgroup}; else PATH=${{PATH#*:}} exec grep "$@"; fi')
    host.program("sleep", "")
    pods = [f"kube-system/{name}=1" for name in (*uids, "never")]
    result = host.look("observe/static_pods.sh", seconds=0, logs=host.root / "logs", pods=pods)
    assert result.stdout.splitlines() == ["kube-system/lb last words of lb", "kube-system/never "]


def test_kubelet_that_keeps_exiting_ends_a_wait_with_its_complaint(host: FakeHost) -> None:
    error_message = 'E1231 run.go:72] "command failed" err="open kubelet.crt: no such file or directory"'
    journal = host.root / "journal"
    host.program("journalctl", f'case "$*" in *"-u kubelet.service"*) cat {journal} ;; esac')
    host.program("systemctl", "echo MainPID=0")
    host.program("docker", "")
    watch = ExitWatch(())
    answers = []
    for exits in (1, 2, 3, 4):
        journal.write_text(f"{error_message}\nkubelet.service: Main process exited, code=exited\n" * exits)
        values = {"port": 1, "starts": host.folder, "kubelet": "kubelet.service", "addresses": ()}
        host.program("date", f"echo $(($(wc -l <{host.root}/calls) * 10))")  # no time is spent on the API server
        verdict = ProbeVerdict(ProbeAnswer.NO, {"master": host.look("api/is_ready.sh", **values).stdout})
        answers.append(watch.is_hopeless(verdict, 0))
    assert answers == [False, False, False, True]
    assert error_message in as_final(verdict, ["master"]).reasons["master"]
