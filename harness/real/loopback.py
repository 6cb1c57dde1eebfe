"""A real control plane on loopback: one etcd, one API server and the controllers, without a kubelet."""

import contextlib
import json
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from harness.certificates import CertificateAuthority
from harness.ports import free_ports
from harness.snapshots import ETCD, ETCDCTL
from harness.sshd import Sshd, login_name

MANIFESTS = Path(__file__).parent / "manifests"
NAME = "shop-1"
"""The cluster's name in its kubeconfig."""
START_S = 120.0
"""Startup takes about a quarter of this on two busy cores."""
_NOT_STORED, _VOLATILE = {"componentstatuses"}, {"events", "events.events.k8s.io", "leases.coordination.k8s.io"}
_CONFIG = """apiVersion: v1
kind: Config
current-context: admin
contexts:
- name: admin
  context:
    cluster: {name}
    user: admin
clusters:
- name: {name}
  cluster:
    certificate-authority: {pki}/ca.crt
    server: https://127.0.0.1:{port}
users:
- name: admin
  user:
    client-certificate: {pki}/admin.crt
    client-key: {pki}/admin.key
"""


class ControlPlane:
    """A context manager that runs a cluster with a complete API and working controllers, but no nodes."""

    def __init__(
        self, folder: Path, programs: Mapping[str, Path], *api_options: str, controller_options: Sequence[str] = ()
    ) -> None:
        self._controller_options = controller_options
        self.folder, self.programs, self._api_options = folder, programs, api_options
        self.etcd_port, self._peer_port, self.port, self._manager_port = free_ports(4)
        self.kubeconfig = folder / "admin.conf"
        self._processes: list[subprocess.Popen[bytes]] = []

    def __enter__(self) -> ControlPlane:
        pki = self.folder / "pki"
        pki.mkdir()
        ca = CertificateAuthority.new("kubernetes")
        (pki / "ca.crt").write_bytes(ca.pem)
        ca.issue(pki / "server", ["127.0.0.1", "localhost"])
        ca.issue(pki / "accounts", ["accounts"])
        ca.issue(pki / "admin", ["admin"])
        self.kubeconfig.write_text(_CONFIG.format(name=NAME, pki=pki, port=self.port))
        try:
            self._start(ETCD, *self.etcd_options)
            self._start_api_server(pki)
            self._wait("/readyz", lambda: self.kubectl("get", "--raw", "/readyz") == "ok")
            self._start_controllers(pki)
            self._wait("the service account", lambda: "default" in self.kubectl("get", "serviceaccounts", "-o", "name"))
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for process in reversed(self._processes):
            process.terminate()
        for process in reversed(self._processes):
            try:
                process.wait(10)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()

    def begin_api_shutdown(self) -> None:
        """With `--shutdown-delay-duration`, the API server goes on serving for that long, but is not ready."""
        _, api_server, _ = self._processes
        api_server.terminate()

    def stop_controllers(self) -> None:
        _, _, controllers = self._processes
        controllers.terminate()
        controllers.wait()

    @contextlib.contextmanager
    def paused_controllers(self) -> Iterator[None]:
        """Keep the controllers from reacting to what the block writes. They need `--leader-elect=false` for that."""
        _, _, controllers = self._processes
        controllers.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            controllers.send_signal(signal.SIGCONT)

    @property
    def etcd_options(self) -> list[str]:
        client, peer = (f"http://127.0.0.1:{port}" for port in (self.etcd_port, self._peer_port))
        options = ["--name=m1", f"--data-dir={self.folder}/etcd", "--unsafe-no-fsync"]
        options += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
        options += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
        return [*options, f"--initial-cluster=m1={peer}"]

    def _start_api_server(self, pki: Path) -> None:
        self._start(
            self.programs["kube-apiserver"],
            *(f"--etcd-servers=http://127.0.0.1:{self.etcd_port}", f"--secure-port={self.port}"),
            *("--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"),
            *(f"--tls-cert-file={pki}/server.crt", f"--tls-private-key-file={pki}/server.key"),
            *(
                f"--client-ca-file={pki}/ca.crt",
                "--authorization-mode=AlwaysAllow",
                "--service-cluster-ip-range=10.96.0.0/16",
            ),
            *(
                f"--service-account-key-file={pki}/accounts.crt",
                f"--service-account-signing-key-file={pki}/accounts.key",
            ),
            "--service-account-issuer=https://kubernetes.default.svc",
            *self._api_options,
        )

    def _start_controllers(self, pki: Path) -> None:
        self._start(
            self.programs["kube-controller-manager"],
            *(f"--kubeconfig={self.kubeconfig}", f"--secure-port={self._manager_port}"),
            *("--bind-address=127.0.0.1", f"--root-ca-file={pki}/ca.crt", "--controllers=*"),
            f"--service-account-private-key-file={pki}/accounts.key",
            *self._controller_options,
        )

    def _start(self, program: Path, *options: str) -> None:
        with (self.folder / f"{program.name}.log").open("wb") as log:
            argv = [str(program), *options]
            self._processes.append(subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log))

    def _wait(self, what: str, is_true: Callable[[], bool]) -> None:
        deadline = time.monotonic() + START_S
        while time.monotonic() < deadline:
            if any(process.poll() is not None for process in self._processes):
                break
            with contextlib.suppress(subprocess.CalledProcessError):
                if is_true():
                    return
            time.sleep(0.3)
        logs = "\n".join(path.read_text(errors="replace")[-2000:] for path in self.folder.glob("*.log"))
        raise RuntimeError(f"the control plane is not ready, {what} is missing:\n{logs}")

    def kubectl(self, *words: str, stdin: str = "") -> str:
        """Run kubectl and return its output. Raises CalledProcessError, with stderr attached as a note."""
        argv = [str(self.programs["kubectl"]), f"--kubeconfig={self.kubeconfig}", *words]
        ended = subprocess.run(argv, input=stdin, capture_output=True, text=True, check=False)
        if ended.returncode:
            error = subprocess.CalledProcessError(ended.returncode, argv, ended.stdout, ended.stderr)
            error.add_note(ended.stderr)
            raise error
        return ended.stdout

    def create_shop(self) -> None:
        """Create the namespace `shop` and its objects."""
        self.kubectl("apply", "--server-side", "--force-conflicts", f"--filename={MANIFESTS}/shop.yml")
        self.kubectl("wait", "--for=condition=Established", "crd/widgets.example.com")
        self.kubectl("apply", f"--filename={MANIFESTS}/widget.yml")
        self.wait_for_shop()

    def wait_for_shop(self) -> None:
        """Wait until the controllers have bound the volume and created their objects."""
        self.kubectl("wait", "--for=jsonpath={.status.phase}=Bound", "pvc/data", "--namespace=shop", "--timeout=90s")
        self._wait("what controllers create", self._has_generated_objects)

    def _has_generated_objects(self) -> bool:
        self.kubectl("get", "apiservice/v1.example.com", "endpoints/web", "endpoints/peers", "--namespace=shop")
        names = self.kubectl("get", "replicasets,controllerrevisions", "--namespace=shop", "--output=name")
        return len(names.split()) >= 4  # one from shop.yml, and one each for its Deployment, StatefulSet and DaemonSet

    def snapshot(self, path: Path) -> Path:
        """Save a snapshot of etcd."""
        endpoint = f"--endpoints=http://127.0.0.1:{self.etcd_port}"
        argv = [str(ETCDCTL), endpoint, "snapshot", "save", str(path)]
        subprocess.run(argv, check=True, capture_output=True)
        return path

    def compact(self) -> None:
        """Discard etcd's history, as the API server does every five minutes."""
        etcdctl = [str(ETCDCTL), f"--endpoints=http://127.0.0.1:{self.etcd_port}"]
        status = subprocess.run([*etcdctl, "get", "none", "-w", "json"], check=True, capture_output=True)
        revision = json.loads(status.stdout)["header"]["revision"]
        subprocess.run([*etcdctl, "compact", "--physical", str(revision)], check=True, capture_output=True)

    def objects(self) -> dict[str, dict[str, Any]]:
        """Return every object except events and leases, as the API shows it, keyed by `Kind/namespace/name`."""
        names = self.kubectl("api-resources", "--verbs=list", "--output=name").split()
        chosen = ",".join(sorted({*names} - _NOT_STORED - _VOLATILE))
        items = json.loads(self.kubectl("get", chosen, "--all-namespaces", "--output=json"))["items"]
        return {
            f"{item['kind']}/{item['metadata'].get('namespace', '')}/{item['metadata']['name']}": item for item in items
        }


def master_inventory(plane: ControlPlane, server: Sshd, folder: Path) -> Path:
    """Write an inventory with this machine as a kubeadm master, whose manifests describe the control plane."""
    (folder / "manifests").mkdir()
    keys = [f"--encryption-provider-config={path}" for path in plane.folder.glob("encryption.yml")]
    commands = {"kube-apiserver": [f"--secure-port={plane.port}", *keys], "etcd": plane.etcd_options}
    for name, options in commands.items():
        spec = {"containers": [{"name": name, "command": [name, *options]}]}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "kube-system"}, "spec": spec}
        (folder / "manifests" / f"{name}.yaml").write_text(json.dumps(pod))
    master = {
        "address": "127.0.0.1",
        "port": server.port,
        "user": login_name(),
        "key": str(server.key),
        "known_hosts": [str(server.known_hosts)],
        "config": "none",
        "paths": {
            "state": str(folder / "state"),
            "manifests": str(folder / "manifests"),
            "kubeconfig": str(plane.kubeconfig),
            "data": str(plane.folder / "etcd"),
        },
    }
    path = folder / "shop-1.yml"
    path.write_text(
        json.dumps({"format": 1, "cluster": NAME, "distribution": "kubeadm", "masters": {"hosts": {"m1": master}}})
    )
    return path
