"""`make bench-real`: the outage of a restore of real Kubernetes, seen from outside, in one run on one cluster.

The contenders: the product, scripted steps in the best known order, the same steps by Ansible, and the order of a
peer's script. They take turns, each on a cluster that has moved on since the same backup. A round fails unless every
API server then shows exactly the backup's objects. A cluster that was up before stays up, with the bench's data.

    LAYOUT    kubeadm or hybrid; the peer knows only the first
    ROUNDS    of each contender (3)
    MASTERS   their number (3)
    SIZE_MB   of the backup (20)
    DELAY_MS  added to each round trip of SSH, for every contender (0)
    LOSS      the percentage of segments that are lost on that line (0)
    AGAINST   some of: scripted ansible host-by-host frozen frozen-early. The last two are the product with one master
              frozen for a minute, from phase start or from phase stop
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
from tests.e2e.real.cluster import Real
from tests.e2e.real.contents import BALLAST
from tests.e2e.real.hosts import Hosts
from tests.e2e.real.images import LAB_FILES
from tests.e2e.real.onlookers import probe
from tests.e2e.real.scene import Scene
from tools.bench import ansible_setup
from tools.bench.machine import describe_machine, load
from tools.bench.real_contenders import (
    Bench,
    Contender,
    ansible,
    force_and_one_host_after_the_other,
    product,
    product_with_frozen_master,
    scripted_steps,
)
from tools.bench.real_figures import ANSIBLE, FROZEN, FROZEN_EARLY, OURS, PEER, SCRIPTED, SHORT, Round, ratios, table
from tools.bench.slow_line import SlowLine, in_background
from tools.bench.turns import play_by_turns

NAMESPACE = "bench"
OBJECT_BYTES = 500_000
PROXY_PORT = 2224
CONTENDERS: dict[str, Contender] = {
    OURS: product,
    SCRIPTED: scripted_steps,
    ANSIBLE: ansible,
    PEER: force_and_one_host_after_the_other,
    FROZEN: partial(product_with_frozen_master, " start: "),
    FROZEN_EARLY: partial(product_with_frozen_master, " stop.pods "),
}
LAYOUTS = {"kubeadm": "scripted ansible host-by-host", "hybrid": "scripted ansible"}
"""What runs against the product, unless AGAINST says it."""


def seed(real: Real, size_mb: int) -> None:
    """Create ConfigMaps of that size together, or what an earlier try left out. A ConfigMap holds at most 1 MiB."""
    there = _ballast(real)
    real.wait(lambda: _apply(real, {"kind": "Namespace", "metadata": {"name": NAMESPACE}}), "namespace")
    for number in range(size_mb * 1_000_000 // OBJECT_BYTES):
        name = f"large-{number}"
        data = {"text": secrets.token_hex(OBJECT_BYTES // 2)}
        metadata = {"name": name, "namespace": NAMESPACE, "labels": {BALLAST: ""}}
        if name not in there:
            real.wait(partial(_apply, real, {"kind": "ConfigMap", "metadata": metadata, "data": data}), name)


def _ballast(real: Real) -> set[str]:
    """The names of the seeded ConfigMaps. For a table the API server does not send their data."""
    table = real.kubectl("get", "configmaps", "--namespace", NAMESPACE, f"--selector={BALLAST}", "--no-headers")
    return {line.split()[0] for line in table.splitlines()}


def _apply(real: Real, document: Mapping[str, object]) -> bool:
    """On a busy machine etcd may time out: the same again is no other object."""
    return bool(
        real.kubectl(
            "apply", "--server-side", "--filename=-", stdin=json.dumps({"apiVersion": "v1", **document}).encode()
        )
    )


def play(bench: Bench, name: str) -> Round:
    """Run one restore by one contender. Raises LabError if it failed or if the cluster is not as in the backup."""
    scene, real = bench.scene, bench.scene.real
    if scene.texts() != scene.later:
        scene.move_on()
    ballast = _ballast(real)
    with probe(real, f"bench-{name.split(',')[0].replace(' ', '-')}") as probed:
        claimed = CONTENDERS[name](bench)
        real.wait_healthy()
    if wrong := [f"{host.name}: {it}" for host in real.hosts.servers for it in scene.differs(host.name)]:
        raise LabError(f"{name} did not bring the backup back:\n" + "\n".join(wrong[:10]))
    if lost := ballast - _ballast(real):
        raise LabError(f"{name} has lost {len(lost)} large ConfigMaps")
    assert probed.summary
    return Round(name, claimed.outage_s, probed.summary, claimed.proof_s)


@contextmanager
def _line(real: Real, folder: Path, delay_ms: int, loss_percent: int) -> Iterator[str]:
    """Yield an ssh_config that leads to every host over such a line."""
    if not delay_ms:
        yield "none"
        return
    proxies = {address: f"127.0.2.{number}" for number, address in enumerate(real.machines.addresses.values(), 1)}
    entry = "Host {0}\n  HostKeyAlias {0}\n  HostName {1}\n  Port {2}\n"
    (folder / "ssh_config").write_text("".join(entry.format(*pair, PROXY_PORT) for pair in proxies.items()))
    slow = (delay_ms / 1000, loss_percent / 100)
    with in_background(SlowLine(proxy, PROXY_PORT, (host, SSH_PORT), *slow) for host, proxy in proxies.items()):
        yield str(folder / "ssh_config")


def _cluster() -> Real:
    """The chosen cluster. Raises LabError if no contender is written for its layout."""
    real = Real.from_environment()
    if real.layout.name not in LAYOUTS:
        raise LabError(f"no bench for the layout {real.layout.name} (has {', '.join(LAYOUTS)})")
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
        against = [SHORT[name] for name in (os.environ.get("AGAINST") or LAYOUTS[real.layout.name]).split()]
        if ANSIBLE in against:
            run(["sh", str(LAB_FILES / "image.sh")])  # one of its images has Ansible's Python
            ansible_setup.install(real.machines, real.hosts.masters)
        with tempfile.TemporaryDirectory() as folder:
            scene = Scene(real)
            scene.prepare(Laptop(Path(folder, "home"), None), Path(folder))
            load_before = load()
            with _line(real, Path(folder), delay_ms, loss) as ssh_config:
                played = play_by_turns((OURS, *against), partial(play, Bench(scene, ssh_config)), rounds)
            size = scene.backup.stat().st_size
    except LabError as error:
        print(f"error: {error}\nnext: make real-down, then make bench-real", file=sys.stderr)
        return 1
    versions = f"Kubernetes {real.versions.kubernetes}, etcd {real.versions.etcd}"
    print(describe_machine(load_before))
    print(f"cluster: {real.layout.name}, {len(real.hosts.masters)} masters, {versions}; snapshot: {size:,} bytes")
    if delay_ms:
        print(f"link: {delay_ms} ms added to each round trip, {loss} % of segments lost")
    print(f"\n{table(played)}\n\n{ratios(played)}")
    if not was_up:
        real.down()
    return 0


if __name__ == "__main__":
    sys.exit(main())
