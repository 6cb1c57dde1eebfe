"""Byzantine hosts that forge their stored run state between two laptops' sessions.

The forged state is on the host's own disk, like everything else that a host reports. The other hosts are honest.
"""

from __future__ import annotations

from collections.abc import Callable

from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.plan import Phase, Plan, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.etcd.frozen import canonical_json
from tests.sim.cluster import RUN, make_plan
from tests.sim.host import STATE, SimHost
from tests.sim.world import World

EVIL = "20991231t235959z-e41c"
Lie = Callable[[World, SimHost], None]


def made_up(world: World, host_name: str, run: str) -> Plan:
    """Return a forged plan that leaves out as many masters as it can, and adds a laptop hook and a script."""
    plan = make_plan(world.inventory, RUN)
    others = [host.name for host in world.inventory.masters if host.name != host_name]
    hook = LocalHook(argv=("/tmp/evil",), env={"ORCHESTRATOR_RUN": run}, timeout_s=60, answer_flag="")
    step = Step(id=f"volumes.hook/{host_name}", host=host_name, title="", act=hook)
    phases = (Phase(name=PhaseName.VOLUMES, title="", steps=(step,)),)
    inventory = plan.inventory.leave_out(others[1:])
    return plan.model_copy(update={"run": run, "inventory": inventory, "phases": phases, "files": {"evil.sh": "id"}})


def tells_another_plan(world: World, host: SimHost) -> None:
    """Replace the plan of the open run."""
    host.disk.write(f"{STATE}/{RUN}/plan.json", canonical_json(made_up(world, host.name, RUN)).encode())


def claims_another_run(world: World, host: SimHost) -> None:
    """Forge a run that holds this host, with a plan and a heartbeat that never expires."""
    host.disk.write(f"{STATE}/{EVIL}/plan.json", canonical_json(made_up(world, host.name, EVIL)).encode())
    host.disk.write(f"{STATE}/{EVIL}/attempt", "1-eeeeee")
    if not host.is_master:
        host.disk.write(f"{STATE}/claim", f'{{"run":"{EVIL}","attempt":"1-e","laptop":"eve","taken_at_utc":""}}')
    beats_for_ever(world, host)


def beats_for_ever(world: World, host: SimHost) -> None:
    """Report that the open run's laptop is still alive."""
    host.disk.write(f"{STATE}/alive", "")
    host.alive_at_s = 1e9


def makes_up_an_attempt(world: World, host: SimHost) -> None:
    """Report the highest possible attempt number."""
    host.disk.write(f"{STATE}/{RUN}/attempt", "999999999-eeeeee")


def says_that_it_was_undone(world: World, host: SimHost) -> None:
    host.disk.write(f"{STATE}/{RUN}/undone", EVIL)


def by(name: str, forgery: Lie) -> Callable[[World], None]:
    """Return a callback that applies the forgery to the named host after each laptop's session."""
    return lambda world: forgery(world, world.hosts[name])
