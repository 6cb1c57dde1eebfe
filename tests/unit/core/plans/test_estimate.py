"""The estimate of a reboot follows the workers' last boots, and a long restart comes with advice."""

import pytest

from orchestrator.core.hosts.host_facts import HostFacts, MachineFacts
from orchestrator.core.hosts.parse_host import parse_boot_s
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.plans.restart_time import better_batch
from orchestrator.core.plans.summary import estimate_restore
from orchestrator.core.rehearsal.result import Rehearsal
from orchestrator.core.report.plan.summary import summary_lines
from orchestrator.etcd.members import HashKv
from tests.support.builders import inventory, masters, plan, snapshot_facts


@pytest.mark.parametrize(
    ("times_s", "run_s"),
    [
        pytest.param({"Firmware": 0, "Userspace": 90_000, "Finish": 90_002}, 60, id="container"),
        pytest.param({"Firmware": 180, "Userspace": 10, "Finish": 50}, 600, id="server"),
        pytest.param({"Firmware": 0, "Userspace": 10, "Finish": 0}, 160, id="still booting"),
    ],
)
def test_estimate_for_two_reboots_is_within_a_factor_of_two(times_s, run_s):
    text = "".join(f"{name}TimestampMonotonic={seconds}000000\n" for name, seconds in times_s.items())
    worker = HostFacts("worker-1", machine=MachineFacts(boot_s=parse_boot_s(text)))
    estimate = estimate_restore(inventory(), snapshot_facts(size_bytes=20 << 20), {**masters(), worker.host: worker})
    assert run_s / 2 <= estimate.total_s <= run_s * 2


@pytest.mark.parametrize("members", [1, 3, 5])
@pytest.mark.parametrize("restore_s", [0, 1, 20])
def test_aided_outage_is_longer_by_the_copies_and_the_restore(members, restore_s):
    served = HashKv.model_validate({"header": {"revision": 1}, "compact_revision": -1})
    rehearsal = Rehearsal(snapshot_facts(members), served, "3.5.21", restore_s, start_s=4)
    assert rehearsal.outage_s("aided") == rehearsal.outage_s("manual") + 3 * restore_s


def test_long_restart_names_the_key_its_value_and_the_shorter_time():
    text = "\n".join(line for _, line in summary_lines(plan(inventory(workers=100))))
    assert "restarting 100 workers, 1 at a time, will take about 1h28m" in text
    assert (
        "`policies.workers.batch: 4` it would take about 22m05s, but the pods of 4 workers would stop at once" in text
    )


@pytest.mark.parametrize("cluster", [inventory(workers=100, batch=4), inventory(workers=100, restart=Restart.SERVICES)])
def test_short_restart_needs_no_advice(cluster):
    assert "policies.workers.batch" not in str(summary_lines(plan(cluster)))


def test_advice_never_takes_down_more_than_a_quarter_of_the_workers():
    assert better_batch(40, 1, restart_s=900) == 10
    assert better_batch(40, 10, restart_s=900) is None
