"""`make bench-real`: the outage of a restore of real Kubernetes, observed from outside.

The product is compared with scripted steps in the best known order. They take turns on one cluster, which is modified
after the backup before each round. A round fails unless every API server then serves exactly the backup's objects. A
cluster that was already up stays up and keeps the benchmark's data.

    LAYOUT    kubeadm or hybrid; newest compares the product on uutils and on GNU coreutils instead
    ROUNDS    rounds per variant (3)
    MASTERS   number of masters (3)
    SIZE_MB   size of the backup (20)
"""

import json
import os
import secrets
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path

from harness.commands import LabError
from harness.laptop import Laptop
from harness.real.cluster import RealCluster
from harness.real.contents import BALLAST
from harness.real.hosts import Hosts
from harness.real.observers import probe
from harness.real.scene import Scene
from tools.bench.machine import describe_machine, load_average
from tools.bench.real_results import GNU, OURS, SCRIPTED, Round, ratios, table
from tools.bench.real_variants import Bench, Variant, run_product, run_product_with_gnu, scripted_steps
from tools.bench.turns import run_in_turns

NAMESPACE = "bench"
OBJECT_BYTES = 500_000
VARIANTS: dict[str, Variant] = {OURS: run_product, SCRIPTED: scripted_steps, GNU: run_product_with_gnu}
BASELINES = {"kubeadm": SCRIPTED, "hybrid": SCRIPTED, "newest": GNU}


def seed(real: RealCluster, size_mb: int) -> None:
    """Create ConfigMaps with a total size of ``size_mb``, skipping existing ones. Each can hold at most 1 MiB."""
    existing = _ballast(real)
    real.wait(lambda: _apply(real, {"kind": "Namespace", "metadata": {"name": NAMESPACE}}), "namespace")
    for number in range(size_mb * 1_000_000 // OBJECT_BYTES):
        name = f"large-{number}"
        data = {"text": secrets.token_hex(OBJECT_BYTES // 2)}
        metadata = {"name": name, "namespace": NAMESPACE, "labels": {BALLAST: ""}}
        if name not in existing:
            real.wait(partial(_apply, real, {"kind": "ConfigMap", "metadata": metadata, "data": data}), name)


def _ballast(real: RealCluster) -> set[str]:
    """Return the names of the seeded ConfigMaps. Table output keeps the API server from sending their data."""
    table = real.kubectl("get", "configmaps", "--namespace", NAMESPACE, f"--selector={BALLAST}", "--no-headers")
    return {line.split()[0] for line in table.splitlines()}


def _apply(real: RealCluster, document: Mapping[str, object]) -> bool:
    """Apply an object. This is idempotent, so the caller can retry if etcd times out on a busy machine."""
    return bool(
        real.kubectl(
            "apply", "--server-side", "--filename=-", stdin=json.dumps({"apiVersion": "v1", **document}).encode()
        )
    )


def run_round(bench: Bench, name: str) -> Round:
    """Run one variant. Raises LabError if it fails or if the cluster does not match the backup afterwards."""
    scene, real = bench.scene, bench.scene.real
    if scene.texts() != scene.later:
        scene.change_after_backup()
    ballast = _ballast(real)
    with probe(real, f"bench-{name.replace(' ', '-')}") as probed:
        reported = VARIANTS[name](bench)
        real.wait_healthy()
    if differences := [
        f"{host.name}: {difference}"
        for host in real.hosts.servers
        for difference in scene.differences_from_backup(host.name)
    ]:
        raise LabError(f"{name} did not bring the backup back:\n" + "\n".join(differences[:10]))
    if lost := ballast - _ballast(real):
        raise LabError(f"{name} has lost {len(lost)} large ConfigMaps")
    assert probed.summary
    return Round(name, reported.outage_s, probed.summary, reported.proof_s)


def _cluster() -> RealCluster:
    """Return the cluster that the environment selects. Raises LabError if its layout has no baseline."""
    real = RealCluster.from_environment()
    if real.layout.name not in BASELINES:
        raise LabError(f"no benchmark for the layout {real.layout.name} (supported: {', '.join(BASELINES)})")
    return with_masters(real)


def with_masters(real: RealCluster) -> RealCluster:
    """Return the cluster with as many masters as MASTERS asks for."""
    hosts = Hosts.stacked(int(os.environ.get("MASTERS") or 3))
    hosts = replace(hosts, image=real.hosts.image)
    return replace(real, machines=replace(real.machines, hosts=hosts))


def main() -> int:
    size_mb, rounds = int(os.environ.get("SIZE_MB") or 20), int(os.environ.get("ROUNDS") or 3)
    try:
        real = _cluster()
        was_up = real.is_up()
        real.up()
        seed(real, size_mb)
        with tempfile.TemporaryDirectory() as directory:
            scene = Scene(real)
            scene.prepare(Laptop(Path(directory, "home"), None), Path(directory))
            load_before = load_average()
            results = run_in_turns((OURS, BASELINES[real.layout.name]), partial(run_round, Bench(scene)), rounds)
            size = scene.backup.stat().st_size
    except LabError as error:
        print(f"error: {error}\nnext: make real-down, then make bench-real", file=sys.stderr)
        return 1
    versions = f"Kubernetes {real.versions.kubernetes}, etcd {real.versions.etcd}"
    print(describe_machine(load_before))
    print(f"cluster: {real.layout.name}, {len(real.hosts.masters)} masters, {versions}; snapshot: {size:,} bytes")
    print(f"\n{table(results)}\n\n{ratios(results)}")
    if not was_up:
        real.down()
    return 0


if __name__ == "__main__":
    sys.exit(main())
