"""What the demo says to a visitor who leaves `--yourself`."""

import pytest

from tools.demo.outcome import describe_outcome

BACKED_UP = {"kept": b"old", "changed": b"old"}
LATEST = {"kept": b"old", "changed": b"new", "created": b"new"}


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        (None, None, "No: etcd serves on no master."),
        ({}, {}, "No: etcd serves, but without"),
        (LATEST, LATEST | {"own": b"new"}, "Yes: all 3 ConfigMaps"),
        (LATEST, None, "Yes: all 3 ConfigMaps are as before the disaster. etcd does not serve on master-2."),
        (BACKED_UP, BACKED_UP, "Partly: the backup is restored, but the later writes to 2 ConfigMaps"),
        (LATEST, BACKED_UP, "Partly: 1 of 3 ConfigMaps"),
    ],
)
def test_outcome_says_how_much_is_recovered(first, second, expected):
    assert describe_outcome({"master-1": first, "master-2": second}, BACKED_UP, LATEST).startswith(expected)
