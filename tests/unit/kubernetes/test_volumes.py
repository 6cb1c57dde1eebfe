"""The handle that identifies a volume."""

import json

import pytest

from orchestrator.kubernetes.volumes import read_volume


@pytest.mark.parametrize(
    ("source", "handle"),
    [
        ({"iscsi": {"targetPortal": "p", "iqn": "q", "lun": 2}}, "p:q:2"),
        ({"fc": {"targetWWNs": ["a", "b"], "lun": 1}}, "a,b:1"),
        ({"fc": {"wwids": ["w"]}}, "w"),
    ],
)
def test_handle_tells_the_disks_of_one_target_apart(source: dict[str, object], handle: str) -> None:
    assert read_volume(json.dumps({"metadata": {"name": "a"}, "spec": source}).encode()).handle == handle
