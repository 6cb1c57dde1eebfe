"""Static pod manifests move out of kubelet's directory and back atomically, and never overwrite a foreign file."""

import pytest

from tests.integration.templates.host import FakeHost
from tests.integration.templates.manifests import FILES, create_manifests, move, names


def test_manifests_move_out_and_back_one_by_one(host: FakeHost) -> None:
    manifests, aside = create_manifests(host)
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
    manifests, aside = create_manifests(host)
    assert move(host, "out", *FILES).returncode == 3
    assert names(manifests) == {"kube-vip.yaml", *FILES}
    assert not aside.exists()


def test_newer_manifest_is_not_overwritten(host: FakeHost) -> None:
    manifests, aside = create_manifests(host)
    host.hold()
    assert move(host, "out", *FILES).returncode == 0
    (manifests / "etcd.yaml").write_text("somebody else's\n")
    assert move(host, "back", *FILES).returncode == 3
    assert (manifests / "etcd.yaml").read_text() == "somebody else's\n"
    assert (aside / "etcd.yaml").read_text() == "etcd.yaml\n"


@pytest.mark.parametrize("run", ["this", "abandoned"])
def test_manifest_that_was_copied_but_not_deleted_is_moved_again(host: FakeHost, run: str) -> None:
    _, aside = create_manifests(host)
    host.hold()
    leftover = aside if run == "this" else host.root / "manifests.kr-20261121t020202z-0000"
    leftover.mkdir()
    (leftover / "etcd.yaml").write_text("etcd.yaml\n")
    assert move(host, "out", *FILES).returncode == 0
    assert list(host.root.glob("manifests*/etcd.yaml")) == [aside / "etcd.yaml"]


def test_manifests_moved_by_abandoned_run_are_taken_over(host: FakeHost) -> None:
    manifests, aside = create_manifests(host)
    host.hold()
    abandoned = host.root / "manifests.kr-20261121t020202z-0000"
    abandoned.mkdir()
    (manifests / "etcd.yaml").rename(abandoned / "etcd.yaml")
    assert move(host, "out", *FILES).returncode == 0
    assert (names(manifests), names(aside)) == ({"kube-vip.yaml"}, set(FILES))
    assert not abandoned.exists()
    assert move(host, "back", *FILES).returncode == 0
    assert names(manifests) == {"kube-vip.yaml", *FILES}


def test_symlinks_are_moved(host: FakeHost) -> None:
    """kubelet follows symlinks. A relative symlink dangles while it is moved aside."""
    manifests, aside = create_manifests(host)
    host.hold()
    (manifests / ".etcd-1").write_text("etcd\n")
    (manifests / "link.yaml").symlink_to(".etcd-1")
    assert move(host, "out", "link.yaml").returncode == 0
    assert names(aside) == {"link.yaml"}
    assert move(host, "back", "link.yaml").returncode == 0
    assert (manifests / "link.yaml").read_text() == "etcd\n"
