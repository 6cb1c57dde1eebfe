"""The api phase, in which each host starts its API server and then its controllers.

A host's steps are sent in one SSH call and run detached, so the controllers start even if the operator's laptop
disconnects.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.queries import api_values
from orchestrator.core.model.plan import Probe, Query, Step
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import StepName
from orchestrator.core.plans.master import Machine, Master
from orchestrator.core.plans.steps import call_step, query_script, script_step, step_dir
from orchestrator.core.verification.api_queries import API_READY_SCRIPT


@dataclass(frozen=True, slots=True)
class ApiStartPlanner:
    """The planner for starting API servers and controllers.

    Attributes:
        stopped_by: The id of the run that stopped them, or empty if ``run`` stopped them itself.
    """

    distro: Distro
    run: str
    stopped_by: str = ""

    def steps(self, machine: Machine, *, wait_for_ready: bool = True) -> Iterable[Step]:
        """Yield the steps that start the API server and the controllers, unless those start together with etcd.

        On a host without etcd, the first step lifts the hold that has kept the host's units from starting. With
        ``wait_for_ready``, the controllers start only after the API server has had a head start.
        """
        host = machine.host
        facts = machine.facts
        stopped_by = self.stopped_by or self.run
        if not isinstance(machine, Master):
            yield script_step(
                StepName.API_LIFT,
                machine,
                "lift the hold, so that the services can start",
                {"undone": self.stopped_by},
                rerunnable=True,
            )
        if start_api := self.distro.control.start_api(host, facts, stopped_by):
            yield call_step(StepName.API_START, machine, "start the API server", start_api)
        controllers = self.distro.control.start_controllers(host, facts, stopped_by)
        if controllers and start_api and wait_for_ready:
            yield self._wait_step(machine)
        if controllers:
            yield call_step(StepName.API_CONTROLLERS, machine, "start controller-manager and scheduler", controllers)

    def barrier(self, machines: Iterable[Machine]) -> Probe | None:
        """Return the probe that waits until the API servers are ready and the controllers run.

        Return None if none of the hosts has an API server.
        """
        queries = tuple(self._ready_query(machine) for machine in machines if machine.facts.api.is_installed)
        return Probe(looks=queries, wait_s=timeouts.READY_WAIT_S) if queries else None

    def start_step_dir(self, machine: Machine) -> str:
        """Return the directory in which the host records the step that allows its API server to start again."""
        starts_separately = self.distro.control.start_api(machine.host, machine.facts, self.run)
        return step_dir(machine, self.run, StepName.API_START if starts_separately else StepName.START_LIFT)

    def _wait_step(self, machine: Machine) -> Step:
        seconds = timeouts.CONTROLLERS_WAIT_S
        values = {"seconds": str(seconds), **api_values(machine.host, machine.facts, self.run)}
        goal = "is ready"
        # Controllers in pods may start before the API server is ready: a pod needs seconds to start, and kubelet
        # restarts it if it exits. A unit starts at once, and systemd may not restart it.
        if self.distro.control.controllers(machine.host, machine.facts).pods:
            values["overlaps"] = "yes"
            goal = "responds"
        return script_step(
            StepName.API_WAIT,
            machine,
            f"wait until the API server {goal}, for up to {seconds} s",
            values,
            timeout_s=seconds + timeouts.SMALL_WRITE_S,
            rerunnable=True,
        )

    def _ready_query(self, machine: Machine) -> Query:
        """Return a single query for the API server and the controllers, so that it fits into the steps' SSH call."""
        controllers = self.distro.control.controllers(machine.host, machine.facts)
        names = {"controller_pods": " ".join(controllers.pods), "controller_units": " ".join(controllers.units)}
        if self.distro.control.start_api(machine.host, machine.facts, self.run):
            names["kubelet"] = self.distro.control.pod_supervisor_unit(machine.host)
        values: ScriptValues = {
            "starts": self.start_step_dir(machine),
            **api_values(machine.host, machine.facts, self.run),
            **{key: words for key, words in names.items() if words},
        }
        question = "the API server on this host reports that it is ready"
        question += (
            ", and controller-manager and scheduler are running" if controllers.pods or controllers.units else ""
        )
        return Query(host=machine.name, call=query_script(API_READY_SCRIPT, values, question))
