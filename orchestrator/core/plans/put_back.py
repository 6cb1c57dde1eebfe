"""The plans of `put-back`, which writes the masters' files from a backup archive, and of its undo and cleanup.

These plans do not start or stop any service. The files are first staged: no file is installed until every master has
its files in the run's directory. Files that are replaced are set aside under another name, until `finish` deletes them.
"""

import posixpath
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.backups.catalog import FileFingerprint
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Order, Phase, Plan, Push, Step
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import PhaseName, StepName, step_name_with_part
from orchestrator.core.plans.master import RunHost
from orchestrator.core.plans.services import managed_units
from orchestrator.core.plans.steps import claim_phase, probe_all, probe_one, query_script, run_lock_query, script_step
from orchestrator.core.text import pluralize

_DELETE_TITLE = "delete the files that the run has replaced"


@dataclass(frozen=True, slots=True)
class HostFileSet:
    """The files that one host receives.

    Attributes:
        units: The systemd units that must be stopped, because they could start etcd without the cluster's data.
        has_labels: Whether the archive has SELinux labels. If not, the files are labelled by the host's policy.
    """

    archive: FileFingerprint
    paths: tuple[str, ...]
    units: tuple[str, ...]
    has_labels: bool = False


@dataclass(frozen=True, slots=True)
class PutBackPlanner:
    """The planner for writing files to hosts.

    Attributes:
        changes: The files to write, by host name. A host that receives no files is not listed.
    """

    inventory: Inventory
    changes: Mapping[str, HostFileSet]
    run: str
    laptop: str

    def phases(self) -> tuple[Phase, ...]:
        hosts = build_bare_hosts(self.inventory, self.run)
        changing = tuple(host for host in hosts if host.name in self.changes)
        stage = Phase(
            name=PhaseName.STAGE,
            title="copy each master's files to it",
            steps=tuple(step for host in changing for step in stage_file_steps(host, self.changes[host.name])),
            barrier=probe_all(changing, _unpacked_query),
        )
        commit = Phase(
            name=PhaseName.COMMIT,
            title="install the files",
            steps=tuple(write_step(host, self.changes[host.name], {}) for host in changing),
            requires=probe_all(changing, _unpacked_query),
            barrier=probe_all(changing, lambda host: in_place_query(host, self.changes[host.name], {})),
        )
        return claim_phase(_only_masters(hosts), self.laptop), stage, commit, _release_phase(hosts, self.run)


def stage_file_steps(host: RunHost, change: HostFileSet, push_name: StepName = StepName.STAGE_PUSH) -> Iterable[Step]:
    push = Push(path=host.archive_path, sha256=change.archive.sha256, size_bytes=change.archive.size_bytes)
    done = probe_one(host, _unpacked_query(host))  # a resuming laptop may lack the archive, or the key to it
    yield Step(
        id=f"{push_name}/{host.name}", host=host.name, title="send its files", act=push, done_if=done, rerunnable=True
    )
    values = {"archive": host.archive_path, "folder": host.unpack_dir}
    title = "unpack them in the run's directory"
    yield script_step(StepName.STAGE_UNPACK, host, title, values, done_if=done, rerunnable=True)


def write_step(host: RunHost, change: HostFileSet, detour: ScriptValues) -> Step:
    """``detour`` has the script's values for manifests that must not reach kubelet yet."""
    return script_step(
        StepName.COMMIT_FILES,
        host,
        f"write {pluralize(len(change.paths), 'path')}; existing files are renamed with the run's id",
        {
            "from": host.unpack_dir,
            "units": " ".join(change.units),
            "relabel": "" if change.has_labels else "yes",
            "paths": change.paths,
            **detour,
        },
        timeout_s=timeouts.COPY_S,
        rerunnable=True,
        undo="restore the replaced files",
    )


def in_place_query(host: RunHost, change: HostFileSet, detour: ScriptValues) -> Script:
    values: ScriptValues = {"from": host.unpack_dir, "paths": change.paths, **detour}
    return query_script("commit/is_in_place.sh", values, "each path matches the archive: content, owner and mode")


def old_files_step(host: RunHost, undone: str, units: tuple[str, ...]) -> Step:
    title = "restore the replaced files, and delete those from the archive"
    values: ScriptValues = {"undone": undone, "units": units}
    return script_step(StepName.COMMIT_OLD_FILES, host, title, values, timeout_s=timeouts.COPY_S, rerunnable=True)


def delete_old_files_step(host: RunHost, undone: str) -> Step:
    return script_step(StepName.RELEASE_OLD_FILES, host, _DELETE_TITLE, {"undone": undone}, rerunnable=True)


def unstage_step(host: RunHost, staging_run: str) -> Step:
    """Return the step that deletes the staged files, which contain private keys."""
    staged = RunHost(host.host, staging_run)
    paths = (staged.archive_path, staged.unpack_dir, f"{staged.unpack_dir}.part")
    name = step_name_with_part(StepName.RELEASE_UNSTAGE, "files")
    values: ScriptValues = {"undone": staging_run, "paths": paths}
    return script_step(name, host, "delete the copies of its files", values, rerunnable=True)


def control_plane_units(distro: Distro, host: Host) -> tuple[str, ...]:
    """Return the systemd units that start the control plane on a host.

    The container runtime is not included. It may keep running, because it starts nothing without these units.
    """
    runtimes = (host.units.runtime_socket, f"{host.units.runtime}.service")
    return tuple(unit for unit in managed_units(distro, host) if unit not in runtimes)


@dataclass(frozen=True, slots=True)
class PutBackUndoPlanner:
    """The planner for undoing or finishing a `put-back` run.

    Attributes:
        units: The hosts that were written, each with the systemd units that must be stopped.
        undone: The id of the `put-back` run.
        run: The id of the new run, which undoes or finishes the `put-back` run.
    """

    inventory: Inventory
    units: Mapping[str, tuple[str, ...]]
    undone: str
    run: str
    laptop: str

    def undo_phases(self) -> tuple[Phase, ...]:
        """Return the phases that restore the old files and delete the new ones."""
        hosts = build_bare_hosts(self.inventory, self.run)
        written = [host for host in hosts if host.name in self.units]
        steps = (old_files_step(host, self.undone, self.units[host.name]) for host in written)
        barrier = probe_all(written, self._undone_query)
        title = "restore the replaced files"
        return (
            self._claim_phase(hosts, takes_over=True),
            Phase(name=PhaseName.COMMIT, title=title, steps=tuple(steps), barrier=barrier),
            _release_phase(hosts, self.undone, StepName.RELEASE_HOST),
        )

    def finish_phases(self) -> tuple[Phase, ...]:
        """Return the phases that delete the old files which the `put-back` run set aside."""
        hosts = build_bare_hosts(self.inventory, self.run)
        steps = [delete_old_files_step(host, self.undone) for host in hosts]
        release = [script_step(StepName.RELEASE_HOST, host, "unlock the host", rerunnable=True) for host in hosts]
        phase = Phase(name=PhaseName.RELEASE, title=_DELETE_TITLE, steps=(*steps, *release), destructive=True)
        return (self._claim_phase(hosts, takes_over=False), phase)

    def _claim_phase(self, hosts: Iterable[RunHost], *, takes_over: bool) -> Phase:
        masters = sorted(_only_masters(hosts), key=lambda host: host.name)
        values = {"laptop": self.laptop, "undone": self.undone if takes_over else ""}
        steps = (script_step(StepName.CLAIM_TAKE, host, "lock the host", values, rerunnable=True) for host in masters)
        barrier = probe_all(masters, run_lock_query)
        title = f"take over the hosts from run {self.undone}" if takes_over else "lock the hosts"
        return Phase(name=PhaseName.CLAIM, title=title, steps=tuple(steps), order=Order.SEQUENCE, barrier=barrier)

    def _undone_query(self, host: RunHost) -> Script:
        values = {"state": host.state, "undone": self.undone}
        return query_script("commit/is_old_files.sh", values, "every replaced file is restored")


def undoes_put_back(plan: Plan) -> bool:
    """Return whether the plan only restores replaced files. The undo of a rebuild also stops or starts services."""
    phases = [phase.name for phase in plan.phases]
    is_files_only = phases == [PhaseName.CLAIM, PhaseName.COMMIT, PhaseName.RELEASE]
    return is_files_only and bool(plan.steps_named(StepName.COMMIT_OLD_FILES))


def written_paths(plan: Plan, host: str) -> tuple[str, ...]:
    """Return the paths that a put-back writes on a host."""
    return tuple(_write_values(plan, host).get("paths", ()))


def stopped_units(plan: Plan, host: str) -> tuple[str, ...]:
    """Return the units that a put-back needed stopped on a host. Its rollback needs the same."""
    return tuple(str(_write_values(plan, host).get("units", "")).split())


def _write_values(plan: Plan, host: str) -> ScriptValues:
    for step in plan.steps_named(StepName.COMMIT_FILES):
        if step.host == host and isinstance(step.act, Script):
            return step.act.values
    return {}


def saved_path(path: str, run: str) -> str:
    """Return where a run keeps the file that it replaces, as `lib/data/put_files.sh` does."""
    directory, name = posixpath.split(path)
    return f"{directory}/.kr-{run}.{name}"


def build_bare_hosts(inventory: Inventory, run: str) -> tuple[RunHost, ...]:
    """Return the hosts that can have files in an archive: the masters, and the hosts with only an API server."""
    return tuple(RunHost(host, run) for host in inventory.hosts_to_stop)


def _only_masters(hosts: Iterable[RunHost]) -> tuple[RunHost, ...]:
    return tuple(host for host in hosts if host.host.role is Role.MASTER)


def _unpacked_query(host: RunHost) -> Script:
    return query_script("stage/is_unpacked.sh", {"folder": host.unpack_dir}, "its files are in the run's directory")


def _release_phase(
    hosts: Iterable[RunHost], staging_run: str, release_name: StepName = StepName.RELEASE_CLAIM
) -> Phase:
    """Return the phase that deletes the staged files, and releases the masters."""
    steps = []
    for host in hosts:
        steps.append(unstage_step(host, staging_run))
        if host.host.role is Role.MASTER:
            steps.append(script_step(release_name, host, "unlock the host", rerunnable=True))
    return Phase(name=PhaseName.RELEASE, title="unlock the hosts", steps=tuple(steps))
