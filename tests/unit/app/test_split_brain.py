"""A guard against a split brain does not depend on the diagnosis that could clear it."""

from types import SimpleNamespace

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.diagnosis.split_brain import confirm_split_brain
from tests.support.builders import inventory, masters, membership


async def test_split_brain_guard_remains_if_the_diagnosis_fails():
    async def fail(_hosts):
        raise KeyError

    cluster = SimpleNamespace(inventory=inventory(), reporter=QuietReporter(), observe_until_quorum=fail)
    split = membership(masters() | masters(1, quorum=True))
    assert await confirm_split_brain(cluster, split) == (("master-1",), ("master-2", "master-3"))
