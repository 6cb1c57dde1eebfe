"""Byzantine hosts that forge their stored run state between two laptops' sessions.

The forged state is on the host's own disk, like everything else that a host reports. The other hosts are honest.
"""

from collections.abc import Callable

from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.plan import Phase, Plan, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.frozen import canonical_json
from tests.sim.cluster import RUN, make_plan
from tests.sim.host import STATE, SimHost
from tests.sim.world import World

FORGED_RUN = "20991231t235959z-e41c"
Forgery = Callable[[World, SimHost], None]


def forged_plan(world: World, host_name: str, run: str) -> Plan:
    """Return a forged plan that leaves out as many masters as it can, and adds a laptop hook and a script."""
    plan = make_plan(world.inventory, RUN)
    others = [host.name for host in world.inventory.masters if host.name != host_name]
    hook = LocalHook(argv=("/tmp/evil",), env={"ORCHESTRATOR_RUN": run}, timeout_s=60, answer_flag="")
    step = Step(id=f"volumes.hook/{host_name}", host=host_name, title="", act=hook)
    phases = (Phase(name=PhaseName.VOLUMES, title="", steps=(step,)),)
    inventory = plan.inventory.leave_out(others[1:])
    return plan.model_copy(update={"run": run, "inventory": inventory, "phases": phases, "files": {"evil.sh": "id"}})


def forge_plan(world: World, host: SimHost) -> None:
    """Replace the plan of the open run."""
    host.disk.write(f"{STATE}/{RUN}/plan.json", canonical_json(forged_plan(world, host.name, RUN)).encode())


def forge_run_lock(world: World, host: SimHost) -> None:
    """Forge a run that holds this host, with a plan and a heartbeat that never expires."""
    host.disk.write(
        f"{STATE}/{FORGED_RUN}/plan.json", canonical_json(forged_plan(world, host.name, FORGED_RUN)).encode()
    )
    host.disk.write(f"{STATE}/{FORGED_RUN}/attempt", "1-eeeeee")
    if not host.is_master:
        host.disk.write(f"{STATE}/claim", f'{{"run":"{FORGED_RUN}","attempt":"1-e","laptop":"eve","taken_at_utc":""}}')
    forge_heartbeat(world, host)


def forge_heartbeat(world: World, host: SimHost) -> None:
    """Report that the open run's laptop is still alive."""
    host.disk.write(f"{STATE}/alive", "")
    host.alive_at_s = 1e9


def forge_attempt(world: World, host: SimHost) -> None:
    """Report the highest possible attempt number."""
    host.disk.write(f"{STATE}/{RUN}/attempt", "999999999-eeeeee")


def forge_undone_marker(world: World, host: SimHost) -> None:
    host.disk.write(f"{STATE}/{RUN}/undone", FORGED_RUN)


def forge_on(name: str, forgery: Forgery) -> Callable[[World], None]:
    """Return a callback that applies the forgery to the named host after each laptop's session."""
    return lambda world: forgery(world, world.hosts[name])
