"""What `check` advises if no master has its settings."""

from __future__ import annotations

from harness.next_steps import render_after
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.hosts.host_facts import HostFacts
from tests.support.builders import inventory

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
