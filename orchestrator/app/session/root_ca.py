"""Read the cluster's CA from a snapshot."""

import hashlib
from contextlib import suppress

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.etcd.live import read_value
from orchestrator.kubernetes.fields import ObjectError

_KEY = b"/configmaps/kube-system/kube-root-ca.crt"
"""The controller manager copies its `--root-ca-file` into this ConfigMap, byte for byte."""


class RootCaReader:
    """Receives a snapshot's live keys. Its results are empty if the ConfigMap is missing, encrypted or damaged."""

    def __init__(self) -> None:
        self.bundle = b""
        self.sha256 = ""

    def add(self, user_key: bytes, pair: memoryview, _mod_revision: int) -> None:
        if not user_key.endswith(_KEY):
            return
        with suppress(ObjectError, ValueError):
            match read_schema().decode(read_value(pair)).value:
                case {"data": {"ca.crt": str(certificate)}}:
                    self.bundle = certificate.encode()
                    self.sha256 = hashlib.sha256(self.bundle).hexdigest()
