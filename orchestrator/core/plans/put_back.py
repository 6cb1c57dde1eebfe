"""The plans that write the masters' files from an archive, and that undo it. Pure. They start and stop no service.

Every master gets its files first, in the run's folder. Only then the first one is written to its place.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.backups.catalog import FileFacts
from orchestrator.core.inventory.inventory import Inventory, Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.header import Values
from orchestrator.core.model.plan import Order, Phase, Push, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import BareHost
from orchestrator.core.plans.steps import all_of, claim_phase, is_ours, look, one, script_step
from orchestrator.core.text import pluralize


@dataclass(frozen=True, slots=True)
class Change:
    """What a host gets: the archive with its files, and the paths that are written. ``units`` are those that would
    start the control plane. Without ``has_labels`` SELinux's policy gives the labels."""

    archive: FileFacts
    paths: tuple[str, ...]
    units: tuple[str, ...]
    has_labels: bool = False


@dataclass(frozen=True, slots=True)
class PutBack:
    """Plans the writing of files. ``changes`` has the hosts that get any."""

    inventory: Inventory
    changes: Mapping[str, Change]
    run: str
    laptop: str

    def phases(self) -> tuple[Phase, ...]:
        hosts = hosts_of(self.inventory, self.run)
        changing = tuple(host for host in hosts if host.name in self.changes)
        return (
            claim_phase(_masters(hosts), self.laptop),
            Phase(
                name=PhaseName.STAGE,
                title="copy to every master its files",
                steps=tuple(step for host in changing for step in self._stage(host)),
                barrier=all_of(changing, _is_unpacked),
            ),
            Phase(
                name=PhaseName.COMMIT,
                title="write the files to their places",
                steps=tuple(self._write(host) for host in changing),
                requires=all_of(changing, _is_unpacked),
                barrier=all_of(changing, self._is_in_place),
            ),
            _release(hosts, self.run),
        )

    def _stage(self, host: BareHost) -> Iterable[Step]:
        sent = self.changes[host.name].archive
        push = Push(path=host.archive, sha256=sent.sha256, size_bytes=sent.size_bytes)
        done = one(host, _is_unpacked(host))  # a laptop that resumes may lack the archive, or its key
        yield Step(
            id=f"{StepName.STAGE_PUSH}/{host.name}",
            host=host.name,
            title="send its files",
            act=push,
            done_if=done,
            rerunnable=True,
        )
        values = {"archive": host.archive, "folder": host.files}
        title = "unpack them in the run's folder"
        yield script_step(StepName.STAGE_UNPACK, host, title, values, done_if=done, rerunnable=True)

    def _write(self, host: BareHost) -> Step:
        change = self.changes[host.name]
        return script_step(
            StepName.COMMIT_FILES,
            host,
            f"write {pluralize(len(change.paths), 'path')}; what is there gets a name with the run's id",
            {
                "from": host.files,
                "units": " ".join(change.units),
                "relabel": "" if change.has_labels else "yes",
                "paths": change.paths,
            },
            timeout_s=timeouts.COPY_S,
            rerunnable=True,
            undo="put the old files back",
        )

    def _is_in_place(self, host: BareHost) -> Script:
        values: Values = {"from": host.files, "paths": self.changes[host.name].paths}
        return look("commit/is_in_place.sh", values, "each path is as in the archive: content, owner and mode")


@dataclass(frozen=True, slots=True)
class UndoPutBack:
    """Plans the undo of run ``undone``, which has written files, and the deletion of the old ones. ``units`` are those
    that would start the control plane, by host."""

    inventory: Inventory
    units: Mapping[str, tuple[str, ...]]
    undone: str
    run: str
    laptop: str

    def undo(self) -> tuple[Phase, ...]:
        hosts = hosts_of(self.inventory, self.run)
        steps = (
            script_step(
                StepName.COMMIT_OLD_FILES,
                host,
                "put the old files back, and delete the new ones",
                {"undone": self.undone, "units": self.units[host.name]},
                timeout_s=timeouts.COPY_S,
                rerunnable=True,
            )
            for host in hosts
        )
        barrier = all_of(hosts, self._is_undone)
        title = "put the old files back"
        return (
            self._claim(hosts, takes_over=True),
            Phase(name=PhaseName.COMMIT, title=title, steps=tuple(steps), barrier=barrier),
            _release(hosts, self.undone, StepName.RELEASE_HOST),
        )

    def finish(self) -> tuple[Phase, ...]:
        hosts = hosts_of(self.inventory, self.run)
        title, values = "delete the old files that the run has set aside", {"undone": self.undone}
        steps = [script_step(StepName.RELEASE_OLD_FILES, host, title, values, rerunnable=True) for host in hosts]
        release = [script_step(StepName.RELEASE_HOST, host, "release the host", rerunnable=True) for host in hosts]
        phase = Phase(name=PhaseName.RELEASE, title=title, steps=(*steps, *release), destructive=True)
        return (self._claim(hosts, takes_over=False), phase)

    def _claim(self, hosts: Iterable[BareHost], *, takes_over: bool) -> Phase:
        masters = sorted(_masters(hosts), key=lambda host: host.name)
        values = {"laptop": self.laptop, "undone": self.undone if takes_over else ""}
        steps = (script_step(StepName.CLAIM_TAKE, host, "claim the host", values, rerunnable=True) for host in masters)
        barrier = all_of(masters, is_ours)
        title = f"take over the hosts from run {self.undone}" if takes_over else "claim the hosts"
        return Phase(name=PhaseName.CLAIM, title=title, steps=tuple(steps), order=Order.SEQUENCE, barrier=barrier)

    def _is_undone(self, host: BareHost) -> Script:
        values = {"state": host.state, "undone": self.undone}
        return look("commit/is_old_files.sh", values, "every old file is back in its place")


def hosts_of(inventory: Inventory, run: str) -> tuple[BareHost, ...]:
    """The hosts whose files an archive has."""
    return tuple(BareHost(host, run) for host in inventory.stopped)


def _masters(hosts: Iterable[BareHost]) -> tuple[BareHost, ...]:
    return tuple(host for host in hosts if host.host.role is Role.MASTER)


def _is_unpacked(host: BareHost) -> Script:
    return look("stage/is_unpacked.sh", {"folder": host.files}, "its files are in the run's folder")


def _release(hosts: Iterable[BareHost], made_by: str, last: StepName = StepName.RELEASE_CLAIM) -> Phase:
    """Deletes the copies of the files, which contain keys, and releases the hosts."""
    steps = []
    for host in hosts:
        made = BareHost(host.host, made_by)
        values: Values = {"undone": made_by, "paths": (made.archive, made.files, f"{made.files}.part")}
        title = "delete the copies of its files"
        steps.append(script_step(StepName.RELEASE_UNSTAGE, host, title, values, rerunnable=True))
        if host.host.role is Role.MASTER:
            steps.append(script_step(last, host, "release the host", rerunnable=True))
    return Phase(name=PhaseName.RELEASE, title="release the hosts", steps=tuple(steps))
