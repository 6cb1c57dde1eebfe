"""A guard against rivals does not depend on the diagnosis that could clear it."""

from types import SimpleNamespace

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.diagnosis.rivals import confirm_rivals
from tests.support.builders import inventory, masters, roster


async def test_rivals_stand_if_the_diagnosis_fails():
    async def fail(_hosts):
        raise KeyError

    cluster = SimpleNamespace(inventory=inventory(), reporter=QuietReporter(), observe_until_quorum=fail)
    split = roster(masters() | masters(1, quorum=True))
    assert await confirm_rivals(cluster, split) == (("master-1",), ("master-2", "master-3"))
