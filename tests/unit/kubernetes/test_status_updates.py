"""The shortcut for status updates never hides a change that the full decoder shows."""

import pytest

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.etcd.wire import encode
from orchestrator.kubernetes.status_updates import read_status_update


def stored(*metadata, kind=b"Pod", node=b"worker-1", phase=b"Pending"):
    meta = encode((1, b"web"), (5, b"uid"), (13, encode((4, b"owner"))), *metadata)
    body = encode((1, meta), (2, encode((10, node))), (3, encode((1, phase))))
    return b"k8s\0" + encode((1, encode((1, b"v1"), (2, kind))), (2, body))


def test_status_and_field_managers_may_differ():
    new = stored((17, encode((1, b"kubelet"))), phase=b"Running")
    assert read_status_update(stored(), new, read_schema()) == ("uid", ("owner",))


@pytest.mark.parametrize(
    ("old", "new"),
    [
        pytest.param(stored(), stored(node=b"worker-2"), id="spec"),
        pytest.param(stored(), stored((11, encode((1, b"app"), (2, b"web")))), id="label"),
        pytest.param(stored(), stored((14, b"keep")), id="finalizer"),
        pytest.param(stored((9, encode((1, 5)))), stored((9, encode((1, 5)))), id="deleting"),
        pytest.param(stored(kind=b"ConfigMap"), stored(kind=b"ConfigMap", phase=b"x"), id="field 3 is no status"),
        pytest.param(stored(), stored()[:-1], id="damaged"),
        pytest.param(b"{}", b"{}", id="json"),
    ],
)
def test_anything_else_is_left_to_the_decoder(old, new):
    assert read_status_update(old, new, read_schema()) is None
