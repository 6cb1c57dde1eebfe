"""`make bench-real`: the outage of a restore of real Kubernetes, observed from outside.

The product is compared with three baselines: scripted steps in the best known order, the same steps in Ansible, and
the order of a third-party script. The variants take turns on one cluster, which is modified after the backup before
each round. A round fails unless every API server then serves exactly the backup's objects. A cluster that was already
up stays up and keeps the benchmark's data.

    LAYOUT    kubeadm or hybrid; the third-party order supports only kubeadm
    ROUNDS    rounds per variant (3)
    MASTERS   number of masters (3)
    SIZE_MB   size of the backup (20)
    DELAY_MS  delay added to each SSH round trip, for every variant (0)
    LOSS      percentage of segments that are lost on that link (0)
    AGAINST   any of: scripted ansible host-by-host frozen frozen-early. The last two run the product with one master
              frozen for a minute, beginning in the start phase or in the stop phase
"""

from __future__ import annotations

import json
import os
import secrets
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

from orchestrator.core.hosts.network import SSH_PORT
from tests.e2e.lab.commands import LabError, run
from tests.e2e.lab.laptop import Laptop
from tests.e2e.real.cluster import RealCluster
from tests.e2e.real.contents import BALLAST
from tests.e2e.real.hosts import Hosts
from tests.e2e.real.images import LAB_FILES
from tests.e2e.real.observers import probe
from tests.e2e.real.scene import Scene
from tools.bench import ansible_setup
from tools.bench.machine import describe_machine, load_average
from tools.bench.real_results import (
    ANSIBLE,
    BY_SHORT_NAME,
    FROZEN,
    FROZEN_EARLY,
    HOST_BY_HOST,
    OURS,
    SCRIPTED,
    Round,
    ratios,
    table,
)
from tools.bench.real_variants import (
    Bench,
    Variant,
    ansible,
    force_host_by_host,
    product_with_frozen_master,
    run_product,
    scripted_steps,
)
from tools.bench.slow_link import SlowLink, in_background
from tools.bench.turns import run_in_turns

NAMESPACE = "bench"
OBJECT_BYTES = 500_000
PROXY_PORT = 2224
VARIANTS: dict[str, Variant] = {
    OURS: run_product,
    SCRIPTED: scripted_steps,
    ANSIBLE: ansible,
    HOST_BY_HOST: force_host_by_host,
    FROZEN: partial(product_with_frozen_master, " start: "),
    FROZEN_EARLY: partial(product_with_frozen_master, " stop.pods "),
}
LAYOUTS = {"kubeadm": "scripted ansible host-by-host", "hybrid": "scripted ansible"}
"""The default baselines for each layout; AGAINST overrides them."""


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
    with probe(real, f"bench-{name.split(',')[0].replace(' ', '-')}") as probed:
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


@contextmanager
def _slow_link(real: RealCluster, directory: Path, delay_ms: int, loss_percent: int) -> Iterator[str]:
    """Yield an ssh_config that reaches every host through a proxy with the given delay and loss."""
    if not delay_ms:
        yield "none"
        return
    proxies = {address: f"127.0.2.{number}" for number, address in enumerate(real.machines.addresses.values(), 1)}
    entry = "Host {0}\n  HostKeyAlias {0}\n  HostName {1}\n  Port {2}\n"
    (directory / "ssh_config").write_text("".join(entry.format(*pair, PROXY_PORT) for pair in proxies.items()))
    slow = (delay_ms / 1000, loss_percent / 100)
    with in_background(SlowLink(proxy, PROXY_PORT, (host, SSH_PORT), *slow) for host, proxy in proxies.items()):
        yield str(directory / "ssh_config")


def _cluster() -> RealCluster:
    """Return the cluster that the environment selects. Raises LabError if its layout has no baselines."""
    real = RealCluster.from_environment()
    if real.layout.name not in LAYOUTS:
        raise LabError(f"no benchmark for the layout {real.layout.name} (supported: {', '.join(LAYOUTS)})")
    hosts = Hosts.stacked(int(os.environ.get("MASTERS") or 3))
    return replace(real, machines=replace(real.machines, hosts=hosts))


def main() -> int:
    size_mb, rounds = int(os.environ.get("SIZE_MB") or 20), int(os.environ.get("ROUNDS") or 3)
    delay_ms, loss = int(os.environ.get("DELAY_MS") or 0), int(os.environ.get("LOSS") or 0)
    try:
        real = _cluster()
        was_up = real.is_up()
        real.up()
        seed(real, size_mb)
        baselines = [BY_SHORT_NAME[name] for name in (os.environ.get("AGAINST") or LAYOUTS[real.layout.name]).split()]
        if ANSIBLE in baselines:
            run(["sh", str(LAB_FILES / "image.sh")])  # one of its images has Ansible's Python
            ansible_setup.install(real.machines, real.hosts.masters)
        with tempfile.TemporaryDirectory() as directory:
            scene = Scene(real)
            scene.prepare(Laptop(Path(directory, "home"), None), Path(directory))
            load_before = load_average()
            with _slow_link(real, Path(directory), delay_ms, loss) as ssh_config:
                results = run_in_turns((OURS, *baselines), partial(run_round, Bench(scene, ssh_config)), rounds)
            size = scene.backup.stat().st_size
    except LabError as error:
        print(f"error: {error}\nnext: make real-down, then make bench-real", file=sys.stderr)
        return 1
    versions = f"Kubernetes {real.versions.kubernetes}, etcd {real.versions.etcd}"
    print(describe_machine(load_before))
    print(f"cluster: {real.layout.name}, {len(real.hosts.masters)} masters, {versions}; snapshot: {size:,} bytes")
    if delay_ms:
        print(f"link: {delay_ms} ms added to each round trip, {loss} % of segments lost")
    print(f"\n{table(results)}\n\n{ratios(results)}")
    if not was_up:
        real.down()
    return 0


if __name__ == "__main__":
    sys.exit(main())
