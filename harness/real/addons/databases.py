"""Replicated PostgreSQL databases, managed by CloudNativePG or by Patroni. Several can exist at once."""

import json
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from harness.commands import LabError
from harness.real.addons.images import POSTGRES_IMAGE
from harness.real.addons.install import WORKERS
from harness.real.addons.objects import apply, get, is_ready, kubectl, service_name
from harness.real.cluster import RealCluster
from harness.real.hosts import TIMEOUT_S

_VOLUMES = "/var/lib/real/volumes"
_CLUSTERS = "clusters.postgresql.cnpg.io"


@dataclass(frozen=True)
class Database(ABC):
    """A handle without state of its own. The instances run on ``workers`` in order, and the first starts as primary."""

    real: RealCluster
    name: str
    instances: int = 3
    workers: tuple[str, ...] = WORKERS
    is_synchronous: bool = True

    @property
    @abstractmethod
    def pods(self) -> list[str]: ...

    @property
    @abstractmethod
    def url(self) -> str:
        """The Service that leads to the primary."""

    @abstractmethod
    def primary(self) -> str | None:
        """Return the pod that the Kubernetes objects name as the primary."""

    @abstractmethod
    def _pvc(self, pod: str) -> str: ...

    @abstractmethod
    def _start(self) -> None:
        """Start the instances with a database `app` and its owner `app`, and wait until they are healthy."""

    @abstractmethod
    def _request_switchover(self, pod: str) -> None: ...

    def create(self) -> None:
        """Create the database with the clients' table, unless it exists, and wait until it is healthy."""
        if get(self.real, "pods", f"--selector=database={self.name}")["items"]:
            self.wait_healthy()
            return
        for pod in self.pods:
            host = self.host_of(pod)
            path = f"{_VOLUMES}/{self.name}"
            self.real.machines.exec(host, ["install", "--directory", "--owner=26", path])
            apply(self.real, "volume.yml", name=self.name, pod=pod, pvc=self._pvc(pod), host=host, path=path)
        self._start()
        self.sql("SET ROLE app; CREATE TABLE inserts (id text PRIMARY KEY)")

    def delete(self) -> None:
        """Delete whatever exists of the database, including its data. Its workers must be powered on."""
        delete = ("delete", f"--selector=database={self.name}", "--ignore-not-found")
        kubectl(self.real, *delete, f"{_CLUSTERS},statefulsets,jobs")
        kubectl(self.real, *delete, "pods", "--grace-period=1")
        kubectl(self.real, *delete, "services,endpoints,configmaps,secrets,rolebindings,roles,serviceaccounts,pvc,pv")
        for host in self.workers:
            self.real.machines.exec(host, ["rm", "-rf", f"{_VOLUMES}/{self.name}"])

    def host_of(self, pod: str) -> str:
        """Return the worker that has the pod's volume. This does not need the API."""
        return self.workers[self.pods.index(pod)]

    def sql(self, statement: str, pod: str | None = None, database: str = "app") -> list[str]:
        """Run SQL as the superuser, by default on the primary, and return one line for each row."""
        pod = pod or self.primary()
        if pod is None:
            raise LabError(f"{self.name} has no primary")
        psql = ("psql", "--quiet", "--no-align", "--tuples-only", "--dbname", database, "--command", statement)
        return self._exec(pod, *psql).splitlines()

    def timeline(self) -> int:
        """Return the primary's timeline. Each promotion starts a new one."""
        (wal_file,) = self.sql("SELECT pg_walfile_name(pg_current_wal_lsn())")
        return int(wal_file[:8], 16)

    def synchronous_standbys(self) -> list[str]:
        query = "SELECT application_name FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')"
        return sorted(self.sql(query, database="postgres"))

    def is_healthy(self) -> bool:
        """Return whether all pods are ready and all standbys stream from the primary as configured."""
        pods = get(self.real, "pods", f"--selector=database={self.name}")["items"]
        ready = {pod["metadata"]["name"] for pod in pods if is_ready(pod)}
        if not ready.issuperset(self.pods) or not self._is_promoted(self.primary()):
            return False
        if self.instances == 1:
            return True
        states = self.sql("SELECT sync_state FROM pg_stat_replication WHERE state = 'streaming'", database="postgres")
        is_synchronous = "sync" in states or "quorum" in states
        return is_synchronous == self.is_synchronous and len(states) == self.instances - 1

    def wait_healthy(self, within_s: float = TIMEOUT_S) -> None:
        self._wait(self.is_healthy, f"healthy database {self.name}", within_s)

    def wait_promoted(self, pod: str, within_s: float = TIMEOUT_S) -> None:
        """Wait until the pod's PostgreSQL runs as a primary, whatever the Kubernetes objects say."""
        self._wait(lambda: self._is_promoted(pod), f"promotion of {pod}", within_s)

    def wait_failover(self, old_primary: str) -> None:
        """Wait until another instance has been promoted."""

        def has_failed_over() -> bool:
            primary = self.primary()
            return primary != old_primary and self._is_promoted(primary)

        self._wait(has_failed_over, f"failover of {self.name}")

    def switchover(self, pod: str | None = None) -> str:
        """Promote a synchronous standby, wait until the database is healthy, and return the new primary."""
        candidate = pod or self.synchronous_standbys()[0]
        self._request_switchover(candidate)
        self._wait(lambda: self.primary() == candidate, f"switchover to {candidate}")
        self.wait_healthy()
        return candidate

    def hosts_with_primary(self) -> list[str]:
        """Return the workers on which a server accepts writes. This does not need the API."""
        script = f"grep -ls '^postgres: {self.name}: walwriter' /proc/[0-9]*/cmdline || true"
        return [host for host in self.workers if self.real.machines.shell(host, script)]

    def _is_promoted(self, pod: str | None) -> bool:
        return pod is not None and self.sql("SELECT pg_is_in_recovery()", pod, "postgres") == ["f"]

    def _exec(self, pod: str, *argv: str) -> str:
        return kubectl(self.real, "exec", pod, "--container=postgres", "--", *argv)

    def _wait(self, holds: Callable[[], bool], what: str, within_s: float = TIMEOUT_S) -> None:
        """Poll slowly, because each kubectl takes CPU time from the databases."""

        def holds_after_pause() -> bool:
            time.sleep(1.5)
            return holds()

        self.real.wait(holds_after_pause, what, within_s)


@dataclass(frozen=True)
class CloudNativePG(Database):
    smart_shutdown_s: int = 5

    @property
    def pods(self) -> list[str]:
        return [f"{self.name}-{number}" for number in range(1, self.instances + 1)]

    @property
    def url(self) -> str:
        return "postgresql://" + service_name(f"{self.name}-rw")

    def cluster(self) -> dict[str, Any]:
        return get(self.real, _CLUSTERS, self.name)

    def primary(self) -> str | None:
        return self.cluster().get("status", {}).get("currentPrimary")

    def is_healthy(self) -> bool:
        return is_ready(self.cluster()) and super().is_healthy()

    def _pvc(self, pod: str) -> str:
        return pod

    def _start(self) -> None:
        synchronous = None
        if self.instances > 1 and self.is_synchronous:
            # After a failover between two instances no standby is left, so `required` would block all writes.
            durability = "preferred" if self.instances == 2 else "required"
            synchronous = {"method": "any", "number": 1, "dataDurability": durability}
        apply(
            self.real,
            "cnpg.yml",
            name=self.name,
            instances=self.instances,
            image=POSTGRES_IMAGE,
            synchronous=json.dumps(synchronous),
            smart_shutdown_s=self.smart_shutdown_s,
        )
        self.wait_healthy()

    def _request_switchover(self, pod: str) -> None:
        """Set the fields that `kubectl cnpg promote` sets."""
        status = {
            "targetPrimary": pod,
            "targetPrimaryTimestamp": datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ"),
            "phase": "Switchover in progress",
        }
        patch = json.dumps({"status": status})
        kubectl(self.real, "patch", _CLUSTERS, self.name, "--subresource=status", "--type=merge", "--patch", patch)


@dataclass(frozen=True)
class Patroni(Database):
    """Patroni keeps its state in Endpoints, or in ConfigMaps if ``use_endpoints`` is false.

    Without ``failsafe``, which is Patroni's `failsafe_mode`, the primary demotes itself during any outage of the API.
    """

    use_endpoints: bool = True
    failsafe: bool = False

    @property
    def pods(self) -> list[str]:
        return [f"{self.name}-{number}" for number in range(self.instances)]

    @property
    def url(self) -> str:
        return "postgresql://" + service_name(self.name)

    def primary(self) -> str | None:
        lock = f"endpoints/{self.name}" if self.use_endpoints else f"configmap/{self.name}-leader"
        return get(self.real, lock)["metadata"].get("annotations", {}).get("leader")

    def is_healthy(self) -> bool:
        """Patroni records a synchronous standby later than PostgreSQL, and until then refuses a switchover."""
        if not super().is_healthy():
            return False
        kind = "endpoints" if self.use_endpoints else "configmap"
        record = get(self.real, f"{kind}/{self.name}-sync")["metadata"].get("annotations", {})
        return [record.get("sync_standby")] == self.synchronous_standbys()

    def patronictl(self, pod: str, *arguments: str) -> str:
        return self._exec(pod, "patronictl", "--config-file=/etc/patroni/patroni.yml", *arguments)

    def _pvc(self, pod: str) -> str:
        return f"data-{pod}"

    def _start(self) -> None:
        # With Endpoints, Patroni itself writes the primary's address for the Service.
        selector = None if self.use_endpoints else {"database": self.name, "role": "master"}
        apply(
            self.real,
            "patroni.yml",
            name=self.name,
            instances=self.instances,
            image=POSTGRES_IMAGE,
            selector=json.dumps(selector),
            use_endpoints=self.use_endpoints,
            failsafe=self.failsafe,
        )
        self.wait_healthy()
        self.sql("CREATE USER app", database="postgres")
        self.sql("CREATE DATABASE app OWNER app", database="postgres")

    def _request_switchover(self, pod: str) -> None:
        output = self.patronictl(pod, "switchover", "--force", "--candidate", pod)
        if "Switchover failed" in output:  # patronictl still exits with 0
            raise LabError(output)
