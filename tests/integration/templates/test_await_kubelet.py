"""After a restore with a bump, a worker restarts only when its kubelet has ended the newer pods."""

import os
import time

import pytest

from tests.integration.templates.pods import KUBELET, UID, Pods, until_signal

BEFORE_RUN = 1_700_000_000
AFTER_RUN = 1_900_000_000
SHORT_GRACE = {"io.kubernetes.pod.terminationGracePeriod": "1"}


def after_wait_began(pods: Pods) -> str:
    """Return a command that ends a moment after the step has read the grace periods, just before it waits."""
    return f"until grep -qs docker.inspect {pods.host.root}/calls; do sleep 0.1; done; sleep 1.5"


@pytest.mark.parametrize("units", [(KUBELET,), (KUBELET, "docker.service")])
def test_restart_waits_for_the_pod_and_its_staged_volume(pods: Pods, units: tuple[str, ...]) -> None:
    root = pods.directory(1).parent.parent
    staging = root / "plugins/kubernetes.io/csi/pv/data/globalmount"
    pods.set_mounts(pods.directory(1) / "volumes/kubernetes.io~csi/data/mount", staging)
    mounts = pods.host.root / "mounts"
    pods.run(1, "db-0", after_wait_began(pods))
    unmount = f"{after_wait_began(pods)}; sed -i 1d {mounts}; sleep 2; : >{mounts}"
    pods.start("", 0, "/system.slice/{}{}{}", command=unmount)
    pods.host.program("systemctl", f'[ "$1" = is-active ] || [ ! -s {mounts} ]')
    assert pods.restart(patience_s=30, kubeconfig=pods.serve(), units=units) == ""
    assert pods.started[0].poll() == 0
    assert not (pods.host.root / "units").exists(), "kubelet was never held"


def test_pod_is_stopped_past_the_limit_without_a_second_signal(pods: Pods) -> None:
    signals = pods.host.root / "signals"
    pods.run(1, "web", until_signal(f"echo >>{signals}"), **SHORT_GRACE)
    pods.host.program("journalctl", f"echo 'StopContainer for {1:064x} with timeout 30'")
    log = pods.restart(patience_s=1, newer="00000001")
    assert log.splitlines()[0].startswith("kubelet did not terminate these newer pods within 2 s")
    assert pods.alive == [False]
    assert not signals.exists()
    assert pods.unit_changes == ["stop", "restart"]


@pytest.mark.parametrize(("newer", "is_active"), [("-", True), ("", True), ("00000001", False)])
def test_nothing_is_awaited_in_vain(pods: Pods, newer: str, is_active: bool) -> None:
    pods.run(1, "web")
    pods.host.program("systemctl", "" if is_active else '[ "$1" != is-active ]')
    began = time.monotonic()
    assert pods.restart(patience_s=30, newer=newer) == ""
    assert time.monotonic() - began < 30


@pytest.mark.parametrize("newer_ends", ["before the step", "in the wait", "by our signal"])
def test_returned_plugin_restarts_once_the_newer_one_has_ended(pods: Pods, newer_ends: str) -> None:
    commands = {"before the step": ":", "in the wait": after_wait_began(pods), "by our signal": "exec sleep 60"}
    newer = pods.run(1, "csi-newer", commands[newer_ends], **SHORT_GRACE)
    seen = pods.host.root / "seen"
    older = pods.run(2, "csi-older", until_signal(f'cut -d " " -f 3 /proc/{newer}/stat >{seen}; exit'))
    untouched = pods.run(3, "cni")
    pods.run(4, "web")
    for pid in (newer, older, untouched):
        pods.mark_as_plugin(pid)
    for number, set_up in {2: AFTER_RUN, 3: BEFORE_RUN, 4: AFTER_RUN}.items():
        pods.directory(number).mkdir(parents=True)
        os.utime(pods.directory(number), (set_up, set_up))
    pods.restart(patience_s=0 if newer_ends == "by our signal" else 30, newer="00000001")
    assert seen.read_text() == "Z\n", "the newer plugin had exited"
    assert pods.alive == [False, False, True, True]


def test_plugin_restarts_while_other_pods_wait_for_it(pods: Pods) -> None:
    mounts = pods.host.root / "mounts"
    pods.set_mounts(pods.directory(1) / "volumes/kubernetes.io~csi/data/mount")
    pods.mark_as_plugin(pods.run(2, "csi-older", until_signal(f": >{mounts}; exit")))
    pods.directory(2).mkdir(parents=True)
    os.utime(pods.directory(2), (AFTER_RUN, AFTER_RUN))
    log = pods.restart(patience_s=10, newer="00000001")
    assert log.splitlines() == [f"restarting pod {UID.format(2)}, a plugin that the restore recreated"]
