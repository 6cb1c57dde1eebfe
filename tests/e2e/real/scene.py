"""A cluster with objects that are known, and what becomes of them: made, changed, and compared with a backup."""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

import yaml

from tests.e2e.lab.commands import LabError, each
from tests.e2e.lab.laptop import Ended, Laptop
from tests.e2e.real.cluster import Real
from tests.e2e.real.contents import Contents, changes, contents
from tests.e2e.real.hosts import say
from tests.e2e.real.onlookers import outlived

NAMESPACE = "round"
PREFIX = f"/registry/configmaps/{NAMESPACE}/"
ALIVE = "/var/lib/orchestrator/alive"
_IN_USE = "test -e /var/lib/orchestrator/claim -o -e /var/lib/orchestrator/hold"
EVERYWHERE = "everywhere"
SETTLES_S = 300.0
"""Pods end and start within seconds of the controllers' first look, but not on a busy machine."""
_PAUSE = "registry.k8s.io/pause:3.10"


def configmap(number: int, text: str) -> dict[str, Any]:
    metadata = {"name": f"known-{number}", "namespace": NAMESPACE}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"text": text}}


def everywhere() -> dict[str, Any]:
    """A pod on every host, as network plugins and kube-proxy have."""
    made = deployment(EVERYWHERE, 1)
    made["spec"]["template"]["spec"]["tolerations"] = [{"operator": "Exists"}]
    del made["spec"]["replicas"]
    return made | {"kind": "DaemonSet"}


def deployment(name: str, replicas: int) -> dict[str, Any]:
    labels = {"app": name}
    container = {"name": "pause", "image": _PAUSE, "imagePullPolicy": "Never"}
    pod = {"containers": [container], "terminationGracePeriodSeconds": 1, "automountServiceAccountToken": False}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    }


@dataclass(slots=True)
class Scene:
    """``known`` are the ConfigMaps' texts when the backup was taken, ``keys`` their keys and values in etcd;
    ``later`` are the texts after the changes. ``objects`` are all of the cluster's when the backup was taken."""

    real: Real
    backup: Path = Path()
    known: dict[str, str] = field(default_factory=dict)
    later: dict[str, str] = field(default_factory=dict)
    keys: dict[str, str] = field(default_factory=dict)
    objects: Contents = field(default_factory=dict)

    def prepare(self, laptop: Laptop, folder: Path) -> None:
        """A cluster that has moved on since its backup. What an earlier test left of that is used; a cluster that it
        left broken is made anew."""
        if not self.real.is_up() or any(self._is_in_use(host.name) for host in self.real.hosts.control):
            say("the cluster is not up, or was left broken: making a new one")
            self.real.down()
            self.real.up()
            self.known.clear()
        if not self.known:
            self.begin()
            self.back_up(laptop, folder)
        if self.texts() != self.later:
            self.move_on()

    def _is_in_use(self, host: str) -> bool:
        """Whether a run has not given the host back."""
        return self.real.machines.succeeds(host, ["sh", "-c", _IN_USE])

    def begin(self) -> None:
        """Forty ConfigMaps, a Deployment of two pods that run, and a pod on every host."""
        self.real.kubectl("delete", "namespace", NAMESPACE, "--ignore-not-found", "--wait=true")
        self.apply([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}])
        self.apply([configmap(number, "as in the backup") for number in range(40)])
        self.apply([deployment("kept", 2), everywhere()])
        self.wait_pods("kept", 2)
        self.wait_pods(EVERYWHERE, len(self.real.hosts.nodes))
        # A node's kubelet makes its lease some seconds after it has joined.
        leases = {f"kube-node-lease/{host.name}" for host in self.real.hosts.nodes}
        self.real.wait(lambda: leases <= set(self.real.objects("leases")), "node leases")

    def back_up(self, laptop: Laptop, folder: Path) -> None:
        """A backup by the product, and what the cluster shows at that time."""
        self.known, self.keys, self.objects = self.texts(), self.real.keys(PREFIX), contents(self.real)
        ended = laptop.run("backup", "-i", self.real.inventory, "--to", folder, "--json")
        assert ended.code == 0, ended
        (self.backup,) = folder.glob("*.db")

    def move_on(self) -> None:
        """Deletes ten ConfigMaps, changes ten, makes three; ends the Deployment and makes another."""
        names = [f"known-{number}" for number in range(10)]
        self.real.kubectl("delete", "configmap", "--namespace", NAMESPACE, *names)
        self.apply([configmap(number, "changed after the backup") for number in range(10, 20)])
        self.apply([configmap(number, "made after the backup") for number in range(100, 103)])
        self.real.kubectl("delete", "deployment", "--namespace", NAMESPACE, "kept")
        self.apply([deployment("later", 2)])
        self.wait_pods("later", 2)
        self.later = self.texts()

    def fall_silent(self) -> None:
        """Makes the holder's last heartbeat two minutes old on every host that runs, instead of waiting that long."""
        touch = f"touch -d @$(($(date +%s) - 120)) {ALIVE}"
        ask = ["sh", "-c", f"[ ! -e {ALIVE} ] || {touch}"]  # a host that is off has no say
        each(self.real.hosts.control, lambda host: self.real.machines.succeeds(host.name, ask))

    def dies_at(self, phase: str, laptop: Laptop, *arguments: str | Path) -> None:
        """Starts a command and kills it in a phase, as if the laptop's battery died."""
        with laptop.start(*arguments) as process:
            process.until(f" {phase}: ")
            process.kill()
        self.fall_silent()

    def goes_on_elsewhere(self, phase: str, homes: Path, *arguments: str | Path) -> Ended:
        """Runs a command on a laptop that dies in a phase. Another one, which has only the inventory, resumes."""
        self.dies_at(phase, Laptop(homes / f"dies-in-{phase}", None), *arguments)
        other = Laptop(homes / f"goes-on-from-{phase}", None)
        ended = other.run("resume", "-i", self.real.inventory, "--confirm", self.real.machines.name)
        assert ended.code == 0, ended
        return ended

    @property
    def confirmed(self) -> tuple[str | Path, ...]:
        return ("-i", self.real.inventory, "--confirm", self.real.machines.name)

    @property
    def restore(self) -> tuple[str | Path, ...]:
        return self.restore_by(self.real.inventory)

    def restore_by(self, inventory: Path) -> tuple[str | Path, ...]:
        arguments = ("--snapshot", self.backup, "--override", "quorum-healthy")
        return ("restore", "-i", inventory, *arguments, "--confirm", self.real.machines.name)

    def without_bump(self, restart: str) -> Path:
        """The inventory of an operator who raises no revisions and restarts workers in that way."""
        return self.with_policies(f"restart-{restart}", {"bump_revision": "off", "workers": {"restart": restart}})

    def with_policies(self, name: str, policies: dict[str, object]) -> Path:
        """A copy of the inventory with these policies."""
        document = yaml.safe_load(self.real.inventory.read_text())
        document["policies"] |= policies
        path = self.real.inventory.with_name(f"{name}.yml")
        path.write_text(yaml.safe_dump(document))
        return path

    def ends_with_new_containers(self, since_s: float) -> None:
        """The pods that are on every host are the same as before, with containers that started since."""
        for name, pod in self._pods(EVERYWHERE).items():
            assert pod["metadata"]["uid"] in self.objects[f"Pod/{NAMESPACE}/{name}"]
        self.real.wait(lambda: self._older(since_s) == [], "new containers on every host")

    def _older(self, since_s: float) -> list[str]:
        """The hosts whose pod has no container that has started since and runs."""
        newer = set()
        for pod in self._pods(EVERYWHERE).values():
            (container,) = pod["status"]["containerStatuses"]
            started = container["state"].get("running", {}).get("startedAt", "1970-01-01T00:00:00Z")
            if datetime.fromisoformat(started).timestamp() >= int(since_s):
                newer.add(pod["spec"]["nodeName"])
        return sorted({host.name for host in self.real.hosts.nodes} - newer)

    def ends_restored(self, *changed: str) -> None:
        """Every API server and every member has what the backup has; the pods are those of the backup. ``changed`` are
        ConfigMaps that the cluster itself has written since."""
        names = {b64encode(f"{PREFIX}{name}".encode()).decode() for name in changed}
        for host in self.real.hosts.servers:
            assert self._shown(host.name) == self.known, f"as {host.name} shows them"
        for master in self.real.hosts.masters:
            differs = {key for key, _ in self._held(master.name).items() ^ self.keys.items()}
            assert differs == names, f"as etcd on {master.name} holds them"
        self.wait_pods("kept", 2)
        self.real.wait(lambda: not self._pods("later"), "end of the pods made after the backup")
        self.real.wait_healthy()
        assert outlived(self.real) == []

    def differs(self, host: str) -> list[str]:
        """What this host's API server shows otherwise than when the backup was taken, once pods have settled."""
        found = ["never compared"]

        def agrees() -> bool:
            found[:] = changes(self.objects, contents(self.real, host))
            return not found

        try:
            self.real.wait(agrees, f"objects of the backup on {host}", SETTLES_S)
        except LabError:
            return found
        return []

    def ends_as_before(self) -> None:
        """Every API server shows what was there before the restore began."""
        for host in self.real.hosts.servers:
            assert self._shown(host.name) == self.later, f"as {host.name} shows them"
        self.wait_pods("later", 2)
        self.real.wait_healthy()

    def _held(self, host: str) -> dict[str, str]:
        """The ConfigMaps' keys and values as one member holds them."""
        held: dict[str, str] = {}
        self.real.wait(lambda: bool(held.update(self.real.keys(PREFIX, host)) or held), f"keys of {host}")
        return held

    def _shown(self, host: str) -> dict[str, str]:
        """The ConfigMaps as one API server shows them, once it is ready. On a busy machine a question may time out."""
        shown: dict[str, str] = {}
        self.real.wait(lambda: self.real.ready(host), f"ready API server on {host}")
        self.real.wait(lambda: bool(shown.update(self.texts(host)) or shown), f"ConfigMaps from {host}")
        return shown

    def texts(self, host: str = "") -> dict[str, str]:
        """The ConfigMaps of the namespace as one API server shows them."""
        listed = json.loads(
            self.real.kubectl("get", "configmaps", "--namespace", NAMESPACE, "--output=json", host=host)
        )
        return {it["metadata"]["name"]: it["data"].get("text", "") for it in listed["items"]}

    def apply(self, documents: Iterable[dict[str, Any]]) -> None:
        self.real.kubectl("apply", "--filename=-", stdin=yaml.safe_dump_all(documents).encode())

    def wait_pods(self, app: str, count: int) -> None:
        self.real.wait(lambda: len(self._running(app)) == count, f"{count} running pods of {app}")

    def _running(self, app: str) -> list[str]:
        return [name for name, pod in self._pods(app).items() if pod["status"]["phase"] == "Running"]

    def _pods(self, app: str) -> dict[str, dict[str, Any]]:
        listed = self.real.kubectl("get", "pods", "--namespace", NAMESPACE, f"--selector=app={app}", "--output=json")
        return {it["metadata"]["name"]: it for it in json.loads(listed)["items"]}
