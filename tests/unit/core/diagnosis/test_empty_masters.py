"""What `check` advises if no master has its settings."""

import pytest

from harness.next_steps import render_after
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.text import format_utc
from tests.support.builders import inventory, snapshot_facts
from tests.support.observations import DAY_S, NOW_S

FACTS = {host.name: HostFacts(host.name) for host in inventory().masters}
NO_DATA = dict.fromkeys(FACTS, ())


def test_empty_masters_are_rebuilt_from_the_named_backup():
    step = diagnose(Observations(inventory(), FACTS, stray_data=NO_DATA, snapshot="backups/")).next_step
    assert step.command == "restore"
    assert step.options["with_secrets"]
    assert not step.options["without"]


def test_without_a_backup_it_says_what_is_needed():
    diagnosis = diagnose(Observations(inventory(), FACTS, stray_data=NO_DATA))
    assert "specify it with --snapshot" in diagnosis.text
    assert render_after()(diagnosis.next_step).startswith("find ~ ")


def test_data_that_is_left_or_was_not_looked_for_is_not_replaced():
    left = NO_DATA | {"master-2": ["/var/lib/etcd/member"]}
    for stray_data in (left, {}):
        assert not diagnose(
            Observations(inventory(), FACTS, stray_data=stray_data, snapshot="backups/")
        ).verdict.restore


@pytest.mark.parametrize(
    ("copy_days", "snapshot_days", "is_rebuilt"),
    [(300, 1, True), (10, 1, False), (300, 301, False), (300, None, False), (0, -60, False)],
)
@pytest.mark.parametrize("newer", [(), (DataCopy("/root/old/member", NOW_S - 60, None),)])
def test_only_a_copy_from_long_before_the_snapshot_is_a_leftover(copy_days, snapshot_days, is_rebuilt, newer):
    copy = DataCopy("/root/etcd.bak/member", NOW_S - copy_days * DAY_S, None)
    renewed = format_utc(NOW_S - snapshot_days * DAY_S) if snapshot_days else None
    observations = Observations(
        inventory(),
        FACTS,
        stray_data=NO_DATA | {"master-2": [copy.directory]},
        earlier={"master-1": EarlierData(copies=newer), "master-2": EarlierData(copies=(copy,))},
        snapshot="backups/",
        snapshot_facts=snapshot_facts().model_copy(update={"newest_renewal_utc": renewed}),
        now_s=NOW_S,
    )
    assert bool(diagnose(observations).verdict.restore) == (is_rebuilt and not newer)
