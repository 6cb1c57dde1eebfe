"""`make bench-services`: the seconds in which clients' requests fail, if DNS and an application were rolled out.

`web` and CoreDNS are rolled out after the backup, and one newer CoreDNS pod runs on the master. `shop` and the database
`orders` are unchanged. The floor deletes the same pods at once, without a restore.

In the variant `moved`, the pods of `shop`, `web` and CoreDNS are only rescheduled. In `replaced`, every worker becomes
another Node, so it runs only with `unchanged`, and without the database. Both also measure the rollback.

    ROUNDS     rounds per variant (3)
    VARIANTS   a list of orchestrator, manual, floor, unchanged, rollback, moved and replaced (the first three)
"""

import os
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from harness.commands import LabError, each
from harness.laptop import Laptop
from harness.real.addons.clients import Clients
from harness.real.addons.databases import CloudNativePG
from harness.real.addons.faults import replace_worker
from harness.real.addons.install import LAYOUT, MASTER, WORKERS
from harness.real.addons.web import Web, roll_out_dns
from harness.real.applications.logs import now_s
from harness.real.cluster import RealCluster
from harness.real.scene import Scene
from tools.bench.machine import describe_machine, load_average
from tools.bench.real_variants import Bench, scripted_steps
from tools.bench.turns import run_in_turns

_QUIET_S = 15
_RELISTED_S = 90
"""After a restore, a kube-proxy may relist this late, so its rules are not final before."""
_DNS = ("--namespace=kube-system", "--selector=k8s-app=kube-dns")


@dataclass(frozen=True, slots=True)
class Round:
    """``failures`` has the seconds since the round's start in which a request to each target failed."""

    variant: str
    failures: dict[str, list[int]]


class ServicesBench:
    def __init__(self, real: RealCluster, folder: Path, *, has_database: bool) -> None:
        self._real = real
        self._laptop = Laptop(folder, None)
        self._scene = Scene(real)
        self._clients = Clients(real)
        self._web = Web(real, "web")
        self._webs = (Web(real, "shop"), self._web)
        self.targets: list[Web | CloudNativePG] = [*self._webs]
        database = CloudNativePG(real, "orders", 2)
        if has_database:
            self.targets.append(database)
        self.delete_database = database.delete
        self.variants: dict[str, Callable[[], object]] = {
            "orchestrator": self._restore,
            "manual": lambda: scripted_steps(Bench(self._scene)),
            "floor": lambda: self._delete_pods(self._web),
            "unchanged": self._restore,
            "rollback": self._roll_back,
            "moved": self._restore,
            "replaced": self._restore,
        }

    def run_round(self, variant: str) -> list[Round]:
        self._prepare(variant)
        rounds = [self._measure(variant, self.variants[variant])]
        if variant in ("moved", "replaced"):
            rounds.append(self._measure(f"{variant}, rollback", self._roll_back))
        return rounds

    def _measure(self, variant: str, action: Callable[[], object]) -> Round:
        self._clients.start(*self.targets)
        started_s = now_s()
        action()
        if variant != "floor":
            time.sleep(max(0, started_s + _RELISTED_S - now_s()))
        self._real.wait(self._is_quiet, "end of the failed requests")
        self._clients.stop()
        seconds: dict[str, set[int]] = {target.name: set() for target in self.targets}
        for request in self._clients.requests(started_s):
            if request.error:
                seconds[request.target].add(int(request.started_s - started_s))
        return Round(variant, {name: sorted(failed) for name, failed in seconds.items()})

    def _prepare(self, variant: str) -> None:
        # kubelet would delay the restart of a container that an earlier round has restarted.
        self._real.kubectl("delete", "pods", "--namespace=kube-system", "--selector=k8s-app=kube-proxy")
        self._real.kubectl("rollout", "status", "--namespace=kube-system", "daemonset/kube-proxy")
        if MASTER in self._dns_nodes() and variant in ("orchestrator", "manual", "rollback"):
            self._roll_out_dns(without=(MASTER,))
        self._laptop.json("backup", "-i", self._real.inventory, "--to", self._laptop.home / "backups")
        self._scene.backup = max(self._laptop.home.glob("backups/*.db"))
        if variant == "moved":
            self._delete_pods(*self._webs)
        elif variant == "replaced":
            for worker in WORKERS:
                replace_worker(self._real, worker, f"{worker}-{int(now_s())}")
        if variant in ("moved", "replaced"):
            self._real.kubectl("wait", "pods", "--all", "--all-namespaces", "--for=condition=Ready", "--timeout=300s")
        elif variant != "unchanged":
            self._web.roll_out(int(now_s()))
            self._roll_out_dns(without=WORKERS[1:])
            self._real.wait(self._has_dns_on_master, "CoreDNS pod on the master")
        if variant == "rollback":
            self._restore()

    def _roll_out_dns(self, without: tuple[str, ...]) -> None:
        """Use taints, because CloudNativePG would move its primary away from a cordoned Node."""
        self._real.kubectl("taint", "nodes", *without, "--overwrite", "bench:NoSchedule")
        roll_out_dns(self._real)
        self._real.kubectl("taint", "nodes", *without, "bench-")

    def _has_dns_on_master(self) -> bool:
        if MASTER not in self._dns_nodes():
            self._roll_out_dns(without=WORKERS[1:])
        return MASTER in self._dns_nodes()

    def _dns_nodes(self) -> list[str]:
        return self._real.kubectl("get", "pods", *_DNS, "--output=jsonpath={.items[*].spec.nodeName}").split()

    def _restore(self) -> None:
        inventory = self._scene.with_policies("bench", {"workers": {"restart": "if-needed"}})
        self._laptop.json(*self._scene.restore_by(inventory), "-v")

    def _roll_back(self) -> None:
        self._laptop.json("rollback", *self._scene.confirmed, "-v")

    def _delete_pods(self, *webs: Web) -> None:
        selections = [_DNS, *(("--namespace=apps", f"--selector=app={web.name}") for web in webs)]
        each(selections, lambda selection: self._real.kubectl("delete", "pods", *selection))

    def _is_quiet(self) -> bool:
        time.sleep(5)
        return not any(self._clients.failed_seconds(now_s() - _QUIET_S).values())


def print_rounds(rounds: list[Round]) -> None:
    targets = list(rounds[0].failures)
    print(f"{'seconds with a failure':24}" + "".join(f"{target:>16}" for target in targets))
    for variant in dict.fromkeys(one.variant for one in rounds):
        own = [one for one in rounds if one.variant == variant]
        cells = [", ".join(str(len(one.failures[target])) for one in own) for target in targets]
        print(f"{variant:24}" + "".join(f"{cell:>16}" for cell in cells))


def main() -> int:
    real = RealCluster.from_environment()
    real = replace(real, layout=LAYOUT, machines=replace(real.machines, hosts=LAYOUT.hosts))
    variants = (os.environ.get("VARIANTS") or "orchestrator,manual,floor").split(",")
    replaces = "replaced" in variants
    folder = real.folder / "runs" / f"{time.strftime('%Y%m%d-%H%M%S')}-bench-services"
    bench = ServicesBench(real, folder, has_database=not replaces)
    count = os.environ.get("ROUNDS") or "3"
    is_known = set(variants) <= ({"replaced", "unchanged"} if replaces else bench.variants.keys())
    if not (is_known and count.isdecimal() and int(count)):
        print(__doc__, file=sys.stderr)
        return 2
    load_before = load_average()
    try:
        real.up()
        if replaces:
            bench.delete_database()
        each(bench.targets, lambda target: target.create())
        rounds = [one for turn in run_in_turns(variants, bench.run_round, int(count)) for one in turn]
        if replaces:  # No test knows those Nodes.
            real.down()
    except LabError as error:
        print(f"error: {error}\nnext: make real-down, then make bench-services", file=sys.stderr)
        return 1
    print(describe_machine(load_before))
    print_rounds(rounds)
    return 0


if __name__ == "__main__":
    sys.exit(main())
