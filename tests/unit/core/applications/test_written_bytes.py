"""A plan has the hash of its copy, so a write must give the same bytes in every later release."""

from hashlib import sha256

import pytest

from orchestrator.core.applications.writes import WRITTEN_KINDS, new_values
from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.etcd import wire
from orchestrator.kubernetes.outline_store import OutlineStore

TIME = "2030-01-01T00:00:00Z"
OF_0_6 = [
    ("retain-volume", "", False, "51a063289ba5"),
    ("retain-volume", "", True, "2ffe0a8c152b"),
    ("reserve-volume", "shop/data", True, "644854ec2e91"),
    ("skip-runs", TIME, False, "cc9c77240607"),
    ("suspend-job", "", False, "b3d37d47581c"),
    ("keep-node", "", True, "ad3a668077bd"),
    ("keep-node", "rival", True, "fc074ae60824"),
]
OF_0_7 = [
    ("finish-job", f'{{"completionTime": "{TIME}", "conditions": [{{"type": "Complete"}}]}}', False, "2f2135e679ba"),
    ("keep-indexes", '{"completedIndexes": "0", "succeeded": 1}', False, "d67f6be11b89"),
    ("forget-run", "uid", False, "6f48cf8cc467"),
    ("suspend-cron-job", "", False, "b78997df81aa"),
    ("keep-attachment", "", True, "2c48a4568e3a"),
    ("mark-attached", "disk", False, "08aa30627df9"),
    ("mark-detached", "disk", False, "92b5276b0adb"),
    ("park-pod", "node", False, "410d3d2b39a0"),
]


def every_field(depth):
    """Return a message with each field as a number and as bytes. An outline moves those that it knows to the front."""
    nested = every_field(depth - 1) if depth else b""
    numbers = range(1, 21 if depth else 16)  # the innermost message must also be valid as text
    return wire.encode(*((number, value) for number in numbers for value in (1, nested)))


@pytest.mark.parametrize(("kind", "argument", "is_from_live", "expected"), [*OF_0_6, *OF_0_7])
def test_a_write_keeps_its_bytes(kind, argument, is_from_live, expected):
    write = ProtectiveWrite(kind=WriteKind(kind), name="name", argument=argument, is_from_live=is_from_live)
    store = OutlineStore(b"/registry/")
    body = wire.encode(*((number, every_field(1)) for number in (1, 2, 3)))
    store.put(WRITTEN_KINDS[write.kind], "name", b"k8s\0" + wire.encode((2, body)))

    (value,) = new_values([write], store, store).values()

    assert sha256(value).hexdigest()[:12] == expected
