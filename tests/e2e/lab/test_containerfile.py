"""The Containerfile's commands on Debian. Its base image needs a registry, so the lab's image stands in for it."""

import pytest

from harness.commands import run
from tests.support.containerfile import RUNS


@pytest.mark.usefixtures("lab")
def test_container_user_can_be_created() -> None:
    (create,) = (command for command in RUNS if "useradd" in command)
    script = f"userdel ops && {create} && id -u operator"
    assert run(["docker", "run", "--rm", "--network=none", "lab-node", "sh", "-c", script]) == "1000\n"
