"""The file that `make bench-transfer` copies: etcd-like content, and a slice of it for tools that are too slow.

Each size is generated once and cached under .lab/.
"""

import base64
import hashlib
import random
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tools.bench.machine import SNAPSHOTS

SEED = 20260101
SCALE = 10
"""The whole file is this many times as long as its slice."""

# An object as an API server stores it: mostly text that all objects share, with individual values in between.
_OBJECT = """k8s\0\n\x0c\n\x02v1\x12\x06Secret/registry/{kind}/{namespace}/{name}\0{{"metadata":{{"name":"{name}",\
"namespace":"{namespace}","uid":"{uid}","resourceVersion":"{revision}","generation":1,"creationTimestamp":"{at}",\
"labels":{{"app.kubernetes.io/name":"{namespace}","app.kubernetes.io/instance":"{namespace}-{kind}",\
"app.kubernetes.io/component":"server","app.kubernetes.io/managed-by":"Helm","pod-template-hash":"{hash}"}},\
"ownerReferences":[{{"apiVersion":"apps/v1","kind":"ReplicaSet","name":"{name}","uid":"{owner}","controller":true,\
"blockOwnerDeletion":true}}],"managedFields":[{{"manager":"kube-controller-manager","operation":"Update",\
"apiVersion":"v1","time":"{at}","fieldsType":"FieldsV1","fieldsV1":{{"f:metadata":{{"f:labels":{{".":{{}},\
"f:pod-template-hash":{{}}}}}},"f:spec":{{"f:containers":{{}},"f:dnsPolicy":{{}},"f:restartPolicy":{{}}}}}}}}]}},\
"spec":{{"containers":[{{"name":"server","image":"registry.example/{namespace}@sha256:{image}","ports":\
[{{"containerPort":{port},"protocol":"TCP"}}],"resources":{{"limits":{{"cpu":"500m","memory":"256Mi"}}}},\
"terminationMessagePath":"/dev/termination-log","imagePullPolicy":"IfNotPresent"}}],"nodeName":"worker-{node}"}},\
"status":{{"phase":"Running","podIP":"10.{node}.{subnet}.{host}","qosClass":"Guaranteed"}},"data":"{data}"}}
"""
_KINDS = ("pods", "secrets", "configmaps", "replicasets", "endpointslices", "events", "leases")
_NAMESPACES = tuple(f"team-{number}" for number in range(40))
_DATA_BYTES = 144  # chosen so that zstd compresses the whole file five times


@dataclass(frozen=True, slots=True)
class Sample:
    """A file with its sha256, which a restore knows from reading the snapshot."""

    path: Path
    size_bytes: int
    sha256: str


def samples(size_bytes: int) -> tuple[Sample, Sample]:
    """Return a file of the given size, and its slice, which is the file's first tenth."""
    return _sample(size_bytes), _sample(size_bytes // SCALE)


def _sample(size_bytes: int) -> Sample:
    SNAPSHOTS.mkdir(mode=0o700, parents=True, exist_ok=True)
    path = SNAPSHOTS / f"transfer-{SEED}-{size_bytes}"
    if not path.exists():
        part = path.with_suffix(".part")
        with part.open("wb") as file:
            file.writelines(content(size_bytes))
        part.rename(path)
    with path.open("rb") as file:
        return Sample(path, size_bytes, hashlib.file_digest(file, "sha256").hexdigest())


def content(size_bytes: int) -> Iterator[bytes]:
    """Yield ``size_bytes`` of pseudo-random content, which is the same on every call."""
    rng = random.Random(SEED)
    remaining = size_bytes
    revision = 1_000_000
    while remaining:
        revision += 1
        chunk = _object(rng, revision)[:remaining]
        remaining -= len(chunk)
        yield chunk


def _object(rng: random.Random, revision: int) -> bytes:
    noise = rng.randbytes(80 + _DATA_BYTES)
    kind, namespace = _KINDS[noise[0] % len(_KINDS)], _NAMESPACES[noise[1] % len(_NAMESPACES)]
    text = _OBJECT.format(
        kind=kind,
        namespace=namespace,
        name=f"{namespace}-{noise[2:6].hex()}",
        uid=noise[6:22].hex(),
        owner=noise[22:38].hex(),
        hash=noise[38:43].hex(),
        image=noise[43:75].hex(),
        at=f"2026-0{noise[75] % 9 + 1}-1{noise[75] % 10}T{noise[76] % 24:02}:{noise[77] % 60:02}:00Z",
        revision=revision,
        port=8000 + noise[78] % 8,
        node=noise[75] % 9,
        subnet=noise[78],
        host=noise[79],
        data=base64.b64encode(noise[80:]).decode(),
    )
    return text.encode()
