"""The plan that creates, changes or deletes the systemd timers of scheduled backups. It touches no other service."""

import hashlib
import posixpath
from collections.abc import Mapping
from dataclasses import dataclass

from orchestrator.core.backups.schedules import schedule_file_paths
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.plan import Phase, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Machine, build_api_hosts, build_masters
from orchestrator.core.plans.steps import claim_phase, probe_one, query_script, release_step, script_step


@dataclass(frozen=True, slots=True)
class SchedulePlanner:
    """The planner for changing the backup schedule.

    Attributes:
        files_by_host: For each host that must change, the content of its units and scripts, by path. If a host has no
            files, its timers are removed.
    """

    inventory: Inventory
    facts_by_host: Mapping[str, HostFacts]
    files_by_host: Mapping[str, Mapping[str, str]]
    run: str
    laptop: str

    def phases(self) -> tuple[Phase, ...]:
        masters: list[Machine] = [*build_masters(self.inventory, self.facts_by_host, self.run)]
        masters += build_api_hosts(self.inventory, self.facts_by_host, self.run)
        steps = tuple(self._step(master) for master in masters if master.name in self.files_by_host)
        release = tuple(release_step(master) for master in masters)
        writes_files = any(self.files_by_host.values())
        title = "write the units, and start the timers" if writes_files else "stop the timers, and delete their units"
        return (
            claim_phase(masters, self.laptop),
            Phase(name=PhaseName.COMMIT, title=title, steps=steps),
            Phase(name=PhaseName.RELEASE, title="unlock the hosts", steps=release),
        )

    def _step(self, master: Machine) -> Step:
        texts = self.files_by_host[master.name]
        paths = tuple(schedule_file_paths(master.host, self.inventory.cluster).values())
        affected = texts or paths  # a schedule that is removed has no texts
        names = ", ".join(posixpath.basename(path) for path in affected if path.endswith(".timer"))
        if texts:
            name = StepName.COMMIT_SET_TIMER
            title = f"write {names}, with services and scripts" if names else "record the settings; no job runs here"
            files = tuple(part for path in paths for part in (path, texts.get(path, "")))
            sums = tuple(part for path in paths for part in (path, _sha256(texts.get(path, ""))))
            done = query_script(
                "commit/is_timer_set.sh", {"files": sums}, "the timers are active, and their files are as planned"
            )
        else:
            name = StepName.COMMIT_END_TIMER
            title = f"stop {names}, and delete their files; backups are kept"
            files = paths
            done = query_script("commit/is_timer_gone.sh", {"files": files}, "their files are deleted")
        return script_step(
            name,
            master,
            title,
            {"files": files},
            done_if=probe_one(master, done),
            rerunnable=True,
            undo="run `backup schedule --remove`",
        )


def _sha256(text: str) -> str:
    """Return the sha256 of a file's content, or an empty string for a file that must not exist."""
    return hashlib.sha256(text.encode()).hexdigest() if text else ""
