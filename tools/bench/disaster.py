"""`make bench-disaster`: recovery time after quorum loss, compared with a minimal SSH script.

Each round destroys the databases of a majority of the masters of a real kubeadm cluster, and waits until no API server
is ready. The time runs from the first command until every API server responds to /readyz, and on until the pod of a
Deployment that is created at that moment has a node, and then until it runs on the worker. Like most
real workers, that one has a DaemonSet with a readiness probe.

    ADDONS    `yes` for the lab with kube-proxy and three workers. It also times a request to the pod's Service.
    CASE      `damaged` for only this case, `dead` for only that of `dead_masters` (both, with three masters)
    MASTERS   number of masters (3)
    DOWN_S    how long the cluster is down before the first command, in seconds (70)
    ROUNDS    rounds per variant (3)
    SIZE_MB   size of the backup (20)
    MBIT_S    speed of the link from the laptop (unlimited)
    MS        round trip between the laptop and each host, in milliseconds (0); not for `dead`
"""

import json
import os
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from itertools import pairwise
from pathlib import Path

from harness.commands import LabError, each, run
from harness.laptop import Laptop
from harness.real import kubeadm
from harness.real.cluster import RealCluster
from harness.real.scene import Scene, everywhere
from tools.bench.dead_masters import measure_dead_masters
from tools.bench.first_pod import FirstPod
from tools.bench.link import Link, distant_hosts
from tools.bench.machine import describe_machine, load_average, shaped
from tools.bench.real import seed, with_masters
from tools.bench.real_steps import API, DATA, SNAPSHOT, TOOL, steps, wait_for_peer_script
from tools.bench.real_variants import MILESTONES, Bench, run_product
from tools.bench.turns import run_in_turns

OURS, SCRIPT = "orchestrator", "minimal script"
_PARTS = (*MILESTONES.values(), "start the API servers", "place the pod", "start the pod")
_KILL = f"systemctl stop kubelet; pkill -9 -x '{API}|etcd'; while pgrep -x '{API}|etcd'; do sleep 0.05; done"
_SWAP = f"rm -rf {DATA}/member && mv {DATA}/new/member {DATA}/member && rmdir {DATA}/new"
_DAMAGE = f"dd if=/dev/urandom of={DATA}/member/snap/db bs=4096 count=4 conv=notrunc && pkill -9 -x etcd"


@dataclass(frozen=True, slots=True)
class Round:
    """Times since the first command. Only the product has ``milestones_s``."""

    variant: str
    ready_s: float
    placed_s: float
    running_s: float
    served_s: float | None
    milestones_s: tuple[float, ...]

    @property
    def parts_s(self) -> list[float]:
        """The duration of each of the ``_PARTS``."""
        times_s = (0, *self.milestones_s, self.ready_s, self.placed_s, self.running_s)
        return [end - start for start, end in pairwise(times_s)]


def run_minimal_script(bench: Bench, stage: dict[str, str], waits: dict[str, str]) -> None:
    """Restore with a minimal script that checks nothing: copy, restore beside the old data, kill, swap, start.

    Each step runs on all masters in parallel, except the start. Members that start together may wait 20 s for one
    another's initial corruption check. Once the API servers are ready, the workers' kubelets restart.
    """
    real = bench.scene.real

    def ssh(host: str, text: str) -> None:
        run(["ssh", *bench.ssh_options, f"root@{real.machines.addresses[host]}", text])

    def prepare(host: str) -> None:
        run(["scp", *bench.ssh_options, str(bench.scene.backup), f"root@{real.machines.addresses[host]}:{SNAPSHOT}"])
        ssh(host, stage[host])

    for step in (prepare, partial(ssh, text=_KILL), partial(ssh, text=_SWAP)):
        each(stage, step)
    for host, wait in waits.items():
        ssh(host, f"systemctl start kubelet\n{wait}")
    real.wait(lambda: all(real.ready(host.name) for host in real.hosts.servers), "every API server")
    each([host.name for host in real.hosts.workers], partial(ssh, text="systemctl restart kubelet"))


def destroy_quorum(real: RealCluster, down_s: float) -> None:
    """Damage a majority of the databases, and leave the cluster down, so that its clients back off as in real life."""
    majority = real.hosts.masters[: len(real.hosts.masters) // 2 + 1]
    each(majority, lambda host: real.machines.shell(host.name, _DAMAGE))
    until_s = time.monotonic() + down_s
    real.wait(lambda: not any(real.ready(host.name) for host in real.hosts.servers), "the outage")
    time.sleep(max(0, until_s - time.monotonic()))


def run_round(bench: Bench, name: str) -> Round:
    """Destroy the quorum and time one variant. Raises LabError if the cluster does not match the backup afterwards."""
    scene, real = bench.scene, bench.scene.real
    if scene.texts() != scene.later:
        scene.change_after_backup()
    stage, servers = steps(scene).beside, [host.name for host in real.hosts.servers]
    waits = {host: wait_for_peer_script(scene, host) for host in stage}
    first_pod = FirstPod(real)
    destroy_quorum(real, float(os.environ.get("DOWN_S") or 70))
    with ThreadPoolExecutor(1) as pool:
        started_s = time.monotonic()
        future = (
            pool.submit(run_product, bench) if name == OURS else pool.submit(run_minimal_script, bench, stage, waits)
        )
        for host in servers:
            while not real.ready(host, within_s=0.5):  # an old API server takes seconds to report failure
                if future.done():
                    future.result()
                time.sleep(0.1)
        ready_s = time.monotonic() - started_s
        first_pod.place()
        placed_s = time.monotonic() - started_s
        first_pod.await_running()
        running_s = time.monotonic() - started_s
        served_s = None
        if first_pod.has_service:
            first_pod.await_served()
            served_s = time.monotonic() - started_s
        reported = future.result()
    first_pod.remove()
    real.wait(lambda: all(scene.texts(host) == scene.known for host in servers), "the backup's objects")
    scene.wait_pods("kept", 2)
    return Round(name, ready_s, placed_s, running_s, served_s, reported.milestones_s if reported else ())


def start_probed_agent(real: RealCluster) -> None:
    """Start a stand-in for a network plugin's agent. The host's sshd responds to its probe."""
    agent = everywhere()
    agent["metadata"] = {"name": "agent", "namespace": "kube-system"}
    pod = agent["spec"]["template"]["spec"]
    pod["hostNetwork"] = True
    pod["containers"][0]["readinessProbe"] = {"tcpSocket": {"host": "127.0.0.1", "port": 22}}
    real.kubectl("apply", "--filename=-", stdin=json.dumps(agent).encode())
    real.kubectl("rollout", "status", "--namespace=kube-system", "daemonset/agent")


def compare_with_script(real: RealCluster) -> None:
    seed(real, int(os.environ.get("SIZE_MB") or 20))
    for master in real.hosts.masters:  # the script assumes that etcdutl is installed
        tool = str(real.folder / "bin" / "etcdutl")
        run(["docker", "cp", "--follow-link", tool, f"{real.machines.container(master.name)}:{TOOL}"])
    with tempfile.TemporaryDirectory() as directory:
        scene = Scene(real)
        start_probed_agent(real)
        scene.prepare(Laptop(Path(directory, "home"), None), Path(directory))
        rounds = int(os.environ.get("ROUNDS") or 3)
        load_before = load_average()
        mbit_s = int(os.environ.get("MBIT_S") or 0)
        round_trip_ms = float(os.environ.get("MS") or 0)
        bench = Bench(scene, policies={"workers": {}})  # the default, which the lab's inventory overrides
        with ExitStack() as network:
            if mbit_s:
                network.enter_context(shaped(f"br-{real.machines.name}", mbit_s))
            if round_trip_ms:
                proxies = distant_hosts(Link(round_trip_ms), real.machines.addresses.values(), Path(directory))
                bench = replace(bench, ssh_config=str(network.enter_context(proxies)))
            results = run_in_turns((OURS, SCRIPT), partial(run_round, bench), rounds)
    print(f"{describe_machine(load_before)}\n")
    print("until every API server is ready")
    print_comparison("disaster-vs-script", [(result.variant, result.ready_s) for result in results])
    print("\nuntil a new Deployment's pod has a node")
    print_comparison("first-pod-vs-script", [(result.variant, result.placed_s) for result in results])
    print("\nuntil that pod runs on the worker")
    print_comparison("running-pod-vs-script", [(result.variant, result.running_s) for result in results])
    if served := [(result.variant, result.served_s) for result in results if result.served_s]:
        print("\nuntil it has served a request from every worker")
        print_comparison("served-request-vs-script", served)
    print_parts([result for result in results if result.variant == OURS])


def print_parts(rounds: list[Round]) -> None:
    print("\n| part | median |\n| --- | --: |")
    for part, *seconds in zip(_PARTS, *(result.parts_s for result in rounds), strict=True):
        print(f"| {part} | {statistics.median(seconds):.1f} |")


def print_comparison(label: str, results: list[tuple[str, float]]) -> None:
    times = {name: [took_s for variant, took_s in results if variant == name] for name in (OURS, SCRIPT)}
    for name, seconds in times.items():
        print(f"{name}: median {statistics.median(seconds):.1f} s ({min(seconds):.1f} to {max(seconds):.1f})")
    ratio = statistics.median(times[OURS]) / statistics.median(times[SCRIPT])
    print(f"ratio {label}: {ratio:.2f}")


def main() -> int:
    case = os.environ.get("CASE", "")
    if case not in ("", "damaged", "dead"):
        print(f"error: unknown CASE {case} (expected damaged or dead)", file=sys.stderr)
        return 2
    has_addons = os.environ.get("ADDONS") == "yes"
    if has_addons or os.environ.get("MASTERS", "") not in ("", "3"):
        if case == "dead":
            print("error: CASE=dead needs three masters", file=sys.stderr)
            return 2
        case = "damaged"
    try:
        real = RealCluster.from_environment()
        if not has_addons:
            real = with_masters(replace(real, layout=kubeadm.LAYOUT))
        keeps_cluster = real.is_up() and case == "damaged"
        real.up()
        if case != "dead":
            compare_with_script(real)
        if case != "damaged":
            with tempfile.TemporaryDirectory() as home:
                print(*measure_dead_masters(real, Laptop(Path(home), None)), sep="\n")
    except LabError as error:
        print(f"error: {error}\nnext: make real-down, then make bench-disaster", file=sys.stderr)
        return 1
    if not keeps_cluster:
        real.down()
    return 0


if __name__ == "__main__":
    sys.exit(main())
