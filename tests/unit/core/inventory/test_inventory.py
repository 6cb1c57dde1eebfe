"""The resolved inventory caches its hosts by name and by role."""

from orchestrator.core.inventory.inventory import Role
from orchestrator.frozen import canonical_json
from tests.support.builders import inventory


def test_copy_answers_for_its_own_hosts():
    original = inventory()
    assert original.host("worker-1") in original.workers
    reduced = original.leave_out(["worker-1"])
    assert reduced.host("worker-1").role is Role.SKIPPED
    assert [host.name for host in reduced.workers] == ["worker-2"]


def test_lookups_change_neither_equality_nor_json():
    used = inventory()
    assert used.host("worker-1") in used.workers
    assert used == inventory()
    assert canonical_json(used) == canonical_json(inventory())
