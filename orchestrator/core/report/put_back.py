"""What `put-back` and its rollback show before they change anything."""

import posixpath
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Literal, override

from pydantic import Field

from orchestrator.core.backups.host_changes import FileState
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.put_back_files import FileChoice, Reason
from orchestrator.core.report.output import Suggesting
from orchestrator.core.text import format_age, format_utc, join_names, pluralize, printable
from orchestrator.errors import NextStep, OrchestratorError
from orchestrator.frozen import Document

_ACTIONS = {
    Reason.MISSING: "write",
    Reason.FAULT: "replace: it is the fault",
    Reason.PAIR: "replace: certificate and key belong together",
    Reason.OVERRIDE: "revert",
    Reason.NOT_THE_FAULT: "keep",
    Reason.UNNEEDED_MANIFEST: "leave out: the master works without it",
    Reason.PEER_DIFFERS: "never: {detail} has another",
    Reason.EXPIRED: "never: the archive's certificate has expired",
    Reason.OTHER_DATA: "never: etcd's data is in {detail}",
    Reason.SECOND_MANIFEST: "never: {detail} runs that pod",
}


class PutBackDocument(Document):
    """The changes that `put-back` would make. That command writes archived files back to the masters.

    Attributes:
        masters: For each master, whether each archived path is missing, different or the same there.
        without: The masters that are not in the archive.
        choices: For each master, what happens to each path that is missing or different.
        saved_at_utc: When each master's files were archived.
    """

    kind: Literal["put-back"] = "put-back"
    masters: dict[str, dict[str, FileState]]
    without: tuple[str, ...]
    choices: dict[str, dict[str, FileChoice]] = Field(default_factory=dict)
    saved_at_utc: dict[str, str] = Field(default_factory=dict)
    findings: tuple[Finding, ...] = ()


@dataclass(frozen=True)
class PutBackPlan(Suggesting):
    """How each file compares with the archive, and what happens to it, by master and path.

    Attributes:
        saved_s: When each master's files were archived, in seconds since 1970.
        plan: None if nothing is to be written.
        refusal: Why the plan cannot run.
        next_step: What to run after a dry run.
    """

    states: Mapping[str, Mapping[str, FileState]]
    not_in_archive: tuple[str, ...]
    choices: Mapping[str, Mapping[str, FileChoice]] = field(default_factory=dict)
    saved_s: Mapping[str, float] = field(default_factory=dict)
    now_s: float = 0
    findings: tuple[Finding, ...] = ()
    plan: Plan | None = None
    refusal: OrchestratorError | None = None
    next_step: NextStep | None = None

    @property
    @override
    def error(self) -> OrchestratorError | None:
        return self.refusal

    @override
    def document(self) -> PutBackDocument:
        saved_at_utc = {host: format_utc(saved_s) for host, saved_s in self.saved_s.items()}
        return PutBackDocument(
            masters={host: dict(states) for host, states in self.states.items()},
            without=self.not_in_archive,
            choices={host: dict(choices) for host, choices in self.choices.items()},
            saved_at_utc=saved_at_utc,
            findings=self.findings,
        )

    def rows(self) -> Iterator[tuple[str, ...]]:
        """Yield a table of the missing and different paths. What is written comes last, to stay on the screen."""
        groups: dict[tuple[bool, str, str, str], list[str]] = {}
        for host, choices in self.choices.items():
            for path, choice in choices.items():
                state = f"newer in {choice.newer}" if choice.newer else str(self.states[host][path])
                groups.setdefault((choice.is_written, describe_choice(choice), path, state), []).append(host)
        if groups:
            yield "PATH", "MASTERS", "STATE", "ACTION"
        for (_, action, path, state), hosts in sorted(groups.items()):
            yield printable(path), join_names(hosts), state, action

    def sentences(self) -> Iterator[str]:
        for host, states in self.states.items():
            saved_s = self.saved_s[host]
            age = format_age(max(0, self.now_s - saved_s))
            written = sum(choice.is_written for choice in self.choices[host].values())
            same = list(states.values()).count(FileState.SAME)
            counts = f"{pluralize(written, 'path')} to write, {same} the same"
            yield f"{host}: {counts}; its archive is {age} old ({format_utc(saved_s)})"
        if self.not_in_archive:
            yield f"{join_names(self.not_in_archive)}: not in the archive"
        choices = [*host_choices.values() for host_choices in self.choices.values()]
        if any(choice.reason.can_override for choice in choices):
            yield f"the other differences are not known to be a fault; to revert them: --override {Check.FILES_DIFFER}"
        if not choices:
            yield "nothing to write: every path matches the archive"


def describe_choice(choice: FileChoice) -> str:
    return printable(_ACTIONS[choice.reason].format(detail=choice.detail))


def describe_undone_files(host: str, replaced: Collection[str], deleted: Collection[str]) -> Iterator[str]:
    """List every file that the rollback of a `put-back` changes on a host, one line for each directory."""
    for action, paths in (("replace with the earlier version", replaced), ("delete", deleted)):
        names: dict[str, list[str]] = {}
        for path in sorted(paths):
            directory, name = posixpath.split(path)
            names.setdefault(directory, []).append(name)
        for directory, in_directory in names.items():
            yield printable(f"{host} will {action}: {', '.join(in_directory)} in {directory}")
