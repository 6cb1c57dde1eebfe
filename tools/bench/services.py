"""`make bench-services`: the seconds in which clients' requests fail, if DNS and an application were rolled out.

`web` and CoreDNS are rolled out after the backup, and one newer CoreDNS pod runs on the master. `shop` and the database
`orders` are unchanged. The floor deletes the same pods at once, without a restore.

    ROUNDS     rounds per variant (3)
    VARIANTS   some of orchestrator, manual, floor, unchanged and rollback, with commas (the first three)
"""

from __future__ import annotations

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
    def __init__(self, real: RealCluster, folder: Path) -> None:
        self._real = real
        self._laptop = Laptop(folder, None)
        self._scene = Scene(real)
        self._clients = Clients(real)
        self._web = Web(real, "web")
        self.targets = (Web(real, "shop"), self._web, CloudNativePG(real, "orders", 2))
        self.variants: dict[str, Callable[[], object]] = {
            "orchestrator": self._restore,
            "manual": lambda: scripted_steps(Bench(self._scene)),
            "floor": self._delete_pods,
            "unchanged": self._restore,
            "rollback": lambda: self._laptop.json("rollback", *self._scene.confirmed),
        }

    def run_round(self, variant: str) -> Round:
        self._prepare(variant)
        self._clients.start(*self.targets)
        started_s = now_s()
        self.variants[variant]()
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
        if MASTER in self._dns_nodes() and variant != "floor":
            self._roll_out_dns(without=(MASTER,))
        self._laptop.json("backup", "-i", self._real.inventory, "--to", self._laptop.home / "backups")
        self._scene.backup = max(self._laptop.home.glob("backups/*.db"))
        if variant != "unchanged":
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
        self._laptop.json(*self._scene.restore_by(inventory), "--protect", "-v")

    def _delete_pods(self) -> None:
        selections = (_DNS, ("--namespace=apps", "--selector=app=web"))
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
    bench = ServicesBench(real, real.folder / "runs" / f"{time.strftime('%Y%m%d-%H%M%S')}-bench-services")
    variants = (os.environ.get("VARIANTS") or "orchestrator,manual,floor").split(",")
    count = os.environ.get("ROUNDS") or "3"
    if not (set(variants) <= bench.variants.keys() and count.isdecimal() and int(count)):
        print(__doc__, file=sys.stderr)
        return 2
    load_before = load_average()
    try:
        real.up()
        each(bench.targets, lambda target: target.create())
        rounds = run_in_turns(variants, bench.run_round, int(count))
    except LabError as error:
        print(f"error: {error}\nnext: make real-down, then make bench-services", file=sys.stderr)
        return 1
    print(describe_machine(load_before))
    print_rounds(rounds)
    return 0


if __name__ == "__main__":
    sys.exit(main())
