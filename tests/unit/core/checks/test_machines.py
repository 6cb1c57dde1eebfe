"""What a plan says of a snapshot of other machines."""

from __future__ import annotations

import pytest

from orchestrator.core.checks.machines import check_other_machines
from orchestrator.kubernetes.contents import ContentsReader, Webhook
from orchestrator.kubernetes.volumes import Volume
from tests.support import builders

INVENTORY = builders.inventory()
OLD = {
    "nodes": ("old-1", INVENTORY.workers[0].node),
    "master_leases": ("192.0.2.1",),
    "webhooks": tuple(
        Webhook(configuration=policy, kind="validating", name="", failure_policy=policy)
        for policy in ("Fail", "Ignore")
    ),
    "volumes": tuple(Volume(name=it, storage_class="", driver=it, handle="", claim="") for it in ("local", "nfs")),
}


def said(**changes: object) -> list[str]:
    return [
        it.what for it in check_other_machines(INVENTORY, ContentsReader().result().model_copy(update=OLD | changes))
    ]


def test_what_names_or_needs_the_old_machines_is_listed() -> None:
    addresses, *others = said()
    assert "192.0.2.1" in addresses
    assert [what.rpartition(": ")[2] for what in others] == ["old-1", "Fail", "local"]


@pytest.mark.parametrize(
    "known",
    [{"nodes": (INVENTORY.masters[0].node,)}, {"master_leases": (INVENTORY.masters[0].address,)}, {"nodes": ()}],
)
def test_the_same_machines_get_no_warning(known: dict[str, object]) -> None:
    assert said(**known) == []
