"""A pod is gone only when kubelet has finished with it, and with its volumes."""

import hashlib
import threading
import time

import pytest

from tests.integration.templates.pods import STATIC_UID, SYSTEMD, UID, Pods

HANDLE_SUM = hashlib.sha256(b"vol-1").hexdigest()
WITH_VOLUME = f"{UID.format(1)}=data,{HANDLE_SUM}"
CSI = "plugins/kubernetes.io/csi"
OTHER_POD = f"pods/{UID.format(2)}"


def gone(pods: Pods, *items: str, seconds: object = 0, **values: object) -> list[str]:
    result = pods.host.look("api/gone_pods.sh", seconds=seconds, pods=items, steps=pods.host.folder / "steps", **values)
    *lines, last = result.stdout.splitlines()
    assert (result.returncode, result.stderr, last) == (0, "", "end")
    return lines


def test_pod_is_not_gone_while_it_has_a_process_a_mount_or_a_directory(pods: Pods) -> None:
    pause = pods.host.root / "pause"
    pause.symlink_to("/usr/bin/sleep")
    pods.start(UID.format(1).replace("-", "_"), 1, SYSTEMD, "crio-", command=f"exec {pause} 60")
    pods.set_mounts(pods.directory(2) / "volumes/kubernetes.io~nfs/files")
    pods.directory(3).mkdir(parents=True)
    uids = [UID.format(number) for number in (1, 2, 3, 4)]
    assert gone(pods, *uids) == uids[3:]
    pods.mark_started("workers.restart", 1)
    assert gone(pods, *uids) == uids[3:], "that step first waits for the old kubelet"
    pods.restart(kubeconfig=pods.serve())
    assert gone(pods, *uids) == uids[2:]


def test_query_waits_for_the_first_pod_only(pods: Pods) -> None:
    for number in (1, 2):
        pods.directory(number).mkdir(parents=True)
    began = time.monotonic()
    assert gone(pods, UID.format(1), seconds=1) == []
    assert time.monotonic() - began >= 1
    threading.Timer(0.7, pods.directory(2).rmdir).start()
    assert gone(pods, UID.format(1), UID.format(2), seconds=50) == [UID.format(2)]


@pytest.mark.parametrize(
    ("staging", "use"),
    [
        (f"{CSI}/pv/data/globalmount", f"{OTHER_POD}/volumes/kubernetes.io~csi/data/mount"),
        (f"{CSI}/ebs.csi.aws.com/{HANDLE_SUM}/globalmount", f"{OTHER_POD}/volumes/kubernetes.io~csi/data/mount"),
        (f"{CSI}/volumeDevices/staging/data/vol-1", f"{CSI}/volumeDevices/publish/data/{UID.format(2)}"),
        ("plugins/kubernetes.io/local-volume/mounts/data", f"{OTHER_POD}/volumes/kubernetes.io~local-volume/data"),
    ],
    ids=["csi-by-name", "csi-by-handle", "block", "local"],
)
def test_staging_mount_must_go_unless_another_pod_uses_it(pods: Pods, staging: str, use: str) -> None:
    root = pods.directory(1).parent.parent
    volume = pods.directory(2) / "volumes/kubernetes.io~csi/data"
    volume.mkdir(parents=True)
    (volume / "vol_data.json").write_text('{"specVolID":"data","volumeHandle":"vol-1"}\n')
    unrelated = (root / OTHER_POD / "volumes/kubernetes.io~secret/data", root / CSI / "pv/data-2/globalmount", "/data")
    pods.set_mounts(*unrelated)
    assert gone(pods, WITH_VOLUME) == [WITH_VOLUME]
    pods.set_mounts(*unrelated, root / staging)
    assert gone(pods, WITH_VOLUME) == []
    pods.set_mounts(*unrelated, root / staging, root / use)
    assert gone(pods, WITH_VOLUME) == [WITH_VOLUME]


def test_newer_pods_are_those_that_the_api_server_does_not_bind_here(pods: Pods) -> None:
    pods.run(1, "known")
    pods.start(STATIC_UID, 2)
    pods.directory(3).mkdir(parents=True)  # between two crashes
    (pods.host.root / f"var/log/pods/shop_web_{UID.format(3)}").mkdir(parents=True)
    pods.directory(4).mkdir()  # orphaned long ago
    login: dict[str, object] = {"node": "worker-1", "private": pods.host.folder}
    login["kubeconfig"] = pods.serve({"metadata": {"uid": UID.format(1)}})
    assert gone(pods, "newer", **login) == []
    pods.directory(3).rmdir()
    assert gone(pods, "newer", UID.format(3), **login) == [UID.format(3), "newer"]


@pytest.mark.parametrize("curl", ["exit 7", "echo '<html>'"])
def test_newer_pods_are_not_gone_without_an_answer(pods: Pods, curl: str) -> None:
    kubeconfig = pods.serve()
    pods.host.program("curl", curl)
    assert gone(pods, "newer", node="worker-1", private=pods.host.folder, kubeconfig=kubeconfig) == []
