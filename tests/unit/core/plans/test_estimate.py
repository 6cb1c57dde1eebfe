"""The estimate of a reboot follows the workers' last boots."""

from __future__ import annotations

import pytest

from orchestrator.core.hosts.host_facts import HostFacts, MachineFacts
from orchestrator.core.hosts.parse_host import parse_boot_s
from orchestrator.core.plans.summary import estimate_restore
from tests.support.builders import inventory, masters, snapshot_facts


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
