"""Manifests of static pods move out of kubelet's folder and back: complete, once, never over a foreign file."""

from __future__ import annotations

import pytest

from tests.integration.templates.host import FakeHost
from tests.integration.templates.manifests import FILES, folders, move, names


def test_manifests_move_out_and_back_one_by_one(host: FakeHost) -> None:
    manifests, aside = folders(host)
    host.hold()
    for _ in range(2):
        assert move(host, "out", *FILES).returncode == 0
        assert (names(manifests), names(aside)) == ({"kube-vip.yaml"}, set(FILES))
    assert move(host, "back", "etcd.yaml").returncode == 0
    assert (names(manifests), names(aside)) == ({"kube-vip.yaml", "etcd.yaml"}, {"kube-apiserver.yaml"})
    for _ in range(2):
        assert move(host, "back", *FILES).returncode == 0
        assert names(manifests) == {"kube-vip.yaml", *FILES}
        assert not aside.exists()


def test_manifests_stay_on_host_without_hold(host: FakeHost) -> None:
    manifests, aside = folders(host)
    assert move(host, "out", *FILES).returncode == 3
    assert names(manifests) == {"kube-vip.yaml", *FILES}
    assert not aside.exists()


def test_newer_manifest_is_not_overwritten(host: FakeHost) -> None:
    manifests, aside = folders(host)
    host.hold()
    assert move(host, "out", *FILES).returncode == 0
    (manifests / "etcd.yaml").write_text("somebody else's\n")
    assert move(host, "back", *FILES).returncode == 3
    assert (manifests / "etcd.yaml").read_text() == "somebody else's\n"
    assert (aside / "etcd.yaml").read_text() == "etcd.yaml\n"


@pytest.mark.parametrize("run", ["this", "abandoned"])
def test_manifest_that_was_copied_but_not_deleted_is_moved_again(host: FakeHost, run: str) -> None:
    _, aside = folders(host)
    host.hold()
    left = aside if run == "this" else host.root / "manifests.kr-20261121t020202z-0000"
    left.mkdir()
    (left / "etcd.yaml").write_text("etcd.yaml\n")
    assert move(host, "out", *FILES).returncode == 0
    assert list(host.root.glob("manifests*/etcd.yaml")) == [aside / "etcd.yaml"]


def test_manifests_moved_by_abandoned_run_are_taken_over(host: FakeHost) -> None:
    manifests, aside = folders(host)
    host.hold()
    given_up = host.root / "manifests.kr-20261121t020202z-0000"
    given_up.mkdir()
    (manifests / "etcd.yaml").rename(given_up / "etcd.yaml")
    assert move(host, "out", *FILES).returncode == 0
    assert (names(manifests), names(aside)) == ({"kube-vip.yaml"}, set(FILES))
    assert not given_up.exists()
    assert move(host, "back", *FILES).returncode == 0
    assert names(manifests) == {"kube-vip.yaml", *FILES}


def test_links_move_too(host: FakeHost) -> None:
    """kubelet follows them. One that leads to its neighbour leads nowhere while it is away."""
    manifests, aside = folders(host)
    host.hold()
    (manifests / ".etcd-1").write_text("etcd\n")
    (manifests / "link.yaml").symlink_to(".etcd-1")
    assert move(host, "out", "link.yaml").returncode == 0
    assert names(aside) == {"link.yaml"}
    assert move(host, "back", "link.yaml").returncode == 0
    assert (manifests / "link.yaml").read_text() == "etcd\n"
