"""Stateless applications that can be rolled out."""

from dataclasses import dataclass

from harness.real.addons.images import ADDONS_IMAGE
from harness.real.addons.objects import NAMESPACE, apply, kubectl, service_name
from harness.real.cluster import RealCluster


@dataclass(frozen=True, slots=True)
class Web:
    """A Deployment and its Service. A pod responds with its version, and serves for ``drain_s`` after SIGTERM."""

    real: RealCluster
    name: str
    replicas: int = 3
    drain_s: float = 5

    @property
    def url(self) -> str:
        return "http://" + service_name(self.name)

    def create(self) -> None:
        self.roll_out(1)

    def roll_out(self, version: int) -> None:
        apply(
            self.real,
            "web.yml",
            name=self.name,
            replicas=self.replicas,
            image=ADDONS_IMAGE,
            version=version,
            drain_s=self.drain_s,
        )
        self.wait_healthy()

    def wait_healthy(self) -> None:
        _wait_rolled_out(self.real, NAMESPACE, self.name, f"app={self.name}")

    def delete(self) -> None:
        kubectl(self.real, "delete", "deployment,service", self.name, "--ignore-not-found", "--cascade=foreground")


def roll_out_dns(real: RealCluster) -> None:
    """Replace the CoreDNS pods."""
    real.kubectl("rollout", "restart", "--namespace=kube-system", "deployment/coredns")
    _wait_rolled_out(real, "kube-system", "coredns", "k8s-app=kube-dns")


def _wait_rolled_out(real: RealCluster, namespace: str, deployment: str, selector: str) -> None:
    """Wait until the new pods are ready and the old pods are gone."""
    real.kubectl("rollout", "status", "--namespace", namespace, "deployment", deployment)
    query = ("get", "pods", "--namespace", namespace, "--selector", selector)
    deletions = "--output=jsonpath={.items[*].metadata.deletionTimestamp}"
    real.wait(lambda: not real.kubectl(*query, deletions), f"termination of the old pods of {deployment}")
