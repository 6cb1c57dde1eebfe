"""Warnings for a snapshot that was taken on other machines."""

import pytest

from orchestrator.core.checks.snapshot import check_other_machines
from orchestrator.kubernetes.contents import ContentsReader, Webhook
from orchestrator.kubernetes.volumes import Volume
from tests.support import builders

INVENTORY = builders.inventory()
OLD_CONTENTS = {
    "nodes": ("old-1", INVENTORY.workers[0].node),
    "master_leases": ("192.0.2.1",),
    "webhooks": tuple(
        Webhook(configuration=policy, kind="validating", name="", failure_policy=policy)
        for policy in ("Fail", "Ignore")
    ),
    "volumes": tuple(
        Volume(name=driver, storage_class="", driver=driver, handle="", claim="") for driver in ("local", "nfs")
    ),
}


def messages(**changes: object) -> list[str]:
    return [
        finding.what
        for finding in check_other_machines(
            INVENTORY, ContentsReader().result().model_copy(update=OLD_CONTENTS | changes)
        )
    ]


def test_references_to_old_machines_are_listed() -> None:
    addresses, *others = messages()
    assert "192.0.2.1" in addresses
    assert [what.rpartition(": ")[2] for what in others] == ["old-1", "Fail", "local"]


@pytest.mark.parametrize(
    "known",
    [{"nodes": (INVENTORY.masters[0].node,)}, {"master_leases": (INVENTORY.masters[0].address,)}, {"nodes": ()}],
)
def test_same_machines_get_no_warning(known: dict[str, object]) -> None:
    assert messages(**known) == []
