"""kubelet restarts early only where that harms no pod, and with `if-needed` only if it has not caught up."""

import json
import os
import stat
from datetime import UTC, datetime, timedelta

import pytest

from orchestrator.kubernetes.attachments import CsiDisk
from tests.integration.templates.pods import KUBELET, UID, start_ticks, until_signal

RESTORED = {"metadata": {"uid": UID.format(9)}, "status": {"phase": "Running"}}
FINISHED = {"metadata": {"uid": UID.format(8)}, "status": {"phase": "Succeeded"}}
STATIC = {"metadata": {"uid": UID.format(7), "annotations": {"kubernetes.io/config.mirror": "1"}}}
HTTP_HOOK = {"io.kubernetes.container.preStopHandler": '{"httpGet":{"port":80}}'}


def serve(pods, lease_age=timedelta(), node=None, case=""):
    kubeconfig = pods.serve(RESTORED, FINISHED, STATIC)
    lease = json.dumps({"spec": {"renewTime": (datetime.now(UTC) - lease_age).isoformat()}})
    cases = f"{case} */readyz) echo 200 ;; */leases/*) echo '{lease}' ;; *) cat {pods.host.root}/list ;;"
    pods.host.program("curl", f"case $* in */nodes/*) echo '{json.dumps(node)}' ;; {cases} esac")
    return kubeconfig


def set_free_space(pods, percent):
    """Give every disk 1 GB, and as many inodes."""
    pods.host.program("free-space", f"echo Filesystem; echo disk 1000000 0 {percent * 10_000} 0% /")
    pods.rewrite("available) df", "available) free-space")  # busybox prefers its own df
    pods.rewrite("*) df", "*) free-space")


def relist(pods, node=None, **values):
    kubeconfig = serve(pods, node=node)
    pods.act("api/relist.sh", kubelet_units=KUBELET, node="worker-1", kubeconfig=kubeconfig, limit_s=600, **values)


def test_newer_pods_stop_gracefully_and_kubelet_restarts_once(pods):
    pods.run(1, "web", until_signal("sleep 0.5; exit 0"))

    relist(pods)
    pods.restart()

    assert pods.started[0].poll() == 0
    assert pods.unit_changes == ["stop", "start"]


@pytest.mark.parametrize(
    ("name", "settings"),
    [("db-0", {}), ("web", {"io.kubernetes.pod.terminationGracePeriod": "31"}), ("web", HTTP_HOOK)],
)
def test_a_pod_that_needs_kubelet_prevents_the_early_restart(pods, name, settings):
    pods.run(1, name, **settings)

    relist(pods)

    assert pods.alive == [True]
    assert pods.unit_changes == []


@pytest.mark.parametrize("state", ["waiting", "set up", "parked", "old kubelet", "unknown kubelet", "unstaging", "rbd"])
def test_a_stateful_pod_stops_early_only_while_a_released_pod_waits_for_kubelet(pods, state):
    pods.run(1, "db-0", until_signal(f"mkdir -p {pods.directory(9)}; exit 0"))  # as the next kubelet would
    node = {"kubeletVersion": "v1.29.1" if state == "old kubelet" else "v1.30.0"}
    if state == "unknown kubelet":
        node = None
    if state in ("unstaging", "rbd"):
        mount = "globalmount/handle" if state == "rbd" else "globalmount"
        pods.rewrite("mounts=$(mount_points)", f"mounts=/var/lib/kubelet/plugins/kubernetes.io/csi/d/abc/{mount}")
    arriving = UID.format(5 if state == "parked" else 9)
    if state == "set up":
        pods.directory(9).mkdir(parents=True)

    relist(pods, node, parked=arriving, on_release=arriving, chosen=UID.format(1))

    assert pods.alive == [state != "waiting"]
    assert pods.unit_changes == (["stop", "start"] if state == "waiting" else [])


@pytest.mark.parametrize(("parked", "changes"), [("", []), (UID.format(5), ["stop", "start"])])
def test_without_a_missing_pod_kubelet_restarts_early_only_for_a_parked_one(pods, parked, changes):
    pods.directory(9).mkdir(parents=True)

    relist(pods, parked=parked)

    assert pods.unit_changes == changes


@pytest.mark.parametrize("fault", [None, "missing pod", "old lease", "no credentials"])
def test_if_needed_restarts_unless_kubelet_has_caught_up(pods, fault):
    pods.rewrite("sleep 2", "sleep 0.2")
    kubeconfig = serve(pods, timedelta(minutes=fault == "old lease"))
    if fault != "missing pod":
        pods.directory(9).mkdir(parents=True)

    pods.restart(patience_s=0, if_needed="yes", kubeconfig="" if fault == "no credentials" else kubeconfig)

    assert pods.unit_changes == (["restart"] if fault else [])


def test_if_needed_does_not_wait_for_a_kubelet_whose_node_is_missing(pods):
    kubeconfig = pods.serve(STATIC)
    pods.host.program("curl", f"case $* in */nodes/*) printf 404 ;; *) cat {pods.host.root}/list ;; esac")

    pods.restart(patience_s=3600, if_needed="yes", kubeconfig=kubeconfig)

    assert pods.unit_changes == ["restart"]


@pytest.mark.parametrize(
    ("disk", "changes"),
    [("ignored", ["restart"]), ("slow", ["restart"]), ("attaching", []), ("staged", []), ("leaving", []), ("none", [])],
)
def test_if_needed_restarts_only_a_kubelet_that_ignores_an_attached_disk(pods, disk, changes):
    pods.rewrite("await_running 12", "await_running -1")
    pods.rewrite("await_running 3 ", "await_running -1 ")
    pods.rewrite("sleep 2\n    done\n    pending", "touch $STATE/slept\n    done\n    pending")
    record = {"status": {"attached": disk != "attaching"}}
    if disk == "leaving":
        record["metadata"] = {"deletionTimestamp": "2030-01-01T00:00:00Z"}
    name = CsiDisk("ebs", "zone/1").attachment_name("worker-1")
    gate = "[ ! -e $STATE/slept ] ||" if disk == "slow" else ""
    node = {"volumesInUse": [] if disk == "none" else ["kubernetes.io/csi/ebs^zone/1"]}
    kubeconfig = serve(pods, node=node, case=f"*/{name}) {gate} echo '{json.dumps(record)}' ;;")
    pods.directory(9).mkdir(parents=True)
    staged = pods.host.root / "var/lib/kubelet/plugins/kubernetes.io/csi/ebs/1a"
    staged.mkdir(parents=True)
    if disk == "staged":
        (staged / "vol_data.json").write_text('{"volumeHandle":"zone/1"}')
    values = {"kubeconfig": kubeconfig, "parked": UID.format(9), "chosen": UID.format(1)}

    pods.restart(patience_s=60 if disk == "slow" else 0, if_needed="yes", **values)

    assert pods.unit_changes == changes


def test_a_pod_that_is_released_late_gets_the_whole_time_for_its_disk(pods):
    clock = pods.host.root / "clock"
    clock.write_text("0")
    release = f'[ "$now_s" != 8 ] || mkdir -p {pods.directory(9)}'
    pods.rewrite("IFS=. read -r now_s _ </proc/uptime", f"now_s=$(cat {clock})")
    pods.rewrite("exit 1\n        sleep 1", f"exit 1; {release}; echo $((now_s + 2)) >{clock}")
    kubeconfig = serve(pods, node={"volumesAttached": []})
    (pods.host.root / "var/lib/kubelet/plugins/kubernetes.io/csi").mkdir(parents=True)

    pods.restart(patience_s=0, if_needed="yes", kubeconfig=kubeconfig, parked=UID.format(9), chosen=UID.format(1))

    assert int(clock.read_text()) > 10 + 12


def test_the_policy_pods_still_restarts_the_containers_after_an_early_restart(pods):
    known = pods.run(9, "web")
    pods.mark_started("api.relist", start_ticks(known) + 1)
    relist(pods)
    assert pods.alive == [True]

    pods.restart(pods="yes")

    assert pods.alive == [False]


@pytest.mark.parametrize(("guard", "changes"), [("true", ["stop"]), ("false", ["stop", "start"])])
def test_a_masters_kubelet_stays_down_only_with_a_guard(pods, guard, changes):
    pods.host.program("systemd-run", guard)

    pods.host.act("api/pause.sh", kubelet=KUBELET, seconds=60, components=())

    assert pods.unit_changes == changes


def test_the_guard_starts_kubelet_without_the_laptop(pods):
    pods.host.program("systemd-run", 'shift; "$@"')

    pods.host.act("api/pause.sh", kubelet=KUBELET, seconds=1, components=())

    assert pods.unit_changes == ["stop", "start"]


def test_only_kube_proxy_is_restarted(pods):
    for number, name in enumerate(("kube-system_kube-proxy-x7k2p", "shop_kube-proxy-x7k2p"), 1):
        pods.run(number, name)
        (pods.host.root / f"var/log/pods/{name}_{UID.format(number)}").mkdir(parents=True)

    pods.host.act("api/proxy.sh", kubelet=KUBELET)

    pods.started[0].wait(10)
    assert pods.alive == [False, True]


@pytest.mark.parametrize("status", [200, 503])
def test_a_kube_proxy_that_has_backed_off_restarts_only_if_its_host_reaches_the_api(pods, status):
    pods.run(1, "kube-system_kube-proxy-x7k2p")
    (pods.host.root / f"var/log/pods/kube-system_kube-proxy-x7k2p_{UID.format(1)}").mkdir(parents=True)
    kubeconfig = serve(pods, case=f"*/readyz) echo {status} ;;")
    pods.rewrite("give_up_s=$((now_s + 30))", "give_up_s=0")

    pods.host.act("api/proxy.sh", kubelet=KUBELET, stalled="yes", node="worker-1", kubeconfig=kubeconfig)

    if status == 200:
        pods.started[0].wait(10)
    assert pods.alive == [status != 200]


@pytest.mark.parametrize(("stalled", "socket"), [("yes", "kubelet.sock"), ("", "kubelet.sock"), ("yes", "nvidia.sock")])
def test_a_kubelet_that_has_backed_off_restarts_unless_a_device_plugin_runs(pods, stalled, socket):
    pods.directory(9).mkdir(parents=True)
    set_free_space(pods, 50)
    plugins = pods.host.root / "var/lib/kubelet/device-plugins"
    plugins.mkdir()
    os.mknod(plugins / socket, stat.S_IFSOCK | 0o600)
    pods.rewrite("stays_up_s=3", "stays_up_s=0")

    relist(pods, stalled=stalled)

    assert pods.unit_changes == (["stop", "start"] if stalled and socket == "kubelet.sock" else [])


@pytest.mark.parametrize(
    ("setting", "free_percent", "stalled", "restarts"),
    [
        ("", 16, "yes", True),
        ("", 14, "yes", False),
        ("", 1, "", True),
        ('evictionHard: {"nodefs.available": "0%"}', 1, "yes", True),
        ("evictionHard:\n  imagefs.available: 30%", 20, "yes", False),
        ("evictionSoft: {nodefs.available: 300Mi}", 20, "yes", False),
        ("evictionSoft: {nodefs.available: 100Mi}\nevictionSoftGracePeriod: {nodefs.available: 300m}", 20, "yes", True),
    ],
)
def test_disk_pressure_prevents_only_the_optional_restart(pods, setting, free_percent, stalled, restarts):
    config = pods.host.root / "kubelet.yaml"
    config.write_text(setting)
    pods.rewrite("settings=$(running_kubelet", f"settings=$(echo --config={config}")
    pods.rewrite("stays_up_s=3", "stays_up_s=0")
    set_free_space(pods, free_percent)

    relist(pods, stalled=stalled)

    assert pods.unit_changes == (["stop", "start"] if restarts else [])


@pytest.mark.parametrize("pid", ["0", "$$"])  # `$$` is another one at each call
def test_a_kubelet_that_does_not_stay_up_fails_its_optional_restart(pods, pid):
    pods.directory(9).mkdir(parents=True)
    set_free_space(pods, 50)
    pods.rewrite("stays_up_s=3", "stays_up_s=0")
    pods.host.program("systemctl", f"case $1 in show) echo MainPID={pid} ;; esac")

    with pytest.raises(AssertionError, match="kubelet has exited since its restart"):
        relist(pods, stalled="yes")
