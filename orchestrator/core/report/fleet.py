"""What a fleet has answered: a line for each cluster, the document, and JUnit's XML for CI. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from enum import StrEnum
from typing import Literal
from xml.etree import ElementTree as Xml

from pydantic import Field

from orchestrator.core.model.document import Document
from orchestrator.core.text import format_duration, pluralize, printable
from orchestrator.errors import HaltedError, RefusedError, UnprovenError
from orchestrator.frozen import Frozen

FleetAction = Literal["check", "backup", "verify", "rehearse", "status"]
_TOLD = (RefusedError.exit_code, HaltedError.exit_code, UnprovenError.exit_code)


class Verdict(StrEnum):
    """good; bad: something is wrong with the cluster or its backup; failed: nobody could tell."""

    GOOD = "good"
    BAD = "bad"
    FAILED = "failed"


class ClusterResult(Frozen):
    """What one cluster has answered. ``age_s`` is the age of its backup, null without one. ``exit_code`` is that of the
    command for this cluster alone; ``next`` is the command that goes on, or empty."""

    cluster: str
    inventory: str
    verdict: Verdict = Verdict.GOOD
    what: str
    age_s: int | None = None
    took_s: float = 0
    exit_code: int = Field(0, ge=0, le=255)
    next: str = ""


class FleetDocument(Document):
    """The answers of all clusters, the worst last."""

    kind: Literal["fleet"] = "fleet"
    action: FleetAction
    clusters: tuple[ClusterResult, ...]


def verdict_of(exit_code: int) -> Verdict:
    """The verdict on a cluster whose own command ends with this exit code."""
    return Verdict.GOOD if not exit_code else Verdict.BAD if exit_code in _TOLD else Verdict.FAILED


def worst_last(results: Sequence[ClusterResult]) -> tuple[ClusterResult, ...]:
    """The results in the order in which they are shown: what needs somebody is next to the prompt."""
    return tuple(sorted(results, key=lambda it: (list(Verdict).index(it.verdict), it.cluster, it.inventory)))


def fleet_rows(results: Sequence[ClusterResult]) -> Iterator[tuple[str, ...]]:
    """A heading, and a row for each cluster."""
    yield "CLUSTER", "VERDICT", "AGE", "WHAT"
    for it in results:
        first, *others = it.what.splitlines() or [""]
        words = " ".join((first, *others[:1])) + (f" ({len(others) - 1} more)" if others[1:] else "")
        yield it.cluster, it.verdict, "" if it.age_s is None else format_duration(it.age_s), words


def fleet_footer(results: Sequence[ClusterResult]) -> str:
    """`60 clusters: 58 good, 1 bad, 1 failed`"""
    found = Counter(it.verdict for it in results)
    verdicts = ", ".join(f"{found[it]} {it}" for it in Verdict if found[it])
    return pluralize(len(results), "cluster") + (f": {verdicts}" if verdicts else "")  # a shard may have no cluster


def junit_xml(action: str, results: Sequence[ClusterResult]) -> str:
    """The results as CI servers read them: a cluster is a test case; bad is a failure, failed an error."""
    name = f"orchestrator fleet {action}"
    found = Counter(it.verdict for it in results)
    numbers = {"tests": len(results), "failures": found[Verdict.BAD], "errors": found[Verdict.FAILED]}
    suite = Xml.Element("testsuite", {"name": name} | {key: str(number) for key, number in numbers.items()})
    for it in results:
        case = Xml.SubElement(suite, "testcase", classname=name, name=it.cluster, time=f"{it.took_s:.1f}")
        if it.verdict is Verdict.GOOD:
            Xml.SubElement(case, "system-out").text = printable(it.what)
        else:
            kind = "failure" if it.verdict is Verdict.BAD else "error"
            Xml.SubElement(case, kind, message=printable(it.what)).text = printable(it.next)
    Xml.indent(suite)
    return Xml.tostring(suite, encoding="unicode", xml_declaration=True) + "\n"
