"""Move the applications and change the Nodes, and compare the cluster with what is on the disks."""

import json
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import pairwise

from harness.commands import LabError, each
from harness.real.addons import faults
from harness.real.applications.logs import now_s
from harness.real.cluster import RealCluster
from harness.real.disks.applications import DISK_OF, DISKS, NAMESPACE, SPARES, Manifest, manifests
from harness.real.disks.cloud import Attachment, Cloud, Write
from harness.real.disks.install import DRIVERS, UNATTACHED, WORKERS
from harness.real.hosts import log_progress
from harness.real.witnesses import authorizer_wait_s

SETTLES_WITHIN_S = 90.0
"""Well below the six minutes after which Kubernetes detaches a disk by force."""
_RECENT_S = 2.0
_POD_COLLECTION_S = 60.0
"""Kubernetes looks for pods without a Node every 20 s, and deletes them 40 s later."""


@dataclass(slots=True)
class DiskLab:
    """The applications on one cluster.

    Attributes:
        workers: The workers that have not left the cluster.
        move_downtimes_s: How long each application was down when Kubernetes last moved it.
    """

    real: RealCluster
    workers: set[str] = field(default_factory=lambda: set(WORKERS))
    move_downtimes_s: dict[str, float] = field(default_factory=dict)

    @property
    def cloud(self) -> Cloud:
        return Cloud(self.real.machines.cloud)

    def kubectl(self, *arguments: str, stdin: bytes = b"") -> str:
        return self.real.kubectl("--namespace", NAMESPACE, *arguments, stdin=stdin)

    def reset(self) -> None:
        """Start with all workers, no pods and empty disks. Replace a cluster that cannot get there."""
        try:
            self._stop_applications()
        except LabError as error:
            log_progress(f"replacing the cluster: {error}")
            self.real.down()
            self.real.up()
            self._stop_applications()
        self.cloud.reset(self.real.machines.addresses)
        for disk in DISKS:
            self.cloud.create_disk(disk.handle, is_raw=disk.is_raw)

    def _stop_applications(self) -> None:
        document = {"apiVersion": "v1", "kind": "List", "items": manifests()}
        self.kubectl("apply", "--filename=-", stdin=json.dumps(document).encode())
        each(WORKERS, self.join)
        self.real.wait(self._is_idle, "release of all disks", 40)

    def _is_idle(self) -> bool:
        if self.cloud.has_mounts() or self.cloud.attachments():
            return False
        return not self.kubectl("get", "pods,volumeattachments", "--output=name")

    # -- applications

    def place(self, targets: Mapping[str, str]) -> None:
        """Move or start each application on its target worker. As in a drain, the StatefulSets' templates stay."""
        since_s = now_s()
        running = self.pods().keys()
        for worker in sorted(set(targets.values())):
            self._schedule({app for app in targets if targets[app] == worker}, worker)
        self.wait_settled(running | targets.keys())
        for app in running & targets.keys():
            self.move_downtimes_s[app] = self.downtime_without_retry_s(app, since_s)

    def _schedule(self, apps: set[str], worker: str) -> None:
        with self._cordoned(self.workers - {worker}):
            self.kubectl("delete", "pods", "--ignore-not-found", "--wait=false", *(f"{app}-0" for app in apps))
            self.kubectl("scale", "statefulsets", "--replicas=1", *apps)
            self.real.wait(lambda: apps <= self.apps_on(worker), f"pods on {worker}", SETTLES_WITHIN_S)

    @contextmanager
    def _cordoned(self, workers: Collection[str]) -> Iterator[None]:
        if workers:
            self.kubectl("cordon", *workers)
        yield
        if workers:
            self.kubectl("uncordon", *workers)

    def change_pvcs(self, apps: Collection[str]) -> None:
        """Make a change that restarts nothing, but that keeps a restore from leaving a moved pod where it is."""
        self.kubectl("annotate", "pvc", *{DISK_OF[app].pvc for app in apps}, "--overwrite", f"changed={now_s()}")

    def wait_ready(self, apps: Collection[str]) -> None:
        self.kubectl("wait", "pods", *(f"{app}-0" for app in apps), "--for=condition=Ready")

    def attach_further_disks(self, workers: Collection[str]) -> None:
        """Wait until each worker is a Ready Node, and a new pod there writes to its disk. Then remove those pods."""
        self.kubectl("wait", "nodes", *workers, "--for=condition=Ready")
        spares = {spare for spare, worker in SPARES.items() if worker in workers}
        apps = self.pods().keys() | spares
        self.kubectl("scale", "statefulsets", "--replicas=1", *spares)
        self.wait_settled(apps)
        self.scale_to_zero(spares)

    def scale_to_zero(self, apps: Collection[str]) -> None:
        remaining = self.pods().keys() - apps
        self.kubectl("scale", "statefulsets", "--replicas=0", *apps)
        self.wait_settled(remaining)

    # -- hosts

    def power_off(self, worker: str) -> None:
        faults.power_off(self.real, worker)
        self.cloud.forget_mounts(worker)

    def reboot(self, worker: str) -> None:
        """Cut the power and boot again. This does not need the API, and does not wait for any pod."""
        self.power_off(worker)
        time.sleep(_RECENT_S)  # or its last writes would pass for those of restarted pods
        faults.power_on(self.real, worker)

    def remove(self, worker: str) -> None:
        """Take a drained worker out of the cluster."""
        self.power_off(worker)
        self.kubectl("delete", "node", worker)
        self.workers.remove(worker)

    def delete_node(self, worker: str, target: str) -> None:
        """Delete a running worker's Node, and wait until Kubernetes has recreated its pods on the target.

        Their disks stay attached to the worker for six minutes, because no Node reports that they are unmounted.
        """
        apps = self.apps_on(worker)

        def has_replaced_pods() -> bool:
            writers = {write.host for app in apps for write in self._own_writes(app, now_s() - _RECENT_S)}
            return worker not in writers and apps <= self.apps_on(target)

        with self._cordoned(self.workers - {worker, target}):
            self.kubectl("delete", "node", worker)
            self.real.wait(has_replaced_pods, f"pods on {target}", _POD_COLLECTION_S + SETTLES_WITHIN_S)

    def restart_kubelet(self, worker: str) -> None:
        self.real.machines.exec(worker, ["systemctl", "restart", "kubelet"])
        self._wait_registered(worker)

    def restart_attachers(self) -> None:
        """Restart these clients of the API. A real cluster runs them in pods, which a rollback restarts."""
        self.real.machines.exec(self.real.hosts.servers[0].name, ["systemctl", "restart", "csi-attacher@*"])

    def join(self, worker: str) -> None:
        """Boot the worker, whose kubelet registers a new Node if there is none."""
        faults.power_on(self.real, worker)
        self._wait_registered(worker)
        self.kubectl("patch", "node", worker, "--patch", json.dumps({"spec": {"taints": None, "unschedulable": None}}))
        self.workers.add(worker)

    def _wait_registered(self, worker: str) -> None:
        self.real.wait(lambda: self._has_drivers(worker), f"drivers on {worker}", SETTLES_WITHIN_S)
        self.kubectl("wait", "node", worker, "--for=condition=Ready")

    def _has_drivers(self, worker: str) -> bool:
        names = self.kubectl("get", "csinode", worker, "--ignore-not-found", "--output=jsonpath={.spec.drivers..name}")
        return len(names.split()) == len(DRIVERS)

    def destroy_etcd(self) -> None:
        """Damage every member, and kill the API servers, whose caches still have the live objects."""
        servers = [pod for name, pod in self.real.objects("pods").items() if "/kube-apiserver-" in name]
        each(self.real.hosts.masters, lambda master: self.real.damage_database(master.name))
        for pod in servers:
            faults.kill_pod(self.real, pod["spec"]["nodeName"], pod["metadata"]["name"])

    # -- inspect

    def pods(self) -> dict[str, Manifest]:
        """Return the pods by application."""
        listed = json.loads(self.kubectl("get", "pods", "--output=json"))["items"]
        return {pod["metadata"]["labels"]["app"]: pod for pod in listed}

    def apps_on(self, worker: str) -> set[str]:
        return {app for app, pod in self.pods().items() if pod["spec"].get("nodeName") == worker}

    def downtime_s(self, app: str, since_s: float) -> float:
        """Return the longest time without a write by the application to its own disk."""
        times = [write.at_s for write in self._own_writes(app, since_s)]
        return max(later - earlier for earlier, later in pairwise([since_s, *times, now_s()]))

    def downtime_without_retry_s(self, app: str, since_s: float) -> float:
        """Return the downtime without kubelet's retry after a race with the Node authorizer, which occurs by chance."""
        if DISK_OF[app].driver != UNATTACHED:  # the retry overlaps the attach, so its share is unknown
            return self.downtime_s(app, since_s)
        pod = self.pods()[app]
        wait_s = authorizer_wait_s(self.real, pod["spec"]["nodeName"], pod["metadata"]["uid"], since_s)
        return self.downtime_s(app, since_s) - wait_s

    def _own_writes(self, app: str, since_s: float) -> list[Write]:
        writes = [write for write in self.cloud.writes(DISK_OF[app].handle) if write.app == app]
        return [write for write in writes if write.at_s > since_s]

    def double_writers(self, since_s: float) -> set[str]:
        """Return the applications of which one pod wrote between two consecutive writes of another."""
        found = set()
        for app in DISK_OF:
            last_s: dict[str, float] = {}
            for earlier, later in pairwise(self._own_writes(app, since_s)):
                last_s[earlier.pod_uid] = earlier.at_s
                if later.pod_uid != earlier.pod_uid and later.at_s - last_s.get(later.pod_uid, 0) < _RECENT_S:
                    found.add(app)
        return found

    def forced_detaches(self) -> list[str]:
        events = [event for event in self.cloud.events() if event.kind == "detach-while-mounted"]
        return [f"{event.disk} was detached while {event.host} had it mounted" for event in events]

    def mix_ups(self) -> list[str]:
        """Describe every foreign write, and every time that the driver found the wrong disk."""
        events = [event for event in self.cloud.events() if event.kind == "wrong-disk"]
        found = {f"{event.host} took {event.disk} for another disk" for event in events}
        for disk in DISKS:
            writers = {write.app for write in self.cloud.writes(disk.handle)}
            found |= {f"{app} wrote to {disk.handle}" for app in writers if DISK_OF[app] != disk}
        return sorted(found)

    def contested_disks(self) -> set[str]:
        """Return the disks that the attacher requested while another machine had them mounted.

        The stand-in refuses that, but a real driver may detach the disk from the other machine.
        """
        return {event.disk for event in self.cloud.events() if event.kind == "refuse-while-mounted"}

    def wait_settled(self, apps: Collection[str]) -> None:
        """Wait until exactly these applications write to their disks, and the attachments match their pods."""
        deadline_s = now_s() + SETTLES_WITHIN_S
        while problems := self.problems(apps):
            if now_s() > deadline_s:
                raise LabError(f"after {SETTLES_WITHIN_S:.0f} s: {'; '.join(problems)}")
            time.sleep(1)

    def problems(self, apps: Collection[str]) -> list[str]:
        pods = self.pods()
        problems = [f"{app} has no pod" for app in apps if app not in pods]
        problems += [f"{app} still has a pod" for app in pods if app not in apps]
        return [*problems, *self._writer_problems(pods), *self._attachment_problems(pods)]

    def _writer_problems(self, pods: Mapping[str, Manifest]) -> Iterator[str]:
        for app in DISK_OF:
            writers = {write.pod_uid for write in self._own_writes(app, now_s() - _RECENT_S)}
            expected = {pods[app]["metadata"]["uid"]} if app in pods else set()
            if expected - writers:
                yield f"{app} does not write to its disk"
            if writers - expected:
                yield f"{app} writes from a pod that the API does not have"

    def _attachment_problems(self, pods: Mapping[str, Manifest]) -> Iterator[str]:
        needed = {(DISK_OF[app].handle, pod["spec"].get("nodeName")) for app, pod in pods.items()}
        actual = self.cloud.attachments()
        recorded = set(self._recorded_attachments())
        for disk, host, _ in actual:
            if (disk, host) not in needed:
                yield f"{disk} is stranded on {host}"
        unpublished = {disk.handle for disk in DISKS if not disk.driver.attaches}
        for disk, host, slot in recorded - actual:
            if disk in unpublished and (disk, host) in needed:
                continue
            yield f"{disk} is recorded in slot {slot} of {host}, but is not there"
        for disk, host, slot in actual - recorded:
            yield f"{disk} is in slot {slot} of {host} without a record"

    def _recorded_attachments(self) -> Iterator[Attachment]:
        handles = {disk.pv: disk.handle for disk in DISKS}
        for record in self.real.objects("volumeattachments").values():
            spec = record["spec"]
            slot = record["status"].get("attachmentMetadata", {}).get("slot", "none")
            yield Attachment(handles[spec["source"]["persistentVolumeName"]], spec["nodeName"], slot)
