"""A state directory that a reboot would empty blocks the plan."""

import pytest

from orchestrator.core.checks import blockers
from orchestrator.core.checks.hosts import check_host_usable
from orchestrator.core.hosts.parse_host import read_basics
from tests.integration.templates.host import FakeHost
from tests.support.builders import inventory

MASTER = inventory().masters[0]


def is_blocked(facts: dict[str, str]) -> bool:
    findings = check_host_usable(MASTER, read_basics(MASTER, facts, 0))
    return "state-in-memory" in {finding.name for finding in blockers(findings)}


@pytest.mark.every_shell
def test_tmpfs_is_found_behind_a_link_and_before_the_directory_exists(host: FakeHost) -> None:
    (host.root / "link").symlink_to("/dev/shm")
    facts = host.facts("observe/host.sh", state=host.root / "link/not/yet", hosts="/dev/null")
    assert is_blocked({"state_filesystem": facts["state_filesystem"]})


@pytest.mark.parametrize(("device", "blocks"), [("/dev/zram1", True), ("/dev/sda1", False)])
def test_ram_disk_is_found_by_its_device(device: str, blocks: bool) -> None:
    assert is_blocked({"state_filesystem": "xfs", "state_disk": f"{device} 100 60 40 60% /var"}) is blocks
