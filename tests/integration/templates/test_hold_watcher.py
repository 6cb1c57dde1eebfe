"""A hold of kubelet ends by itself if no laptop ends it."""

import fcntl
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from tests.integration.templates.host import OTHER_RUN
from tests.integration.templates.pods import UID, Pods


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def is_watching(folder: Path) -> bool:
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            if f"{folder}/watcher.sh".encode() in path.read_bytes():
                return True
        except OSError:  # the process has exited
            continue
    return False


def hold(pods: Pods, curl: str = "exit 7") -> None:
    """Stop a newer database. A known pod and a newer stateless pod keep running."""
    for number, name in enumerate(("known", "db-0", "web"), start=1):
        pods.run(number, name)
    kubeconfig = pods.serve({"metadata": {"uid": UID.format(1)}})
    root = pods.host.root
    pods.host.program("curl", f"if [ -e {root}/back ]; then . {root}/back; else {curl}; fi")
    pods.stop_newer(known="00000001", node="worker-1", kubeconfig=kubeconfig)
    assert pods.alive == [True, False, True]


def bring_api_back(pods: Pods, curl: str = "") -> None:
    part = pods.host.root / "back.part"
    part.write_text(curl or f"cat {pods.host.root}/list")
    part.rename(pods.host.root / "back")


@pytest.mark.parametrize("curl", ["", "case $* in */readyz) echo ok ;; *) exit 22 ;; esac"], ids=["login", "no-login"])
def test_hold_ends_under_the_lock_once_an_api_server_answers(pods: Pods, curl: str) -> None:
    hold(pods)
    with (pods.host.state / "lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        bring_api_back(pods, curl)
        time.sleep(1.5)
        assert pods.unit_changes == ["stop"]
    wait_until(lambda: not is_watching(pods.host.folder))
    assert pods.alive == [True, False, False]
    assert pods.unit_changes == ["stop", "start"]
    assert not list(pods.host.state.glob("kubelet.*"))


def test_hold_ends_at_its_limit_without_stopping_a_pod(pods: Pods) -> None:
    """An API server that has lost its etcd answers only from its cache."""
    pods.rewrite("longest_hold_s=3600", "longest_hold_s=3")
    hold(pods, f"case $* in *resourceVersion=0*) cat {pods.host.root}/list ;; *) exit 22 ;; esac")
    wait_until(lambda: not is_watching(pods.host.folder))
    assert pods.alive == [True, False, True]
    assert pods.unit_changes == ["stop", "start"]


def test_watcher_ends_quietly_when_a_run_has_released_the_hold(pods: Pods) -> None:
    hold(pods)
    assert is_watching(pods.host.folder)
    pods.act("api/kubelet.sh", limit_s="")
    wait_until(lambda: not is_watching(pods.host.folder))
    assert (pods.host.folder / "watcher.log").read_text() == ""
    assert pods.unit_changes == ["stop", "start"]


def test_later_run_takes_the_hold_over(pods: Pods) -> None:
    hold(pods)
    rollback = replace(pods, host=replace(pods.host, run=OTHER_RUN).prepare())
    rollback.stop_newer(undone=pods.host.run)
    wait_until(lambda: not is_watching(pods.host.folder))
    assert is_watching(rollback.host.folder)
    assert "start" not in pods.unit_changes
