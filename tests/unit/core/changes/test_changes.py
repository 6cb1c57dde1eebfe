"""The list of changes, and its lines."""

import pytest

from harness.next_steps import render_after
from harness.wal import START_S, ApiServer, deleted_shop, infer, kubernetes_write, numbered
from orchestrator.core.changes.changes import ChangeFilter, key_filter, list_changes
from orchestrator.core.report.changes.writes import ChangesResult, change_rows, changes_document, reach_lines


def document_of(log, notes=(), **wanted):
    changes = list_changes(log.writes(), b"/registry/", ChangeFilter(**wanted))
    return changes_document(changes, log, ["m1:/wal"], notes, render_after("changes -i 'my cluster.yml'"))


def test_lines():
    document = document_of(deleted_shop().infer(), ["a\x1b[2Jnote"])
    assert change_rows(document) == [
        ("revision", "time", "verb", "object"),
        ("7", "2030-01-31T14:00:02Z", "created", "configmaps shop/prices"),
        ("9", "2030-01-31T14:01:00Z", "updated", "configmaps shop/prices"),
        ("11", "2030-01-31T14:02:00Z", "deleted", "namespaces shop, with 2 objects"),
    ]
    lines = dict(reach_lines(document))
    assert lines["reaches"] == "2030-01-31T14:00:00Z to 2030-01-31T14:03:02Z; revision 5 to 16"
    assert document.changes[-1].undo == "orchestrator recover -i 'my cluster.yml' -n shop --at before:namespace/shop"
    assert "\x1b" not in lines["note"]


@pytest.mark.parametrize(
    ("wanted", "revisions"),
    [
        ({"only_deleted": True}, [11]),
        ({"resources": ["configmaps"]}, [7, 9, 12, 13]),
        ({"resources": ["configmaps"], "name": "prices", "only_deleted": True}, [13]),
        ({"namespace": "shop"}, [7, 9, 11]),
        ({"namespace": "other"}, []),
        ({"since_s": START_S + 30}, [9, 11]),
        ({"resources": ["leases"]}, [5, 6, 8, 10, 15, 16]),
        ({"resources": ["widgets"]}, []),
    ],
)
def test_filters(wanted, revisions):
    assert [change.revision for change in document_of(deleted_shop().infer(), **wanted).changes] == revisions


def test_leases_and_events_are_kept_only_on_request():
    event = b"/registry/events/shop/a"
    assert [key_filter(kinds)(event) for kinds in ("", "pods", "cm,ev")] == [False, False, True]
    assert key_filter()(b"/registry/pods/events/a")
    assert key_filter("masterleases")(b"/registry/masterleases/10.0.0.1")


def test_graceful_deletion_is_one_change():
    server = ApiServer()
    server.save("pods/shop/web", is_marked=True)
    server.save("pods/shop/web", b"stopping", is_marked=True)
    assert [change.verb for change in document_of(server.infer()).changes] == ["deleting"]
    server.delete("pods/shop/web")
    assert [(change.verb, change.revision) for change in document_of(server.infer()).changes] == [("deleted", 2)]


def test_undo_names_a_revision_if_the_object_was_deleted_again_even_if_that_is_not_listed():
    server = ApiServer()
    alive = server.save("pods/shop/web")
    server.delete("pods/shop/web")
    server.save("pods/shop/web")
    server.save("namespaces/shop", is_marked=True)
    server.delete("pods/shop/web")
    assert document_of(server.infer(), only_deleted=True).changes[0].undo.endswith(f"pods/web -n shop --at {alive}")


def test_log_without_revisions_or_times_suggests_no_invalid_point():
    key = b"/registry/pods/shop/web"
    requests = [kubernetes_write(key, None, 5), kubernetes_write(key, b"v", 0), kubernetes_write(key, None, 8)]
    document = document_of(infer(numbered(requests)), only_deleted=True)
    assert [change.undo.rpartition(" ")[2] for change in document.changes] == ["", "before:pods/web"]
    assert change_rows(document)[1] == ("?", "?", "deleted", "pods shop/web")
    assert ("reaches", "times unknown; revisions unknown") in reach_lines(document)


def test_inexact_revision_is_marked_and_an_empty_list_says_so():
    server = deleted_shop()
    server.save("secrets/other/new")
    assert change_rows(document_of(server.infer()))[-1][0] == "~17"
    assert ("changes", "none that match") in ChangesResult(document_of(server.infer(), name="absent")).lines()
