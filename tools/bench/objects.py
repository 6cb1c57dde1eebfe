"""`make bench-objects`: `recover` against `kubectl create`.

`recover` and `kubectl create` create the same ConfigMaps on a real control plane on loopback, each in a namespace that
does not exist yet. `recover` runs twice: with `--kubeconfig`, and through a master behind an sshd on loopback.
"""

import base64
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path

from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import NAME, ControlPlane, master_inventory
from harness.sshd import Sshd
from tools.bench.machine import BYTECODE_ENVIRONMENT, describe_machine, load_average

OBJECTS = 5000
BALLAST_MB = 190
OURS = (sys.executable, "-m", "orchestrator")


def time_command(*argv: str | Path, path: str = "") -> float:
    """Return how many seconds a command takes."""
    environment = BYTECODE_ENVIRONMENT | {"PATH": f"{path}:{os.environ['PATH']}"} if path else BYTECODE_ENVIRONMENT
    started = time.monotonic()
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL, env=environment)
    return time.monotonic() - started


def write_manifests(path: Path, namespace: str, texts: Iterable[str]) -> Path:
    """Write a namespace with one ConfigMap for each text."""
    items: list[object] = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}]
    for number, text in enumerate(texts):
        metadata = {"name": f"object-{number}", "namespace": namespace}
        items.append({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"text": text}})
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    return path


def bench_recover(directory: Path) -> None:
    binaries = build_kubernetes(Versions())
    with ControlPlane(directory, binaries) as plane:
        kubectl = (binaries["kubectl"], f"--kubeconfig={plane.kubeconfig}", "create", "--filename")
        ballast = (base64.b64encode(os.urandom(750_000)).decode() for _ in range(BALLAST_MB))
        time_command(*kubectl, write_manifests(directory / "ballast.json", "ballast", ballast))
        kubectl_s = time_command(*kubectl, write_manifests(directory / "shop.json", "shop", ["x" * 1000] * OBJECTS))
        snapshot = plane.snapshot(directory / "snapshot.db")
        plane.kubectl("delete", "namespace", "shop", "--timeout=300s")
        options = ("--kubeconfig", plane.kubeconfig, "--snapshot", snapshot, "-n", "shop", "--confirm", NAME)
        recover_s = time_command(*OURS, "recover", *options, path=str(binaries["kubectl"].parent))
        recovered = plane.kubectl("get", "configmaps", "--namespace=shop", "--output=name").count("/object-")
        plane.kubectl("delete", "namespace", "shop", "--timeout=300s")
        server = Sshd.make(directory / "sshd")
        try:
            inventory = master_inventory(plane, server, directory)
            master_s = time_command(*OURS, "recover", "-i", inventory, *options[2:])
        finally:
            server.stop()
    print(f"{recovered:,} objects out of {snapshot.stat().st_size / 1e6:.0f} MB: ", end="")
    print(f"recover {recover_s:.1f} s, kubectl create {kubectl_s:.1f} s, ratio {recover_s / kubectl_s:.2f}")
    print(f"through a master {master_s:.1f} s, with --kubeconfig {recover_s:.1f} s, ratio {master_s / recover_s:.2f}")


def main() -> int:
    print(describe_machine(load_average()))
    with tempfile.TemporaryDirectory() as directory:
        bench_recover(Path(directory))
    return 0


if __name__ == "__main__":
    sys.exit(main())
