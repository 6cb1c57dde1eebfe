"""`rehearse` with binaries taken from a container image."""

import json

from harness.commands import run
from harness.lab.lab import POD_IMAGES
from harness.laptop import Laptop
from tests.e2e.lab.truth import Backup


def test_rehearse_uses_etcd_from_image(backup: Backup, laptop: Laptop) -> None:
    ended = laptop.run("rehearse", backup.path, "--image", POD_IMAGES[0], "--json")
    assert ended.code == 0, ended
    assert json.loads(ended.out)["revision"] == backup.revision
    assert run(["docker", "ps", "--all", "--quiet", "--filter", f"ancestor={POD_IMAGES[0]}"]) == ""


def test_image_without_etcd_is_rejected(backup: Backup, laptop: Laptop) -> None:
    ended = laptop.run("rehearse", backup.path, "--image", "lab-node")
    assert (ended.code, "lab-node: /usr/local/bin has none of: etcd" in ended.error) == (64, True), ended
