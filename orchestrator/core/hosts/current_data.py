"""The few facts of a host that decide whether a plan is still safe."""

from dataclasses import dataclass, replace

from orchestrator.core.hosts.host_facts import HostFacts, LiveMember
from orchestrator.core.hosts.parse_host import parse_directory_id
from orchestrator.core.hosts.parse_member import parse_live_member, parse_trust
from orchestrator.core.model.baseline import DataChange, DirectoryId
from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.core.runs.markers import parse_changes


@dataclass(frozen=True, slots=True)
class CurrentData:
    """A host's data, keys and member. ``directory`` is None if it has no `member` directory."""

    changes: frozenset[DataChange] = frozenset()
    directory: DirectoryId | None = None
    keys: tuple[KeyFingerprint, ...] = ()
    live: LiveMember | None = None

    @classmethod
    def of(cls, facts: HostFacts) -> CurrentData:
        member = facts.member
        return cls(facts.markers.changes, facts.volume.directory, member.trust.key_fingerprints, member.live)


def parse_current_data(facts: dict[str, str]) -> CurrentData:
    """Parse the output of `templates/host/observe/recheck.sh`."""
    live = parse_live_member(facts)
    if live and "leaderless" in facts:
        live = replace(live, answers_clients=True)
    changes = parse_changes(facts.get("changes", ""))
    directory = parse_directory_id(facts.get("directory_id", ""))
    return CurrentData(changes, directory, parse_trust(facts).key_fingerprints, live)
