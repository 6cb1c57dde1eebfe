"""The steps and the barrier of phase api: each host starts its API server, then its controllers.

The steps of a host travel in one call and run detached, so the controllers start even if the laptop is gone.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.queries import api_values
from orchestrator.core.model.header import Values
from orchestrator.core.model.plan import Probe, Query, Step
from orchestrator.core.model.step_name import StepName
from orchestrator.core.plans.master import ApiHost, Master
from orchestrator.core.plans.steps import call_step, folder_of, look, script_step
from orchestrator.core.proof.api_answers import API_READY


@dataclass(frozen=True, slots=True)
class ApiStart:
    """Plans the start of API servers and controllers. ``undone`` is the run that stopped them, if not this one."""

    distro: Distro
    run: str
    undone: str = ""

    def steps(self, machine: Master | ApiHost, *, waits: bool = True) -> Iterable[Step]:
        """Start what does not start with etcd. ``waits``: the API server is expected to become ready."""
        host, view, stopped_by = machine.host, machine.view, self.undone or self.run
        if isinstance(machine, ApiHost):
            yield script_step(StepName.API_LIFT, machine, "lift the hold", {"undone": self.undone}, rerunnable=True)
        if api := self.distro.start_api(host, view, stopped_by):
            yield call_step(StepName.API_START, machine, "start the API server", api)
        controllers = self.distro.start_controllers(host, view, stopped_by)
        if controllers and api and waits:
            yield self._wait(machine)
        if controllers:
            yield call_step(StepName.API_CONTROLLERS, machine, "start controller-manager and scheduler", controllers)

    def barrier(self, machines: Iterable[Master | ApiHost]) -> Probe | None:
        """Ask whether each API server is ready and the controllers run; None without API servers."""
        looks = tuple(self._look(machine) for machine in machines if machine.view.api.is_installed)
        return Probe(looks=looks, wait_s=timeouts.READY_WAIT_S) if looks else None

    def lifts(self, machine: Master | ApiHost) -> str:
        """Return the folder of the step that lets the host's API server start again."""
        apart = self.distro.start_api(machine.host, machine.view, self.run)
        return folder_of(machine, self.run, StepName.API_START if apart else StepName.START_LIFT)

    def _wait(self, machine: Master | ApiHost) -> Step:
        seconds = timeouts.CONTROLLERS_AFTER_S
        return script_step(
            StepName.API_WAIT,
            machine,
            f"wait until the API server is ready, for {seconds} s at most",
            {"seconds": str(seconds), **api_values(machine.host, machine.view, self.run)},
            timeout_s=seconds + timeouts.MARK_S,
            rerunnable=True,
        )

    def _look(self, machine: Master | ApiHost) -> Query:
        """One look asks both, so that it can travel with the host's steps."""
        controllers = self.distro.controllers(machine.host, machine.view)
        names = {"controller_pods": " ".join(controllers.pods), "controller_units": " ".join(controllers.units)}
        values: Values = {
            "starts": self.lifts(machine),
            **api_values(machine.host, machine.view, self.run),
            **{key: words for key, words in names.items() if words},
        }
        question = "the API server on this host says that it is ready"
        question += ", and controller-manager and scheduler run" if any(names.values()) else ""
        return Query(host=machine.name, call=look(API_READY, values, question))
