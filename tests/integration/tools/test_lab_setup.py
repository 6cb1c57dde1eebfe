"""What the labs would install, and from where. These tests install nothing."""

import os
import shutil
import subprocess

import pytest

from harness.lab.lab import LAB_FILES

ANSWERS = "exit 0"
CLIENT_ONLY = '[ "$1" != info ]'
OFFERS_ALL = "echo 'Candidate: 1'"


def run_with(tmp_path, programs, script, argument):
    """Run a script of the lab on a machine that has only these stand-ins, and return the words that it prints."""
    for name, text in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    for name in ("grep", "head", "dirname", "sed"):
        (tmp_path / name).symlink_to(shutil.which(name))
    environment = {**os.environ, "PATH": str(tmp_path)}
    return subprocess.check_output(["/bin/sh", LAB_FILES / script, argument], env=environment, text=True).split()


@pytest.mark.parametrize(
    ("programs", "missing"),
    [
        ({}, ["docker.io", "iptables", "docker-cli", "docker-compose-plugin"]),
        ({"docker": CLIENT_ONLY}, ["docker.io", "iptables"]),
        ({"docker": CLIENT_ONLY, "dpkg-query": "echo installed"}, ["docker-ce", "iptables"]),
        ({"docker": CLIENT_ONLY, "dockerd": ANSWERS}, []),
        ({"docker": ANSWERS}, []),
    ],
)
def test_the_engine_is_installed_unless_one_exists(tmp_path, programs, missing):
    machine = {"apt-cache": OFFERS_ALL, "mmdebstrap": ANSWERS, **programs}

    assert run_with(tmp_path, machine, "engine.sh", "missing") == missing


@pytest.mark.parametrize("site", ["http://mirror.test/debian", "mirror+file:/etc/apt/mirrors/debian.list", "file:/srv"])
def test_any_kind_of_mirror_becomes_a_line_of_apts_sources(tmp_path, site):
    apt_get = f"""echo "$3" | sed 's#$(SITE)#{site}#'"""

    assert run_with(tmp_path, {"apt-get": apt_get}, "image.sh", "source") == ["deb", site, "bookworm", "main"]
