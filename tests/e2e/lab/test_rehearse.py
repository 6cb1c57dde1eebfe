"""`rehearse` with the programs of an image."""

from __future__ import annotations

import json

from tests.e2e.lab.commands import run
from tests.e2e.lab.lab import POD_IMAGES
from tests.e2e.lab.laptop import Laptop
from tests.e2e.lab.truth import Backup


def test_etcd_comes_from_an_image(backup: Backup, laptop: Laptop) -> None:
    ended = laptop.run("rehearse", backup.path, "--image", POD_IMAGES[0], "--json")
    assert ended.code == 0, ended
    assert json.loads(ended.out)["revision"] == backup.revision
    assert run(["docker", "ps", "--all", "--quiet", "--filter", f"ancestor={POD_IMAGES[0]}"]) == ""


def test_image_without_the_programs_is_named(backup: Backup, laptop: Laptop) -> None:
    ended = laptop.run("rehearse", backup.path, "--image", "lab-node")
    assert (ended.code, "lab-node: /usr/local/bin has none of: etcd" in ended.error) == (64, True), ended
