"""`make bench-wal`: how fast an idle cluster fills etcd's WAL, and what that means for larger clusters."""

import subprocess
import sys
import time

from harness.commands import LabError
from harness.real.cluster import RealCluster
from orchestrator.etcd.wal import ENTRY, read_records

SETTLE_S = 30
PERIOD_S = 300
"""kubelet reports an unchanged Node about every five minutes, and the API servers compact as often."""
SEGMENT_BYTES = 64_000_000
SEGMENTS = 5
"""etcd's default `--max-wals`. It includes the open segment, which may be nearly empty."""
NODE_KEYS = (b"/registry/leases/kube-node-lease/", b"/registry/minions/")


def written_bytes(real: RealCluster) -> tuple[int, int]:
    """Return the bytes in a new cluster's only segment: those of the control plane, and those of all nodes."""
    container = real.machines.container(real.hosts.masters[0].name)
    segment = subprocess.check_output(
        ["docker", "exec", container, "sh", "-c", f"cat {real.layout.data}/member/wal/*.wal"]
    )
    total = 0
    by_nodes = 0
    is_from_node = False
    for kind, _, data, end in read_records(memoryview(segment), 0):
        if kind == ENTRY:  # the record that commits an entry follows it, and counts for the same writer
            is_from_node = any(key in bytes(data) for key in NODE_KEYS)
        if is_from_node:
            by_nodes += end - total
        total = end
    return total - by_nodes, by_nodes


def measure(real: RealCluster) -> None:
    print(f"leaving the cluster idle for {SETTLE_S + PERIOD_S} s", flush=True)
    time.sleep(SETTLE_S)
    began_s = time.monotonic()
    plane_before, nodes_before = written_bytes(real)
    time.sleep(PERIOD_S)
    took_s = time.monotonic() - began_s
    plane_after, nodes_after = written_bytes(real)

    plane_rate = (plane_after - plane_before) / took_s
    node_rate = (nodes_after - nodes_before) / took_s / len(real.hosts.nodes)
    print(f"control plane: {plane_rate:.0f} bytes/s; each node: {node_rate:.0f} bytes/s")
    for nodes in (3, 50, 500):
        segment_h = SEGMENT_BYTES / (plane_rate + nodes * node_rate) / 3600
        print(f"{nodes} nodes: the WAL would cover {(SEGMENTS - 1) * segment_h:.1f} to {SEGMENTS * segment_h:.1f} h")


def main() -> int:
    try:
        real = RealCluster.from_environment()
        real.down()  # a used cluster may have workloads, and several segments
        real.up()
        measure(real)
    except LabError as error:
        print(f"error: {error}\nnext: make bench-wal", file=sys.stderr)
        return 1
    real.down()
    return 0


if __name__ == "__main__":
    sys.exit(main())
