"""A real cluster with known objects: create them, back them up, change them, and compare them with the backup."""

import json
from base64 import b64encode
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

import yaml

from harness.commands import LabError, each
from harness.laptop import FinishedCommand, Laptop, Process
from harness.real.applications.logs import now_s
from harness.real.cluster import RealCluster
from harness.real.contents import Contents, changes, contents
from harness.real.hosts import log_progress
from harness.real.observers import outlived

NAMESPACE = "round"
PREFIX = f"/registry/configmaps/{NAMESPACE}/"
ALIVE = "/var/lib/orchestrator/alive"
_IN_USE = "test -e /var/lib/orchestrator/claim -o -e /var/lib/orchestrator/hold"
EVERYWHERE = "everywhere"
SETTLES_S = 300.0
"""Pods normally stop and start within seconds of the controllers' first sync, but take longer on a busy machine."""
_PAUSE = "registry.k8s.io/pause:3.10"


def configmap(number: int, text: str) -> dict[str, Any]:
    metadata = {"name": f"known-{number}", "namespace": NAMESPACE}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"text": text}}


def everywhere() -> dict[str, Any]:
    """Return a DaemonSet with a pod on every host, like a network plugin or kube-proxy."""
    manifest = deployment(EVERYWHERE, 1)
    manifest["spec"]["template"]["spec"]["tolerations"] = [{"operator": "Exists"}]
    del manifest["spec"]["replicas"]
    return manifest | {"kind": "DaemonSet"}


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
    """A cluster, its backup, and the state that tests compare it with.

    Attributes:
        known: The ConfigMaps' texts at backup time.
        later: The ConfigMaps' texts after the changes that follow the backup.
        keys: The ConfigMaps' etcd keys and values at backup time.
        objects: All objects of the cluster at backup time.
    """

    real: RealCluster
    backup: Path = Path()
    known: dict[str, str] = field(default_factory=dict)
    later: dict[str, str] = field(default_factory=dict)
    keys: dict[str, str] = field(default_factory=dict)
    objects: Contents = field(default_factory=dict)

    def prepare(self, laptop: Laptop, folder: Path) -> None:
        """Ensure that the cluster has a backup and has changed since.

        Reuse the state that the previous test left, but rebuild the cluster if that test left it broken.
        """
        if not self.real.is_up() or any(self._is_in_use(host.name) for host in self.real.hosts.control):
            log_progress("the cluster is not up, or was left broken: making a new one")
            self.real.down()
            self.real.up()
            self.known.clear()
        if not self.known:
            self.begin()
            self.back_up(laptop, folder)
        if self.texts() != self.later:
            self.change_after_backup()

    def _is_in_use(self, host: str) -> bool:
        """Return whether a run still claims or holds the host."""
        return self.real.machines.succeeds(host, ["sh", "-c", _IN_USE])

    def begin(self) -> None:
        """Create forty ConfigMaps, a Deployment with two running pods, and a pod on every host."""
        self.real.kubectl("delete", "namespace", NAMESPACE, "--ignore-not-found", "--wait=true")
        self.apply([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}])
        self.apply([configmap(number, "as in the backup") for number in range(40)])
        self.apply([deployment("kept", 2), everywhere()])
        self.wait_pods("kept", 2)
        self.wait_pods(EVERYWHERE, len(self.real.hosts.nodes))
        # kubelet creates its node's lease a few seconds after the node has joined.
        leases = {f"kube-node-lease/{host.name}" for host in self.real.hosts.nodes}
        self.real.wait(lambda: leases <= set(self.real.objects("leases")), "node leases")

    def record_state(self) -> None:
        """Record the state that a backup taken now must bring back."""
        self.known = self.texts()
        self.keys = self.real.keys(PREFIX)
        self.objects = contents(self.real)

    def back_up(self, laptop: Laptop, folder: Path) -> None:
        """Take a backup with the product, and record the cluster's state at that time."""
        self.record_state()
        ended = laptop.run("backup", "-i", self.real.inventory, "--to", folder, "--json")
        assert ended.code == 0, ended
        (self.backup,) = folder.glob("*.db")

    def change_after_backup(self) -> None:
        """Delete ten ConfigMaps, change ten and create three. Replace the Deployment with another one."""
        names = [f"known-{number}" for number in range(10)]
        self.real.kubectl("delete", "configmap", "--namespace", NAMESPACE, *names)
        self.apply([configmap(number, "changed after the backup") for number in range(10, 20)])
        self.apply([configmap(number, "made after the backup") for number in range(100, 103)])
        self.real.kubectl("delete", "deployment", "--namespace", NAMESPACE, "kept")
        self.apply([deployment("later", 2)])
        self.wait_pods("later", 2)
        self.later = self.texts()

    def expire_heartbeat(self) -> None:
        """Backdate the holder's heartbeat by two minutes on every running host, so that tests need not wait."""
        touch = f"touch -d @$(($(date +%s) - 120)) {ALIVE}"
        command = ["sh", "-c", f"[ ! -e {ALIVE} ] || {touch}"]  # may fail: a powered-off host does not matter
        each(self.real.hosts.control, lambda host: self.real.machines.succeeds(host.name, command))

    def abandon_in(self, phase: str, laptop: Laptop, *arguments: str | Path) -> None:
        """Kill a command in the given phase, and leave its run ready for another laptop."""
        laptop.crash_at(f" {phase}: ", *arguments)
        self.expire_heartbeat()

    def wait_for_api(self, process: Process) -> float:
        """Wait until the command has brought an API server back, and return the last time at which none was ready."""
        process.until(" start: ")
        away_s = now_s()

        def is_back() -> bool:
            nonlocal away_s
            asked_s = now_s()
            if any(self.real.ready(host.name, within_s=1) for host in self.real.hosts.servers):
                return True
            assert process.popen.poll() is None, process.end()
            away_s = asked_s
            return False

        self.real.wait(is_back, "return of an API server")
        return away_s

    def crash_when_api_is_back(self, process: Process) -> None:
        """Kill the command once the workers' API server is ready. No worker has had the time to end a pod by then."""
        self.real.wait(lambda: self.real.ready(self.real.hosts.servers[0].name), "first master's API server")
        assert process.popen.poll() is None, process.end()
        process.kill()
        self.expire_heartbeat()

    def parked_pods(self, laptop: Laptop, inventory: Path) -> dict[str, dict[str, str]]:
        """Return the parked pods that `status` names, by `NAMESPACE/NAME`."""
        shown = laptop.run("status", "-i", inventory, "--json")
        return {pod["name"]: pod for pod in json.loads(shown.out).get("parked_pods", ())}

    def crash_and_resume(self, phase: str, homes: Path, *arguments: str | Path) -> FinishedCommand:
        """Kill a command in the given phase, then resume from another laptop that has only the inventory."""
        self.abandon_in(phase, Laptop(homes / f"dies-in-{phase}", None), *arguments)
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
        """Return an inventory with the revision bump turned off and the given worker restart policy."""
        return self.with_policies(f"restart-{restart}", {"bump_revision": "off", "workers": {"restart": restart}})

    def with_policies(self, name: str, policies: dict[str, object]) -> Path:
        """Return a copy of the inventory with these policies."""
        document = yaml.safe_load(self.real.inventory.read_text())
        document["policies"] |= policies
        path = self.real.inventory.with_name(f"{name}.yml")
        path.write_text(yaml.safe_dump(document))
        return path

    def assert_new_containers(self, since_s: float) -> None:
        """Assert that the DaemonSet still has the same pods, and that their containers started after ``since_s``."""
        for name, pod in self._pods(EVERYWHERE).items():
            assert pod["metadata"]["uid"] in self.objects[f"Pod/{NAMESPACE}/{name}"]
        self.real.wait(lambda: self._hosts_without_new_container(since_s) == [], "new containers on every host")

    def _hosts_without_new_container(self, since_s: float) -> list[str]:
        """Return the hosts whose DaemonSet pod has no running container that started after ``since_s``."""
        newer = set()
        for pod in self._pods(EVERYWHERE).values():
            (container,) = pod["status"]["containerStatuses"]
            started = container["state"].get("running", {}).get("startedAt", "1970-01-01T00:00:00Z")
            if datetime.fromisoformat(started).timestamp() >= int(since_s):
                newer.add(pod["spec"]["nodeName"])
        return sorted({host.name for host in self.real.hosts.nodes} - newer)

    def assert_restored(self, *changed: str, killed_starts: Mapping[str, int] | None = None) -> None:
        """Assert that every API server and member has the backup's data, and that the backup's pods are running.

        ``changed`` names the ConfigMaps that the cluster itself has rewritten since the restore. ``outlived`` explains
        ``killed_starts``.
        """
        names = {b64encode(f"{PREFIX}{name}".encode()).decode() for name in changed}
        for host in self.real.hosts.servers:
            assert self._served_texts(host.name) == self.known, f"as {host.name} shows them"
        for master in self.real.hosts.masters:
            differs = {key for key, _ in self._stored_keys(master.name).items() ^ self.keys.items()}
            assert differs == names, f"as etcd on {master.name} holds them"
        self.wait_pods("kept", 2)
        self.real.wait(lambda: not self._pods("later"), "end of the pods made after the backup")
        self.real.wait_healthy()
        survivors = outlived(self.real, killed_starts)
        assert not survivors, f"from before the restore: {survivors}"

    def differences_from_backup(self, host: str) -> list[str]:
        """Wait for the host's API server to show the backup's objects, and return the differences left on timeout."""
        mismatches = ["never compared"]

        def agrees() -> bool:
            mismatches[:] = changes(self.objects, contents(self.real, host))
            return not mismatches

        try:
            self.real.wait(agrees, f"objects of the backup on {host}", SETTLES_S)
        except LabError:
            return mismatches
        return []

    def released_leases(self, run: str) -> set[str]:
        """Return the Leases whose release an API server has accepted from that run."""
        script = f"sed -n 's/: its Lease is released//p' /var/lib/orchestrator/{run}/steps/api.leases/*/log"
        return {
            name for host in self.real.hosts.servers for name in self.real.machines.shell(host.name, script).split()
        }

    def assert_as_before(self) -> None:
        """Assert that every API server shows the state from before the restore."""
        for host in self.real.hosts.servers:
            assert self._served_texts(host.name) == self.later, f"as {host.name} shows them"
        self.wait_pods("later", 2)
        self.real.wait_healthy()

    def _stored_keys(self, host: str) -> dict[str, str]:
        """Return the ConfigMaps' keys and values as one member stores them."""
        held: dict[str, str] = {}
        self.real.wait(lambda: bool(held.update(self.real.keys(PREFIX, host)) or held), f"keys of {host}")
        return held

    def _served_texts(self, host: str) -> dict[str, str]:
        """Return the ConfigMaps from one API server once it is ready. Retry, as a busy machine may time out."""
        shown: dict[str, str] = {}
        self.real.wait(lambda: self.real.ready(host), f"ready API server on {host}")
        self.real.wait(lambda: bool(shown.update(self.texts(host)) or shown), f"ConfigMaps from {host}")
        return shown

    def texts(self, host: str = "") -> dict[str, str]:
        """Return the text of each ConfigMap in the namespace, as one API server shows it."""
        listed = json.loads(
            self.real.kubectl("get", "configmaps", "--namespace", NAMESPACE, "--output=json", host=host)
        )
        return {item["metadata"]["name"]: item["data"].get("text", "") for item in listed["items"]}

    def apply(self, documents: Iterable[dict[str, Any]]) -> None:
        self.real.kubectl("apply", "--filename=-", stdin=yaml.safe_dump_all(documents).encode())

    def wait_pods(self, app: str, count: int) -> None:
        self.real.wait(lambda: len(self._running(app)) == count, f"{count} running pods of {app}")

    def _running(self, app: str) -> list[str]:
        return [name for name, pod in self._pods(app).items() if pod["status"]["phase"] == "Running"]

    def _pods(self, app: str) -> dict[str, dict[str, Any]]:
        listed = self.real.kubectl("get", "pods", "--namespace", NAMESPACE, f"--selector=app={app}", "--output=json")
        return {item["metadata"]["name"]: item for item in json.loads(listed)["items"]}
