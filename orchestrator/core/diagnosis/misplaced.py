"""Find the files that an unfinished manual restore has left where etcd's next start does not expect them.

A repair only renames, and first stops whatever would start etcd. So the next diagnosis sees an ordinary stopped member,
and decides from its data whether it may start.
"""

import posixpath
import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime

from orchestrator.core.diagnosis.lost_data import may_be_new
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Cause, Misplacement
from orchestrator.core.hosts.distro import pod_of, service_name
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, end_processes_command
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.text import join_names, shell_line

_ETCD = ControlPlaneComponent.ETCD
_PLAIN_PATH = re.compile(r"[\w./-]+")
_END_API_SERVER = f"{end_processes_command(ControlPlaneComponent.API_SERVER)} || true"
"""A starting kubelet waits for minutes if an API server accepts its requests, but has no etcd."""
_THEN_CHECK = "then check again, before anything starts etcd"


def find_misplacements(observations: Observations) -> Iterator[Misplacement]:
    for name, facts in observations.membership.configured.items():
        assert facts.member.config is not None
        master = _Master(observations, observations.inventory.host(name), facts, facts.member.config)
        found = (
            master.spare_manifests(),
            master.moved_manifests(),
            master.scheduled_restore(),
            master.unmounted_data(),
            master.moved_data(),
            master.missing_directory(),
        )
        if misplacement := next(filter(None, found), None):
            yield misplacement


def _standard_name(file: str) -> str:
    """Drop a suffix such as `.bak`."""
    return re.sub(r"(\.(?:yaml|yml|manifest)).+", r"\1", file)


def _end_etcd(mapped: str) -> str:
    """Return a line that ends the etcd whose memory map has this shell word. Applications may run an etcd too."""
    return f"for p in $(pgrep ^etcd); do if grep -qF {mapped} /proc/$p/maps; then kill $p; fi; done"


@dataclass(frozen=True, slots=True)
class _Master:
    observations: Observations
    host: Host
    facts: HostFacts
    etcd: EtcdConfig

    def spare_manifests(self) -> Misplacement | None:
        current = pod_of(self.facts, _ETCD)
        spare = [pod.path for pod in self.facts.spare_pods]
        if current is None or not spare:
            return None
        outside = posixpath.dirname(self.host.paths.manifests.rstrip("/"))
        commands = [self._set_aside(path, f"{outside}/{posixpath.basename(path)}") for path in spare]
        summary = f"kubelet may run {join_names(spare)} instead of {current.path}"
        if self.facts.member.live and self.facts.volume.members_on_disk and not self.facts.volume.is_unused:
            summary += ", whose database is open"
            remedy = "keep only the current manifest, under its usual name; etcd may restart on the same data"
        else:
            remedy = f"stop kubelet, and keep only {current.file}; {_THEN_CHECK}"
            commands[:0] = self._hold()
        usual = [pod.path for pod in self.facts.spare_pods if pod.file in ("etcd.yaml", "etcd.manifest")]
        if usual:  # an upgrade would write that file again
            commands.append(shell_line(("mv", "-n", current.path, usual[0])))
        risks_data = any(pod.data != current.data for pod in self.facts.spare_pods)
        return Misplacement(self.host.name, Cause(summary, remedy, tuple(commands)), risks_data, stops_etcd=True)

    def moved_manifests(self) -> Misplacement | None:
        pods = sorted(self.facts.moved_pods, key=lambda pod: pod.path)
        if not pods:
            return None
        directory = self.host.paths.manifests
        places = join_names(sorted({posixpath.dirname(pod.path) for pod in pods}))
        summary = f"{directory} lacks {join_names([_standard_name(pod.file) for pod in pods])}, found in {places}"
        move = [shell_line(("mkdir", "-p", directory))]
        move += [shell_line(("mv", "-n", pod.path, f"{directory}/{_standard_name(pod.file)}")) for pod in pods]
        if self._serves_known_data and all(pod.component is not _ETCD for pod in pods):
            return Misplacement(
                self.host.name, Cause(summary, "if they are current, move the manifests back", tuple(move))
            )
        remedy = f"if they are current, stop kubelet and move the manifests back; {_THEN_CHECK}"
        hold = self._hold(self._pod_starters)
        return Misplacement(self.host.name, Cause(summary, remedy, (*hold, *move)))

    def scheduled_restore(self) -> Misplacement | None:
        if not (self.observations.is_aided and "restore.db" in self.facts.volume.data_entries):
            return None
        path = f"{self.etcd.data}/restore.db"
        summary = f"{path} will replace the data when etcd starts"
        remedy = "rename it, and check again; `restore` can still restore that snapshot, and keeps the old data"
        return Misplacement(self.host.name, Cause(summary, remedy, (self._set_aside(path),)), risks_data=True)

    def unmounted_data(self) -> Misplacement | None:
        pod = pod_of(self.facts, _ETCD)
        if pod is None or self.etcd.wrong_mount is None:
            return None
        mount_path, data_dir = self.etcd.wrong_mount
        summary = f"{pod.path} has --data-dir={data_dir}, but mountPath {mount_path}, so etcd does not see its data"
        remedy = f"stop kubelet, etcd and the API server, and set that mountPath to {data_dir}; {_THEN_CHECK}"
        commands = [*self._hold(), _end_etcd(shell_line((f"{data_dir}/member/snap/db",))), _END_API_SERVER]
        if _PLAIN_PATH.fullmatch(mount_path + data_dir):
            edit = rf"s#(mountPath\W+){mount_path[1:]}/?([^-./_[:alnum:]]|$)#\1{data_dir[1:]}\2#"
            commands.append(shell_line(("sed", "-i", "-E", edit, pod.path)))
        if self.facts.member.live:
            remedy += ". What etcd has written inside its container will be lost: run `backup` first if you need it"
        cause = Cause(summary, remedy, tuple(commands))
        return Misplacement(self.host.name, cause, risks_data=True, needs_backup=self._serves_known_data)

    def moved_data(self) -> Misplacement | None:
        """Keep the directory that a running etcd has open, which is the current data."""
        current = self.facts.volume.open_member
        if not current or self.host.paths.data:
            return None
        member = self.etcd.member_path
        commands = list(self._hold())
        if pod_of(self.facts, _ETCD):
            inode = shell_line(("stat", "-c", "%i", f"{current}/snap/db"))
            commands += [_END_API_SERVER, _end_etcd(f'" $({inode}) "')]
        commands.append(shell_line(("flock", "-w", "120", f"{current}/snap/db", "true")))
        if member in self.facts.volume.members_on_disk:
            commands.append(self._set_aside(member))
        commands += [self._make_directory(), shell_line(("mv", "-T", current, member))]
        commands.append(shell_line(("systemctl", "start", "--no-block", *self._starters)))
        summary = f"etcd's current data is in {current}, but its next start would use {member}"
        remedy = (
            "stop etcd, move the current data there, and start it again; this may pause the API, but deletes nothing"
        )
        return Misplacement(self.host.name, Cause(summary, remedy, tuple(commands)), risks_data=True, stops_etcd=True)

    def missing_directory(self) -> Misplacement | None:
        """Create the directory for a restore, which takes a missing one for a missing disk."""
        earlier = self.observations.earlier.get(self.host.name)
        is_missing = self.facts.volume.data_disk is None and self.facts.volume.parent_disk is not None
        if not is_missing or self.observations.membership.serving:
            return None
        if earlier is None or earlier.unmounted:
            return None
        # The inventory may have a typo, and an agent may mount a disk that /etc/fstab lacks.
        if self.host.paths.data or (self.observations.is_aided and not earlier.copies):
            return None
        remedy = f"mount its disk if it has one, or else keep etcd stopped and create it; {_THEN_CHECK}"
        commands = (*self._hold(), self._make_directory())
        return Misplacement(self.host.name, Cause(f"{self.etcd.data} does not exist", remedy, commands))

    @property
    def _serves_known_data(self) -> bool:
        if self.host.name not in self.observations.membership.serving:
            return False
        if not may_be_new(self.facts, self.observations.now_s):
            return True
        earlier = self.observations.earlier.get(self.host.name)
        born_s = self.facts.member.live.kube_system_created_s if self.facts.member.live else 0
        if earlier is None or self.etcd.wrong_mount:
            return False
        return not any(copy.was_replaced(born_s) for copy in earlier.copies)

    @property
    def _pod_starters(self) -> list[str]:
        """An agent comes first, because it would start kubelet again."""
        agent = [service_name(self.host.units.kublr)] if self.observations.is_aided else []
        return [*agent, service_name(self.host.units.kubelet)]

    @property
    def _starters(self) -> list[str]:
        return self._pod_starters if pod_of(self.facts, _ETCD) else [service_name(self.host.units.etcd)]

    def _hold(self, units: list[str] | None = None) -> Iterator[str]:
        for unit in units or self._starters:
            if self.facts.machine.units.get(unit) not in ("inactive", "failed", "masked", "not-found"):
                yield shell_line(("systemctl", "stop", unit))

    def _make_directory(self) -> str:
        user, _, group = self.etcd.owner.partition(":")
        directory = posixpath.dirname(self.etcd.member_path)
        return shell_line(("install", "-d", "-m", "700", "-o", user, "-g", group, directory))

    def _set_aside(self, path: str, target: str = "") -> str:
        time = datetime.fromtimestamp(self.observations.now_s, UTC)
        return shell_line(("mv", "-T", path, f"{target or path}.unused-{time:%Y%m%dt%H%M%S}"))
