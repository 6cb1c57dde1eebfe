"""What a pod takes of its Node, as kubelet counts it when it admits the pod (component-helpers, `PodRequests`)."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from fractions import Fraction
from functools import cache
from math import ceil

from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outlines import Outline, cached_by_view

HOST_PORT = "host port "
_QUANTITY = re.compile(r"([0-9]+\.?[0-9]*|\.[0-9]+)(?:([eE][-+]?[0-9]{1,2})|([numkMGTPE]?)|([KMGTPE])i)")
_PREFIXES = ("n", "u", "m", "", "k", "M", "G", "T", "P", "E")


def demands(pod: Outline) -> Mapping[str, int]:
    """Return thousandths of each resource and host port, from the view `PodDemands`. Raises ObjectError."""
    spec = type(pod.spec)()
    spec.CopyFrom(pod.spec)
    spec.ClearField("nodeName")
    return _demands(spec)


@cached_by_view
def _demands(spec: Outline) -> Mapping[str, int]:
    running = Counter[str]()
    peak = Counter[str]()
    lasting = list(spec.containers)
    for container in spec.initContainers:
        requests = amounts(container.resources.requests)
        if container.restartPolicy == "Always":  # a sidecar
            running += requests
            lasting.append(container)
        else:
            peak |= running + requests
    for container in spec.containers:
        running += amounts(container.resources.requests)
    total = (running | peak | amounts(spec.resources.requests)) + amounts(spec.overhead)
    ports = (port for container in lasting for port in container.ports if port.hostPort)
    total.update({f"{HOST_PORT}{port.hostPort}/{port.protocol}": 1000 for port in ports}, pods=1000)
    return total


def amounts(entries: Iterable[Outline]) -> Counter[str]:
    return Counter({entry.key: _thousandths(entry.value.string) for entry in entries})


@cache
def _thousandths(quantity: str) -> int:
    match = _QUANTITY.fullmatch(quantity)
    if match is None:
        raise ObjectError("a quantity is invalid")
    number, exponent, decimal, binary = match.groups(default="")
    value = Fraction(number + exponent) * Fraction(1000) ** (_PREFIXES.index(decimal) - 2)
    if binary:
        value *= 1024 ** ("KMGTPE".index(binary) + 1)
    return ceil(value)
