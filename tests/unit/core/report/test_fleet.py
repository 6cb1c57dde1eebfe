"""Fleet results as a table and as JUnit XML."""

from xml.etree import ElementTree as Xml

from orchestrator.adapters.screen.backup_tables import print_fleet
from orchestrator.core.report.fleet import (
    ClusterResult,
    ClusterVerdict,
    FleetResult,
    fleet_rows,
    junit_xml,
    sort_worst_last,
    verdict_for_exit_code,
)
from tests.support.screens import Printed, assert_golden


def result(cluster: str, what: str, exit_code: int = 0, age_s: int | None = None) -> ClusterResult:
    return ClusterResult(
        cluster=cluster,
        inventory=f"clusters/{cluster}.yml",
        verdict=verdict_for_exit_code(exit_code),
        what=what,
        age_s=age_s,
        took_s=2.04,
        exit_code=exit_code,
        next="orchestrator check" if exit_code else "",
    )


RESULTS = (
    result("lab-1", "cannot examine 3 hosts:\n  master-1: no route\n  master-2: no route\n  master-3: no route", 4),
    result("prod-2", "/backups/prod-2-20261122t010002z.db: NOT intact: do not restore it; page 7: \x1b bad", 3, 7805),
    result("prod-3", "/backups/prod-3-20261122t010003z.db: intact", age_s=7804),
    result("prod-1", "/backups/prod-1-20261122t010001z.db: intact", age_s=7806),
)


def test_table(printed: Printed) -> None:
    long_name = "payments-production-eu-central-1-blue-pci-zone"
    longest = result(long_name, f"/backups/{long_name}-20261122t010001z.db: intact", age_s=60)
    assert_golden("fleet.txt", printed(print_fleet, FleetResult("verify", sort_worst_last([*RESULTS, longest]))))


def test_cluster_without_message_has_row() -> None:
    assert list(fleet_rows([result("prod-1", "", 1)]))[1] == ("prod-1", ClusterVerdict.FAILED, "", "")


def test_exit_code_determines_verdict() -> None:
    """A blocked, halted or unverified cluster is BAD; a cluster that could not be examined is FAILED."""
    assert {code: verdict_for_exit_code(code) for code in (0, 1, 3, 4, 10, 11, 12, 20, 64)} == {
        0: ClusterVerdict.GOOD,
        **dict.fromkeys((3, 10, 20), ClusterVerdict.BAD),
        **dict.fromkeys((1, 4, 11, 12, 64), ClusterVerdict.FAILED),
    }


def test_junit_xml() -> None:
    suite = Xml.fromstring(junit_xml("verify", RESULTS))
    assert (suite.get("tests"), suite.get("failures"), suite.get("errors")) == ("4", "1", "1")
    assert [case.get("name") for case in suite if case.find("failure") is not None] == ["prod-2"]
    (error,) = suite.iter("error")
    assert (error.get("message"), error.text) == (
        "cannot examine 3 hosts: master-1: no route master-2: no route master-3: no route",
        "orchestrator check",
    )
