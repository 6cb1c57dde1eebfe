"""Finding pod containers on a host, and stopping those that a restore or a restart would harm."""

import json
import os

import pytest

from orchestrator.core.hosts.disks import DiskUse, parse_disk_uses
from orchestrator.core.hosts.pods import HostPod, HostWorkloads, PodParser, parse_container_ids
from orchestrator.core.hosts.postgres import PostgresServer, parse_servers
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.verification.old_pods import ContainerAges, read_ages
from orchestrator.kubernetes.attachments import CsiDisk
from tests.integration.templates.host import OTHER_RUN, RUN
from tests.integration.templates.pods import KUBELET, MIXED, STATIC_UID, SYSTEMD, UID, Pods, start_ticks, until_signal

SLOW_TO_STOP = until_signal("sleep 3.5; exit 0")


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
    assert pods.host.act("workers/pods.sh", limit_s=1).returncode == 0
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
    assert pods.host.act("workers/pods.sh", limit_s=1).returncode == 0
    assert (pods.is_alive(old), pods.is_alive(new)) == (False, True)
    assert pods.host.look("workers/is_renewed.sh", state=state).returncode == 0


def test_container_that_ignores_sigterm_is_killed_at_the_limit(pods: Pods) -> None:
    stubborn = pods.start(UID.format(1), 1, command='trap "" TERM; while :; do /usr/bin/sleep 0.1; done')
    pods.mark_started("start.lift", start_ticks(stubborn) + 1)
    log = pods.host.act("workers/pods.sh", limit_s=1).stdout
    name = f"pod {UID.format(1)}"
    assert log.splitlines() == [f"{name} did not exit within 1 s: SIGKILL"]
    pods.started[0].wait(10)


def test_worker_stops_containers_older_than_first_attempt(pods: Pods) -> None:
    old, renewed = (pods.start(UID.format(number), number) for number in (1, 2))
    pods.mark_started("a.step", start_ticks(renewed))
    pods.mark_started("a.step", start_ticks(renewed) + 100, "2-c3d4")
    (pods.host.folder / "newer").write_text("\n")
    pods.restart()
    assert pods.is_alive(old)
    pods.restart(pods="yes")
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


@pytest.mark.parametrize("setting", [{"StopSignal": "SIGUSR1"}, {"org.opencontainers.image.stopSignal": "10"}])
def test_container_gets_the_stop_signal_of_its_image(pods: Pods, setting: dict[str, str]) -> None:
    pods.run(1, "db-0", **setting)
    pods.stop_newer()
    assert pods.started[0].wait(10) == -10


def add_volume(pods: Pods, number: int, path: str) -> None:
    (pods.host.root / "var/lib/kubelet/pods" / UID.format(number) / f"volumes/kubernetes.io~{path}").mkdir(parents=True)


def test_host_describes_its_pods_without_their_environment(pods: Pods) -> None:
    settings = {
        "Image": "sha256:0a",
        "image": "postgres:17",
        "io.kubernetes.container.name": "db",
        "annotation.io.kubernetes.pod.terminationGracePeriod": "60",
        "Source": "/disks/a",
        "Env": ['SECRET={"image":"hunter2"}'],
    }
    pods.run(1, "db-0", **settings)
    pods.start(STATIC_UID, 2)
    add_volume(pods, 1, "csi/data")
    add_volume(pods, 1, "secret/token")
    (pods.host.root / f"var/log/pods/pay_job-x_{UID.format(3)}").mkdir(parents=True)
    text = pods.host.look("observe/host_pods.sh", host_volumes="a=/disks/a b=/disks").stdout
    assert PodParser().parse(text) == (
        HostPod(UID.format(1), "shop", "db-0", (f"{1:064x}",), {"db": "postgres:17"}, 60, True, ("data", "a")),
        HostPod(UID.format(3), "pay", "job-x"),
    )
    assert PodParser().parse(text[:-50]) is None


def test_host_reports_the_pods_that_never_had_a_container(pods: Pods) -> None:
    add_volume(pods, 1, "secret/missing")
    add_volume(pods, 2, "secret/token")
    (pods.host.root / "var/lib/kubelet/pods" / UID.format(2) / "containers/job").mkdir(parents=True)
    workloads = HostWorkloads()
    workloads.add("worker-1", pods.host.look("observe/host_pods.sh").stdout)
    assert workloads.unstarted == {UID.format(1)}


def test_host_reports_the_disks_that_it_had_before_a_reboot(pods: Pods) -> None:
    records = {
        f"pods/{UID.format(1)}/volumes/kubernetes.io~csi/pv": {"volumeHandle": "a b", "specVolID": "pv"},
        f"pods/{UID.format(1)}/volumes/kubernetes.io~csi/keys": {"volumeLifecycleMode": "Ephemeral"},
        "plugins/kubernetes.io/csi/ebs/0a": {"volumeHandle": "staged"},
        "plugins/kubernetes.io/csi/volumeDevices/raw/data": {"volumeHandle": "block", "specVolID": "raw"},
    }
    assert parse_disk_uses(parse_facts(pods.host.look("observe/disks.sh").stdout)) == []
    for path, record in records.items():
        directory = pods.host.root / "var/lib/kubelet" / path
        directory.mkdir(parents=True)
        (directory / "vol_data.json").write_text(json.dumps({"driverName": "ebs", "volumeHandle": "x", **record}))
        os.utime(directory, (7, 7))

    assert parse_disk_uses(parse_facts(pods.host.look("observe/disks.sh").stdout)) == [
        DiskUse(CsiDisk("ebs", "a b"), "pv", UID.format(1), 7, is_mounted=False),
        DiskUse(CsiDisk("ebs", "staged"), None, None, 7, is_mounted=False),
        DiskUse(CsiDisk("ebs", "block"), "raw", None, 7, is_mounted=False),
    ]


def test_host_finds_a_disk_that_is_only_staged_in_another_root_directory(pods: Pods) -> None:
    directory = pods.host.root / "data/kubelet/plugins/kubernetes.io/csi/ebs/0a1b"
    directory.mkdir(parents=True)
    (directory / "vol_data.json").write_text('{"driverName": "ebs", "volumeHandle": "staged"}')
    (pods.host.root / "var/lib/kubelet/pods").mkdir(parents=True, exist_ok=True)
    pods.set_mounts(directory / "globalmount")

    (use,) = parse_disk_uses(parse_facts(pods.host.look("observe/disks.sh").stdout))

    assert use.is_mounted


def test_host_reads_the_volumes_of_stopped_databases(pods: Pods) -> None:
    layouts = {1: ["a"], 2: ["pgroot/data"], 3: ["a", "a.failed"], 4: []}
    volumes = {}
    for number, names in layouts.items():
        add_volume(pods, number, "csi/pv/mount")
        (volumes[number],) = pods.host.root.glob(f"var/lib/kubelet/pods/{UID.format(number)}/volumes/*/pv/mount")
        for name in names:
            for file in ("global/pg_control", f"pg_wal/{1:08X}{9:016X}", f"pg_wal/{10:08X}{9:016X}"):
                (volumes[number] / name / file).parent.mkdir(parents=True, exist_ok=True)
                (volumes[number] / name / file).write_bytes((77).to_bytes(8, "little"))
    (volumes[2] / "pgroot/data/standby.signal").touch()
    (volumes[4] / "a").symlink_to(volumes[1] / "a")
    text = pods.host.look("observe/postgres.sh", pods=" ".join(map(UID.format, layouts))).stdout
    assert parse_servers(text) == {
        UID.format(1): PostgresServer("stopped-primary", 10, "77"),
        UID.format(2): PostgresServer("detached", 10, "77"),
    }


def test_host_lists_its_containers(pods: Pods) -> None:
    pods.run(1, "db-0")
    text = pods.host.look("observe/containers.sh").stdout
    assert parse_container_ids(text) == {f"{1:064x}"}
    assert parse_container_ids(text[:-50]) is None


def test_host_volumes_may_exceed_the_limit_for_an_argument(pods: Pods) -> None:
    pods.run(1, "db-0", Source="/disks/9999")
    volumes = " ".join(f"disk-{number}=/disks/{number}" for number in range(10_000))
    text = pods.host.look("observe/host_pods.sh", host_volumes=volumes).stdout
    assert [pod.volumes for pod in PodParser().parse(text) or ()] == [("disk-9999",)]


def test_stateful_pods_stop_first_and_other_newer_pods_before_kubelet_starts(pods: Pods) -> None:
    for number, name in enumerate(("db-0", "db-1", "files", "web-24567"), start=1):
        pods.run(number, name)
    pods.start(STATIC_UID, 5)
    add_volume(pods, 3, "nfs/files")
    pods.stop_newer(known="00000001 00000009")
    assert pods.alive == [True, False, False, True, True]
    assert pods.unit_changes == ["stop"]
    pods.act("api/kubelet.sh")
    assert pods.alive == [True, False, False, False, True]
    assert pods.unit_changes == ["stop", "start"]
    assert not list((pods.host.root / "units").iterdir())
    assert not (pods.host.state / "kubelet.hold").exists()


def test_kubelet_is_left_alone_unless_a_pod_must_stop(pods: Pods) -> None:
    pods.run(1, "db-0")
    pods.run(2, "web")
    add_volume(pods, 1, "csi/data")
    pods.stop_newer(known="00000001")
    pods.act("api/kubelet.sh")
    assert pods.unit_changes == []
    pods.stop_newer(known="00000001", also="volumes")
    pods.act("api/kubelet.sh", limit_s="")  # as in an abort
    assert pods.alive == [False, True]
    assert pods.unit_changes == ["stop", "start"]


def test_released_kubelet_restarts_again_only_in_a_later_attempt(pods: Pods) -> None:
    pods.run(1, "db-0")
    pods.stop_newer()
    pods.act("api/kubelet.sh")
    kubelet = pods.start("", 0, "/system.slice/{}{}{}")
    pods.mark_started("a.step", start_ticks(kubelet) + 1)
    pods.restart()
    assert pods.unit_changes == ["stop", "start"]
    pods.host.program("systemctl", f"echo MainPID={kubelet}")
    values = {"restarts": pods.host.steps("a.step"), "kubelet": KUBELET, "how": "services"}
    assert pods.host.look("workers/is_restarted.sh", **values).returncode == 0
    pods.mark_started("a.step", start_ticks(kubelet) + 2, "2-c3d4")
    pods.restart()
    assert pods.unit_changes[-1] == "restart"


def test_pods_that_a_released_kubelet_has_started_are_not_restarted(pods: Pods) -> None:
    pods.run(1, "cache")
    released_at = start_ticks(pods.run(2, "db-0"))
    pods.mark_started("api.kubelet", released_at)
    pods.mark_started("a.step", released_at + 1)
    (pods.host.folder / "kubelet.fresh").touch()
    pods.restart(pods="yes")
    assert pods.alive == [False, True]


def test_stop_that_arrives_after_the_release_does_nothing(pods: Pods) -> None:
    pods.run(1, "db-0")
    pods.mark_started("api.kubelet", 1)
    pods.stop_newer()
    assert pods.unit_changes == []


def test_rollback_stops_the_pods_that_started_since_the_restore(pods: Pods) -> None:
    pods.run(1, "db-0")
    pods.stop_newer(known="00000001")
    pods.run(2, "db-1")
    pods.stop_newer(undone=RUN)
    assert pods.alive == [True, False]


def test_pre_stop_hook_gets_its_exact_words(pods: Pods) -> None:
    word = 'a "b" \\n $(c) %s\nd'
    command = ["sh", "-c", f'printf %s "$0" >{pods.host.root}/hook', word]
    hook = json.dumps({"exec": {"command": command}}, separators=(",", ":"))
    pods.run(1, "db-0", **{"io.kubernetes.container.preStopHandler": hook})
    assert pods.stop_newer() == ""
    assert (pods.host.root / "hook").read_text() == word


def test_container_that_kubelet_is_stopping_gets_no_second_signal(pods: Pods) -> None:
    asked = pods.host.root / "asked"
    pods.host.program("journalctl", f"touch {asked}; echo 'StopContainer for {1:064x} with timeout 30'")
    pods.run(1, "web", f"until [ -e {asked} ]; do sleep 0.1; done; sleep 1")
    pods.restart(newer="00000001")
    assert pods.started[0].poll() == 0


def test_restart_stops_only_what_it_would_kill(pods: Pods) -> None:
    pods.run(1, "known")
    pods.run(2, "newer")
    kubeconfig = pods.serve({"metadata": {"uid": UID.format(1)}})
    pods.restart(kubeconfig=kubeconfig)
    assert pods.alive == [True, False]
    assert pods.unit_changes == ["stop", "restart"]
    pods.restart(kubeconfig=kubeconfig, units=(KUBELET, "docker.service"))
    assert pods.alive == [False, False]


def test_reboot_stops_every_pod_first(pods: Pods) -> None:
    pods.run(1, "web")
    pods.act("workers/reboot.sh", kubelet_units=KUBELET)
    assert pods.alive == [False]
    assert pods.unit_changes == ["stop", "reboot"]


def test_batch_waits_for_a_fresh_ready_status(pods: Pods) -> None:
    def listed(name: str, ready: str, container: int, day: int = 22, phase: str = "Running") -> object:
        condition = {"type": "Ready", "status": ready, "lastTransitionTime": f"2026-11-{day}T04:00:00Z"}
        statuses = [{"name": "app", "containerID": f"containerd://{container:064x}"}]
        status = {"phase": phase, "conditions": [condition], "containerStatuses": statuses}
        return {"metadata": {"name": name, "namespace": "shop", "uid": name}, "status": status}

    pods.run(1, "back")
    kubeconfig = pods.serve(
        listed("stale", "True", 2),
        listed("back", "True", 1),
        listed("starting", "False", 1),
        listed("broken-before", "False", 3, day=21),
        listed("done", "False", 4, phase="Succeeded"),
    )
    values = {"private": pods.host.folder, "node": "worker-1", "kubeconfig": kubeconfig, "since": RUN}
    result = pods.host.look("workers/are_pods_ready.sh", **values)
    assert result.returncode == 1
    assert result.stdout.splitlines() == ["shop/stale is not ready", "shop/starting is not ready"]

    pods.directory(1).with_name("broken-before").mkdir(parents=True)
    pods.restart(kubeconfig=kubeconfig)
    values["kubeconfig"] = pods.serve(listed("broken-before", "False", 3))
    assert pods.host.look("workers/are_pods_ready.sh", **values).returncode == 0


def test_sidecars_stop_last_and_in_reverse_order(pods: Pods) -> None:
    log = pods.host.root / "order"
    for number, (name, flush_s) in enumerate({"proxy": 0, "shipper": 0.5, "app": 1}.items(), start=1):
        action = f"echo {name} >>{log}; sleep {flush_s}; echo {name} >>{log}; exit"
        pods.run_container(1, number, name, until_signal(action))
    assert pods.stop_newer(sidecars="shop/d=app shop/db-=proxy,shipper pay/db-1=app") == ""
    assert log.read_text().split() == ["app", "app", "shipper", "shipper", "proxy", "proxy"]


def test_sidecar_gets_its_signal_when_the_grace_period_is_over(pods: Pods) -> None:
    pods.run_container(1, 1, "proxy", "exec sleep 60", grace_s=1)
    pods.run_container(1, 2, "app", until_signal(":"), grace_s=1)
    pods.stop_newer(sidecars="shop/db-=proxy")
    assert [process.wait(10) for process in pods.started] == [-15, -9]


def test_plugin_stops_after_the_other_pods_with_all_its_containers(pods: Pods) -> None:
    log = pods.host.root / "order"
    pods.mark_as_plugin(pods.run_container(1, 1, "registrar", "exec sleep 60"))
    pods.run_container(1, 2, "driver", until_signal(f"echo driver >>{log}; exit"))
    pods.run_container(2, 3, "app", until_signal(f"sleep 0.5; echo app >>{log}; exit"))
    pods.stop_newer()
    assert log.read_text().split() == ["app", "driver"]


def run_newer_pods(pods: Pods, stateless_command: str) -> None:
    """Run one stateless pod and three others. The hurry is shortened to 1 s, and those three need longer to stop."""
    pods.rewrite("now_s + 30", "now_s + 1")
    pods.run(1, "web", stateless_command)
    for number, name in enumerate(("db-0", "files", "recreated"), start=2):
        pods.run(number, name, SLOW_TO_STOP)
    add_volume(pods, 3, "nfs/files")
    (pods.host.folder / "newer").write_text("".join(f"{UID.format(number)}\n" for number in range(1, 5)))
    (pods.host.state / "kubelet.hold").write_text(f"{KUBELET}\n")  # all that 0.6.0 leaves of a hold


@pytest.mark.parametrize("file", ["api/kubelet.sh", "api/workloads.sh", "workers/restart.sh"])
def test_only_stateless_pods_are_hurried(pods: Pods, file: str) -> None:
    run_newer_pods(pods, until_signal(":"))  # if it exited by itself, it would race with the SIGKILL
    if file == "workers/restart.sh":
        log = pods.restart(chosen=UID.format(4))
    elif file == "api/workloads.sh":
        log = pods.host.act(file, limit_s=20, chosen=UID.format(4)).stdout
    else:
        log = pods.act(file, chosen=UID.format(4))
    assert [process.wait(10) for process in pods.started] == [-9, 0, 0, 0]
    assert "did not exit within 1 s: SIGKILL" in log


def test_no_pod_is_hurried_before_a_reboot(pods: Pods) -> None:
    run_newer_pods(pods, SLOW_TO_STOP)
    pods.act("workers/reboot.sh", kubelet_units=KUBELET)
    assert [process.wait(10) for process in pods.started] == [0, 0, 0, 0]


def test_chosen_pod_stops_although_the_host_sees_no_reason(pods: Pods) -> None:
    pods.run(1, "recreated")
    pods.run(2, "web")
    pods.stop_newer(chosen=UID.format(9))
    assert pods.unit_changes == []
    pods.stop_newer(chosen=f"{UID.format(9)} {UID.format(1)}")
    assert pods.alive == [False, True]


def test_rollback_uses_the_plan_where_the_restore_has_recorded_nothing(pods: Pods) -> None:
    pods.run(1, "db-0")
    pods.run(2, "db-1")
    pods.stop_newer(undone=OTHER_RUN, known="00000001")
    assert pods.alive == [True, False]


@pytest.mark.parametrize(("newer", "alive"), [("00000002", [True, False]), ("-", [True, True]), ("", [True, True])])
def test_restart_uses_the_plan_if_nothing_else_names_the_newer_pods(pods: Pods, newer: str, alive: list[bool]) -> None:
    pods.run(1, "known")
    pods.run(2, "newer")
    pods.restart(newer=newer)
    assert pods.alive == alive


def test_unreadable_snapshot_stops_only_the_pods_that_must_not_run_twice(pods: Pods) -> None:
    pods.run(1, "db-0")
    pods.run(2, "web")
    pods.stop_newer(known="unknown", also="newer")
    pods.act("api/kubelet.sh")
    assert pods.alive == [False, True]
