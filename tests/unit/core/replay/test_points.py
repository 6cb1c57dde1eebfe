"""From the value of `--at` to a revision."""

import os
import time
from dataclasses import replace
from datetime import UTC, datetime
from unittest import mock

import pytest

from harness.next_steps import render_after
from harness.wal import ApiServer, deleted_shop, sample_object
from orchestrator.core.replay.point import (
    AtEnd,
    AtRevision,
    AtTime,
    BeforeDeletion,
    deletion_points,
    describe_point,
    parse_point,
)
from orchestrator.core.replay.state import locate
from orchestrator.core.text import format_utc
from orchestrator.errors import RefusedError, UsageError, suggest_point

NOW = datetime(2030, 1, 31, 15, 30)


@pytest.fixture(autouse=True)
def _central_european_time():
    with mock.patch.dict(os.environ, TZ="CET-1CEST,M3.5.0,M10.5.0/3"):
        time.tzset()
        yield
    time.tzset()


def revision_of(server, text, stop_reason=""):
    return locate(server.replay(), parse_point(text, NOW), b"/registry/", stop_reason).revision


@pytest.mark.parametrize(
    ("text", "point"),
    [
        (" End ", AtEnd()),
        ("48213", AtRevision(48213)),
        ("before:cm/prices", BeforeDeletion("cm", "prices", "default")),
        ("before:cm/shop/Prices", BeforeDeletion("cm", "Prices", "shop")),
    ],
)
def test_points_without_a_time(text, point):
    assert parse_point(text, NOW, "default") == point


@pytest.mark.parametrize(
    ("text", "utc"),
    [
        ("15:02", "2030-01-31T14:02:00"),
        ("9:02:30", "2030-01-31T08:02:30"),
        ("23:50", "2030-01-30T22:50:00"),
        ("10m ago", "2030-01-31T14:20:00"),
        ("2 hours ago", "2030-01-31T12:30:00"),
        ("09:46:24Z", "2030-01-31T09:46:24"),
        ("15:00 UTC", "2030-01-30T15:00:00"),
        ("2030-01-27 09:46:20 UTC", "2030-01-27T09:46:20"),
        ("2030-01-27 09:46:20 +0100 CET", "2030-01-27T08:46:20"),
        ("20300127t094620z", "2030-01-27T09:46:20"),
        ("27.01.2030 9:46 UTC+2", "2030-01-27T07:46:00"),
        ("2pm", "2030-01-31T13:00:00"),
        ("12:05 AM", "2030-01-30T23:05:00"),
        ("yesterday 14:00", "2030-01-30T13:00:00"),
        ("noon yesterday", "2030-01-30T11:00:00"),
        ("@1893456000", "2030-01-01T00:00:00"),
        ("10M ago", "2030-01-31T14:20:00"),
        ("1h02m ago", "2030-01-31T13:28:00"),
        ("1d-ago", "2030-01-30T14:30:00"),
        ("2030-01-31 15:02", "2030-01-31T14:02:00"),
        ("2029-07-01T15:02", "2029-07-01T13:02:00"),
        ("2030-01-31T14:02:00Z", "2030-01-31T14:02:00"),
        ("2030-01-31T09:02:00-05:00", "2030-01-31T14:02:00"),
    ],
)
def test_times(text, utc):
    assert parse_point(text, NOW).moment == datetime.fromisoformat(utc).replace(tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "now", "utc"),
    [
        ("2:30", datetime(2030, 10, 27, 2, 40), "2030-10-27T00:30"),
        ("2:30", datetime(2030, 10, 27, 2, 10, fold=1), "2030-10-27T00:30"),
        ("2:30", datetime(2030, 10, 27, 2, 40, fold=1), "2030-10-27T01:30"),
        ("2:30", datetime(2030, 10, 28, 1, 0), "2030-10-27T01:30"),
        ("2:30", datetime(2030, 4, 1, 1, 0), "2030-03-30T01:30"),
        ("10m ago", datetime(2030, 10, 27, 2, 5, fold=1), "2030-10-27T00:55"),
    ],
)
def test_time_of_day_is_the_most_recent_one_when_the_clocks_change(text, now, utc):
    assert parse_point(text, now).moment == datetime.fromisoformat(utc).replace(tzinfo=UTC)


@pytest.mark.parametrize(("text", "reason"), [("2030-10-27 02:30", "may mean .* or"), ("2030-03-31 02:30", "skipped")])
def test_local_date_and_time_that_is_not_one_moment_is_refused(text, reason):
    with pytest.raises(UsageError, match=reason):
        parse_point(text, NOW)


def test_period_is_elapsed_time_when_the_clocks_change():
    assert parse_point("2h ago", datetime(2030, 3, 31, 3, 30)).moment == datetime(2030, 3, 30, 23, 30, tzinfo=UTC)


@pytest.mark.parametrize(
    "text",
    ["", "-1", "9" * 19, "yesterday", "25:00", "2030-01-31", "2030-13-01T00:00", "999999999d ago", "before:shop"],
)
def test_invalid_point(text):
    with pytest.raises(UsageError, match="invalid"):
        parse_point(text, NOW)


def test_description_shows_how_a_point_was_read():
    assert [describe_point(parse_point(text, NOW)) for text in ("15:02", "7", "end", "before:ns/shop")] == [
        "2030-01-31 15:02:00 CET (2030-01-31T14:02:00Z)",
        "revision 7",
        "the end of the WAL",
        "just before the deletion of ns/shop",
    ]


def test_points_of_recover_without_at():
    assert deletion_points(["secrets", "cm/a"], ["shop"]) == [BeforeDeletion("cm", "a", "shop")]
    assert deletion_points(["secrets"], ["shop"]) == [BeforeDeletion("namespace", "shop")]
    with pytest.raises(UsageError, match="specify a backup"):
        deletion_points(["secrets"], [])


@pytest.mark.parametrize(
    ("text", "revision"),
    [
        ("end", 16),
        ("4", 4),
        ("16", 16),
        ("15:01:15", 8),
        ("15:02:10", 10),
        ("15:02", 10),
        ("15:03:10", 16),
        ("before:namespace/shop", 10),
        ("before:cm/prices", 10),
        ("before:configmaps/shop/old", 10),
    ],
)
def test_revision_of_a_point(text, revision):
    assert revision_of(deleted_shop(), text) == revision


@pytest.mark.parametrize(
    ("text", "stop_reason", "reason", "nearest"),
    [
        ("3", "", "begins with the snapshot", 4),
        ("17", "", "ends with the WAL", 16),
        ("14:59", "", "begins at 2030-01-31T14:00:00Z", 4),
        ("15:04", "", "ends at 2030-01-31T14:03:02Z", 16),
        *((text, "a gap", "ends early: a gap", 16) for text in ("end", "17", "15:03:10", "before:ns/other")),
        ("before:ns/shop", "a gap", "ends early: a gap", 10),
    ],
)
def test_refusal_names_the_nearest_point(text, stop_reason, reason, nearest):
    with pytest.raises(RefusedError, match=f"{reason}.*the nearest point is revision {nearest}$") as raised:
        revision_of(deleted_shop(), text, stop_reason)
    assert raised.value.next_step == suggest_point(nearest)
    assert revision_of(deleted_shop(), str(nearest), stop_reason) == nearest


def test_time_that_no_renewal_is_close_to_is_refused():
    with pytest.raises(
        RefusedError, match=r"cannot be mapped to a revision: .* \(revision 8\) to .* \(revision 10\)"
    ) as raised:
        revision_of(deleted_shop(), "15:01:16")
    assert raised.value.next_step == suggest_point(8)


def test_time_before_an_obstacle_works():
    assert revision_of(deleted_shop(), "15:02", "a gap") == 10


def test_time_needs_a_lease():
    with pytest.raises(RefusedError, match="no readable Lease"):
        revision_of(ApiServer(), "15:02")


def test_control_plane_leases_displace_others_and_time_never_runs_backwards():
    server = ApiServer()
    server.renew(9000, "operator")
    server.renew(0)
    expected = server.renew(10)
    server.renew(9, "kube-controller-manager")
    server.renew(11, "operator")
    server.renew(20)
    assert revision_of(server, "15:00:15") == expected


def test_before_a_graceful_deletion_is_before_its_mark():
    server = ApiServer()
    alive = server.save("pods/shop/web")
    server.save("pods/shop/web", is_marked=True)
    server.save("pods/shop/web", b"stopping", is_marked=True)
    assert revision_of(server, "before:pod/web") == alive
    server.delete("pods/shop/web")
    assert revision_of(server, "before:pod/web") == alive


def test_before_a_recreated_object_is_before_its_latest_deletion():
    server = ApiServer()
    for _ in range(2):
        alive = server.save("pods/shop/web")
        server.delete("pods/shop/web")
    server.save("pods/shop/web")
    assert revision_of(server, "before:pod/web") == alive


def test_ambiguous_name_lists_points_that_work():
    server = ApiServer()
    for path in ("pods/a/web", "pods/b/web", "secrets/a/web"):
        server.save(path)
        server.delete(path)
    with pytest.raises(UsageError, match="may mean before:pods/a/web or before:pods/b/web"):
        revision_of(server, "before:pod/web")
    assert [revision_of(server, text) for text in ("before:pods/a/web", "before:pods/b/web")] == [2, 4]


@pytest.mark.parametrize("text", ["before:ns/kube-system", "before:secret/prices", "before:cm/other/prices"])
def test_no_such_deletion(text):
    with pytest.raises(RefusedError, match="no deletion matches"):
        revision_of(deleted_shop(), text)


def test_deletion_that_began_before_the_snapshot_is_refused():
    server = ApiServer([(b"/registry/namespaces/shop", sample_object("namespaces/shop", is_marked=True))])
    server.delete("namespaces/shop")
    with pytest.raises(RefusedError, match="before the snapshot was taken: use an older backup"):
        revision_of(server, "before:ns/shop")


def test_encrypted_namespace_is_refused():
    server = ApiServer()
    server.write("namespaces/shop", b"k8s:enc:aescbc:v1:key:xyz")
    server.delete("namespaces/shop")
    with pytest.raises(RefusedError, match="encrypted at rest"):
        revision_of(server, "before:ns/shop")


@pytest.mark.parametrize("typed", ["--snapshot latest", "--snapshot=latest"])
def test_retry_names_the_backup_that_latest_stood_for(typed):
    step = replace(suggest_point(7), replaced_value=("latest", "m1:/b/a.db"))
    line = render_after(f"recover {typed} --at 14:02")(step)
    assert line == "orchestrator recover --snapshot m1:/b/a.db --at 7"


@pytest.mark.parametrize("utc", ["2030-01-31T14:02:03Z", "2029-10-28T00:30:00Z", "2029-10-28T01:30:00Z"])
def test_printed_times_are_accepted(utc):
    point = AtTime(datetime.fromisoformat(utc).astimezone())
    printed = (format_utc(point.moment.timestamp()), describe_point(point), describe_point(point).partition(" (")[0])
    assert {parse_point(text, NOW) for text in printed} == {point}


@pytest.mark.parametrize(("text", "hint"), [("1798364780", "write @1798364780"), ("1402", "like 14:02")])
def test_number_far_beyond_the_revisions_gets_a_hint(text, hint):
    with pytest.raises(RefusedError, match=hint):
        revision_of(deleted_shop(), text)
