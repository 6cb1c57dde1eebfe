"""Find the files that keep a host's control plane from working, or from starting again.

`check` advises `put-back` for them, and `put-back` replaces no other file unless the operator tells it to.
"""

import posixpath
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from orchestrator.core.checks.trust import CLIENT_CA_FLAGS, SERVICE_ACCOUNT_FLAGS, api_server_files
from orchestrator.core.diagnosis.observations.file_states import RECENT_S, Condition, FileStates, flag_files
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import PEM_SUFFIXES, Cause, ClusterState, Data, FileFault, Member, Service
from orchestrator.core.hosts.bare import is_empty, unsupported_manager
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.missing_files import NO_HASH, describe_loss, group_by_loss, missing_files
from orchestrator.core.hosts.start_requirements import KUBELET_KUBECONFIG
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.check_name import Check
from orchestrator.core.settings.own import own_files
from orchestrator.core.settings.value import host_settings
from orchestrator.core.text import MAX_NAMED, join_names, printable, shell_line

_SHARED_FLAGS: dict[str, tuple[str, ...]] = {
    Check.CLIENT_CA: CLIENT_CA_FLAGS,
    Check.SERVICE_ACCOUNT_KEYS: SERVICE_ACCOUNT_FLAGS,
}
_FLAWS = {
    Condition.MISSING: "is missing",
    Condition.EMPTY: "is empty",
    Condition.MALFORMED: "is not a readable certificate or key",
    Condition.DIRECTORY: "is a directory",  # the runtime creates one where a mounted file is missing
}
_SIGNING_KEY = re.compile(r"(ca|sa)\.(crt|pub)$")
"""Matches the files whose private key kubeadm needs too, and would otherwise replace."""


def find_file_faults(observations: Observations, state: ClusterState) -> Iterator[FileFault]:
    foreign = {member.host for member in state.members if member.data is Data.FOREIGN}
    for host in observations.inventory.hosts_to_stop:
        facts = observations.facts.get(host.name)
        if facts is None or host.name in foreign or facts.markers.hold or unsupported_manager(facts):
            continue
        if fault := _HostFiles(host, facts, observations, state).fault():
            yield fault


def hosts_to_examine(observations: Observations, state: ClusterState) -> list[str]:
    """Return the hosts whose files are worth a closer look, which takes an openssl for each file.

    One fault is a reason to look at all hosts: the others may work only because they have not read a file again.
    """
    examined = (observations.facts.get(host.name) for host in observations.inventory.hosts_to_stop)
    hosts = {facts.host: facts for facts in examined if facts and not is_empty(facts)}
    parts: tuple[Member | Service, ...] = (*state.members, *state.services)
    has_fault = state.file_faults or any(part.fault for part in parts)
    lacks_credentials = any(_lacks_credentials(observations, facts) for facts in hosts.values())
    return list(hosts) if has_fault or lacks_credentials else []


def lacks_admin_login(facts: HostFacts) -> bool:
    """Return whether the administrator's kubeconfig is unusable. The host tries the others only in that case."""
    return any(problem for _, problem in facts.needs.logins)


def _has_saved_admin_login(observations: Observations, host: Host) -> bool:
    schedule = (observations.schedules or {}).get(host.name)
    return schedule is not None and host.paths.kubeconfig in schedule.saved_paths


def _may_have_had_admin_login(observations: Observations, host: Host) -> bool:
    """Return False only if no master has that kubeconfig, and this host's schedule has not saved it."""
    for facts in observations.facts.values():
        if facts.needs.logins and not lacks_admin_login(facts):
            return True
    if observations.schedules is None:  # the caller asks again once it has read them
        return False
    is_schedule_unread = host.name not in observations.schedules
    return is_schedule_unread or _has_saved_admin_login(observations, host)


def _lacks_credentials(observations: Observations, facts: HostFacts) -> bool:
    host = observations.inventory.host(facts.host)
    has_lost_login = lacks_admin_login(facts) and _may_have_had_admin_login(observations, host)
    lacks_kubeconfig = facts.pods and facts.kubelet.kubeconfig and not facts.kubelet.certificate
    return has_lost_login or bool(lacks_kubeconfig)


@dataclass(frozen=True)
class _HostFiles:
    host: Host
    facts: HostFacts
    observations: Observations
    state: ClusterState

    def fault(self) -> FileFault | None:
        """Report lost files before rejected settings, because a component that lacks a file also blames its flags."""
        lacks_manifest = self._why_no_manifest() is not None
        missing = missing_files(self.facts)
        if missing or self._flaws:
            paths = (*missing, *self._flaws)
            return FileFault(self.host.name, self._loss(paths), paths, lacks_manifest, is_lost=True)
        if cause := self._why_no_manifest():
            return FileFault(self.host.name, cause, lacks_manifest=True)
        if cause := self._other_credentials() or next(self._rejected_settings(), None):
            return FileFault(self.host.name, cause, cause.files)
        return None

    @cached_property
    def _files(self) -> FileStates:
        return self.observations.files.get(self.host.name, FileStates())

    @cached_property
    def _causes(self) -> list[Cause]:
        parts: tuple[Member | Service, ...] = (*self.state.members, *self.state.services)
        return [part.fault for part in parts if part.fault and part.host == self.host.name]

    @cached_property
    def _flaws(self) -> dict[str, str]:
        """What is wrong with each file that is unusable, although no check finds it missing.

        A file's condition counts as follows. A certificate that is unreadable or does not match its key always counts.

        | the file is             | missing | empty, malformed or a directory |
        | ----------------------- | ------- | ------------------------------- |
        | one of `_credentials`   | yes     | if it has changed recently      |
        | else named by a flag    | no      | if it has changed recently      |
        | neither                 | no      | no                              |

        A flag may name a file in the image, and only the checks know which are on the host. What has been unusable for
        long does no harm, such as an empty list of tokens.
        """
        flaws = {}
        for certificate in (*self.facts.member.trust.certificates, *self.facts.needs.certificates):
            if certificate.state == "unread":
                flaws[certificate.path] = f"{certificate.path} is not a certificate"
        named = flag_files(host_settings(self.facts))
        for path, file in self._files.files.items():
            is_of_flag = path in named and file.condition is not Condition.MISSING
            is_new = file.condition is Condition.MISSING or self._is_recent(path)
            if file.condition in _FLAWS and is_new and (is_of_flag or path in self._credentials):
                flaws.setdefault(path, f"{path} {_FLAWS[file.condition]}")
        lacks_server = KUBELET_KUBECONFIG not in dict(self.facts.needs.servers)
        if lacks_server and KUBELET_KUBECONFIG in self._credentials and self._is_recent(KUBELET_KUBECONFIG):
            flaws.setdefault(KUBELET_KUBECONFIG, f"{KUBELET_KUBECONFIG} names no API server")
        for certificate_path, key_path in self._files.mismatches:
            flaws |= dict.fromkeys((certificate_path, key_path), f"{certificate_path} does not match its key")
        for path in missing_files(self.facts):
            flaws.pop(path, None)
        return flaws

    @cached_property
    def _credentials(self) -> set[str]:
        """The files of kubelet, and the administrator's kubeconfig unless that may have been removed on purpose."""
        if not self.facts.pods:
            return set()
        flags = dict(self.facts.kubelet.flags or ())
        paths = {self.facts.kubelet.kubeconfig, flags.get("config", "")}
        if _has_saved_admin_login(self.observations, self.host):
            paths.add(self.host.paths.kubeconfig)
        return paths

    def _why_no_manifest(self) -> Cause | None:
        for member in self.state.members:
            if member.host == self.host.name and member.configured is False:
                return member.fault
        for defect in self.state.defects:
            if defect.finding.name == Check.STATIC_POD_MISSING and self.host.name in defect.hosts:
                return defect.cause
        return None

    def _rejected_settings(self) -> Iterator[Cause]:
        """Skip a file that has worked for long. Then the image was pruned, say, or etcd has moved."""
        if any(stale.host == self.host.name for stale in self.state.stale_mounts):
            return  # its logs are about the files that are gone
        # Certificates and keys are examined directly. A log may name them for other reasons.
        settings = [path for path in flag_files(host_settings(self.facts)) if not path.endswith(PEM_SUFFIXES)]
        for cause in self._causes:
            quoted = sorted(path for path in settings if path in cause.quote and self._is_recent(path))
            if quoted or any(map(self._is_recent, cause.files)):
                yield replace(cause, files=(*cause.files, *quoted))

    def _is_recent(self, path: str) -> bool:
        return self._files.age_s(path) < RECENT_S

    def _other_credentials(self) -> Cause | None:
        """Only a majority shows whose CA or key is the wrong one. An installer may have replaced them all."""
        outvoted = self._outvoted_files()
        for defect in self.state.defects:
            finding = defect.finding
            if finding.name in _SHARED_FLAGS and self.host.name in (finding.host, *finding.hosts):
                named = api_server_files(self.facts, _SHARED_FLAGS[finding.name])
                return replace(defect.cause, files=tuple(dict.fromkeys((*named, *outvoted))))
        recent = [path for path in outvoted if self._is_recent(path)]
        if not any(map(self._does_harm, recent)):  # a rotation also makes the masters differ for a while
            return None
        summary = f"the other masters have another {_list_paths(recent)}"
        remedy = f"if theirs is right, copy it from {outvoted[recent[0]]}, and restart what uses it"
        listing = shell_line(("ls", "-l", *recent))
        return Cause(printable(summary), remedy, (listing,), files=tuple(recent))

    def _outvoted_files(self) -> dict[str, str]:
        """Return the shared files of which most masters have another version, each with one of those masters."""
        inventory = self.observations.inventory
        examined = [self.observations.facts.get(host.name) for host in inventory.hosts_to_stop]
        hashes = {facts.host: _shared_hashes(facts) for facts in examined if facts}
        outvoted = {}
        for path, own in hashes[self.host.name].items():
            versions = {host: files[path] for host, files in hashes.items() if path in files}
            ((usual, count),) = Counter(versions.values()).most_common(1)
            if usual != own and 2 * count > len(versions):
                outvoted[path] = next(host for host in versions if versions[host] == usual)
        return outvoted

    def _does_harm(self, path: str) -> bool:
        if path == self.facts.api.encryption:
            return any(defect.finding.name == Check.ENCRYPTION_DIFFERS for defect in self.state.defects)
        etcd = self.facts.member.config
        is_for_etcd = etcd is not None and path in (etcd.peer_tls.ca, etcd.client_tls.ca)
        return is_for_etcd and any(member.fault for member in self.state.members if member.host == self.host.name)

    def _loss(self, paths: Sequence[str]) -> Cause:
        clauses = [describe_loss(lost, files) for lost, files in group_by_loss(self.facts).items()]
        clauses += dict.fromkeys(self._flaws.values())
        summary = join_names(clauses[:MAX_NAMED], total=len(clauses))
        listing = shell_line(("ls", "-laR", posixpath.dirname(paths[0])))
        return Cause(printable(summary), printable(self._remedy_without_archive(paths)), (listing,))

    def _remedy_without_archive(self, paths: Sequence[str]) -> str:
        """Name the shared files first: without its CA, kubeadm would create a new one."""
        own_paths = own_files(host_settings(self.facts)) | self._credentials
        shared = [path for path in paths if path not in own_paths]
        own = [path for path in paths if path in own_paths]
        has_kubeadm = "kubeadm" in self.facts.renewal
        steps = []
        if shared and (peer := self._peer_with(shared)):
            keys = [_SIGNING_KEY.sub(r"\1.key", path) for path in shared] if has_kubeadm else []
            steps.append(f"copy {_list_paths([*shared, *keys])} from {peer}")
        elif shared:
            steps.append(f"restore {_list_paths(shared)} from a copy of your own")
        if own and has_kubeadm:
            phase = "kubeconfig" if all(path.endswith(".conf") for path in own) else "certs"
            steps.append(
                f"issue {_list_paths(own)} with `kubeadm init phase {phase} all --config FILE`, where FILE has the "
                "ClusterConfiguration of the ConfigMap kubeadm-config; move an unusable file and its key away first"
            )
        elif own:
            steps.append(f"issue {_list_paths(own)} again, with the tool that installed this master")
        return "; then ".join(steps) + ". If you have a secrets archive, use `put-back` instead"

    def _peer_with(self, paths: Sequence[str]) -> str | None:
        foreign = {member.host for member in self.state.members if member.data is Data.FOREIGN}
        for name, facts in self.observations.facts.items():
            has_all = all(facts.needs.hashes.get(path, NO_HASH) != NO_HASH for path in paths)
            if has_all and name not in (self.host.name, *foreign):
                return name
        return None


def _shared_hashes(facts: HostFacts) -> dict[str, str]:
    authorities = {path: digest for path, digest in facts.needs.hashes.items() if path.endswith("ca.crt")}
    hashes = {**facts.member.trust.files, **authorities}
    return {path: digest for path, digest in hashes.items() if digest != NO_HASH}


def _list_paths(paths: Sequence[str]) -> str:
    """List every path, because the operator works through them."""
    unique = sorted(set(paths))
    if len(unique) == 1:
        return join_names(unique)
    directory = posixpath.commonpath(unique)
    return f"{', '.join(posixpath.relpath(path, directory) for path in unique)} (in {directory})"
