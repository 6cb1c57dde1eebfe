"""The CA certificates that a cluster publishes to its clients."""

import re
from base64 import b64decode
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

CA_CONFIGMAPS = ("kube-system/kube-root-ca.crt", "kube-public/cluster-info")
"""The controller manager keeps the first up to date, for pods. kubeadm writes the second once, for `kubeadm join`."""


def published_ca(configmap: Mapping[str, Any]) -> bytes | None:
    match configmap:
        case {"data": {"ca.crt": str(bundle)}}:
            return bundle.encode(errors="replace")
        case {"data": {"kubeconfig": str(kubeconfig)}}:
            if found := re.search(r"""certificate-authority-data["' ]*:["' ]*([\w+/=]+)""", kubeconfig):
                with suppress(ValueError):
                    return b64decode(found[1])
    return None
