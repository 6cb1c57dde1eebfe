"""Format the results of a `fleet` command, which works on many clusters: as a table, as JSON and as JUnit XML."""

from collections import Counter
from collections.abc import Iterator, Sequence
from copy import replace
from dataclasses import dataclass
from enum import StrEnum
from typing import Literal, override
from xml.etree import ElementTree as Xml

from pydantic import Field

from orchestrator.core.report.output import Result
from orchestrator.core.text import format_duration, join_lines, pluralize, printable
from orchestrator.errors import HaltedError, OrchestratorError, RefusedError, UnverifiedError
from orchestrator.frozen import Document, Frozen

FleetAction = Literal["check", "backup", "verify", "rehearse", "status"]
"""The commands that `fleet` can run on each cluster."""
_BAD_EXIT_CODES = (RefusedError.exit_code, HaltedError.exit_code, UnverifiedError.exit_code)


class ClusterVerdict(StrEnum):
    """The verdict on one cluster.

    `bad` means that something is wrong with the cluster or its backup. `failed` means that the command itself failed,
    so the state of the cluster is unknown. Only `check` reports `unhealthy`, or `unconfirmed` if a test could not run;
    nothing would block a restore of such a cluster, so its exit code is 0.
    """

    GOOD = "good"
    UNCONFIRMED = "unconfirmed"
    UNHEALTHY = "unhealthy"
    BAD = "bad"
    FAILED = "failed"

    @property
    def is_failure(self) -> bool:
        return self in (ClusterVerdict.BAD, ClusterVerdict.FAILED)


class ClusterResult(Frozen):
    """The result for one cluster.

    Attributes:
        inventory: The cluster's inventory file.
        what: A description of the result.
        age_s: The age of the cluster's backup, or null if there is none.
        took_s: How long the command took for this cluster.
        exit_code: The exit code that the command would have had for this cluster alone.
        next: The command to run next. It may be empty.
    """

    cluster: str
    inventory: str
    verdict: ClusterVerdict = ClusterVerdict.GOOD
    what: str
    age_s: int | None = None
    took_s: float = 0
    exit_code: int = Field(default=0, ge=0, le=255)
    next: str = ""


class NoWorkerResult(ClusterResult):
    """The result for a cluster that was not examined, because no Dask worker could take it."""


class FleetDocument(Document):
    """The results for all clusters, worst last."""

    kind: Literal["fleet"] = "fleet"
    action: FleetAction
    clusters: tuple[ClusterResult, ...]


@dataclass(frozen=True)
class FleetResult(Result):
    action: FleetAction
    clusters: tuple[ClusterResult, ...]
    error: OrchestratorError | None = None

    @override
    def document(self) -> FleetDocument:
        return FleetDocument(action=self.action, clusters=self.clusters)


def verdict_for_exit_code(exit_code: int) -> ClusterVerdict:
    """Return the verdict on a cluster whose command exited with this code."""
    if not exit_code:
        return ClusterVerdict.GOOD
    return ClusterVerdict.BAD if exit_code in _BAD_EXIT_CODES else ClusterVerdict.FAILED


def with_conflict(result: ClusterResult, other: str | None) -> ClusterResult:
    """Make a result `bad` if that other inventory stores its backups under its name."""
    if other is None:
        return result
    # A new name would orphan a schedule, whose units and files are named after the cluster.
    conflict = (
        f"{result.inventory} shares its name and its `backups` with {other}, so their backups are mixed: "
        "give each its own `backups` directory"
    )
    exit_code = max(result.exit_code, RefusedError.exit_code)
    return replace(result, verdict=ClusterVerdict.BAD, what=f"{conflict}; {result.what}", exit_code=exit_code)


def sort_worst_last(results: Sequence[ClusterResult]) -> tuple[ClusterResult, ...]:
    """Sort the results for display, so that the clusters that need attention end up next to the prompt."""
    return tuple(
        sorted(
            results, key=lambda result: (list(ClusterVerdict).index(result.verdict), result.cluster, result.inventory)
        )
    )


def lacked_worker(result: ClusterResult) -> bool:
    return isinstance(result, NoWorkerResult)


def fleet_rows(results: Sequence[ClusterResult]) -> Iterator[tuple[str, ...]]:
    """Yield a header and a row for each cluster. Clusters that lacked the same Dask worker share a row."""
    yield "CLUSTER", "VERDICT", "AGE", "WHAT"
    for result in (result for result in results if not lacked_worker(result)):
        first, *others = result.what.splitlines() or [""]
        summary = join_lines("\n".join((first, *others[:1]))) + (
            f" ({pluralize(len(others) - 1, 'more line')})" if others[1:] else ""
        )
        yield result.cluster, result.verdict, "" if result.age_s is None else format_duration(result.age_s), summary
    for what, count in Counter(result.what for result in results if lacked_worker(result)).items():
        yield pluralize(count, "cluster"), ClusterVerdict.FAILED, "", what


def fleet_footer(results: Sequence[ClusterResult]) -> str:
    """Return the closing line, such as `60 clusters: 58 good, 1 bad, 1 failed`."""
    counts = Counter(result.verdict for result in results)
    verdicts = ", ".join(f"{counts[verdict]} {verdict}" for verdict in ClusterVerdict if counts[verdict])
    # A shard (the part of a fleet that one job handles) may have no clusters.
    return pluralize(len(results), "cluster") + (f": {verdicts}" if verdicts else "")


def junit_xml(action: str, results: Sequence[ClusterResult]) -> str:
    """Format the results as JUnit XML.

    Each cluster is a test case. The verdict `bad` becomes a failure, and `failed` becomes an error.
    """
    name = f"orchestrator fleet {action}"
    counts = Counter(result.verdict for result in results)
    numbers = {"tests": len(results), "failures": counts[ClusterVerdict.BAD], "errors": counts[ClusterVerdict.FAILED]}
    suite = Xml.Element("testsuite", {"name": name} | {key: str(number) for key, number in numbers.items()})
    for result in results:
        case = Xml.SubElement(
            suite, "testcase", classname=name, name=printable(result.cluster), time=f"{result.took_s:.1f}"
        )
        if not result.verdict.is_failure:
            Xml.SubElement(case, "system-out").text = printable(result.what)
        else:
            kind = "failure" if result.verdict is ClusterVerdict.BAD else "error"
            Xml.SubElement(case, kind, message=printable(result.what)).text = printable(result.next)
    Xml.indent(suite)
    return Xml.tostring(suite, encoding="unicode", xml_declaration=True) + "\n"
