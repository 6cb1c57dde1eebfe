"""A run whose plan is stored packed continues from another laptop."""

from orchestrator.core.inventory.declared import Restart
from orchestrator.core.model.packed_plan import MAX_PLAIN_HOSTS, PACKED_KEY
from tests.sim.faults import Fault, FaultKind
from tests.sim.scenario import run_scenario
from tests.support import builders


def test_another_laptop_resumes_a_packed_plan() -> None:
    inventory = builders.inventory(3, MAX_PLAIN_HOSTS, restart=Restart.SERVICES, batch="50%")
    lost_workers = [host.name for host in inventory.workers[2:]]  # they count as hosts, but cost no time
    inventory = inventory.leave_out(lost_workers)
    calls = run_scenario(inventory=inventory).calls
    restart = next(number for number, call in enumerate(calls) if call.name == "workers.restart")
    scenario = run_scenario({restart: Fault(FaultKind.DONE)}, inventory=inventory)
    assert scenario.violations == []
    assert scenario.resumes == 1
    assert scenario.is_done
    resumed = scenario.sessions[-1].plan
    assert resumed is not None
    assert PACKED_KEY.encode() in resumed.text
