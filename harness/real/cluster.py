"""The real lab's cluster. Tests inspect it with kubectl and etcdctl, never with the product."""

import http.client
import json
import os
import ssl
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path
from typing import Any

import yaml

from harness.commands import LabError, each, run, wait
from harness.lab.hosts import Host
from harness.real import hybrid, kubeadm, kublr
from harness.real.addons.install import LAYOUT as ADDONS
from harness.real.build import Versions, programs
from harness.real.disks.install import with_disks
from harness.real.hosts import ENDPOINT, TIMEOUT_S, Hosts, Machines, log_progress, raise_inotify
from harness.real.images import pod_images
from harness.real.layout import Layout

HERE = Path(__file__).parent
LAYOUTS = {
    layout.name: layout
    for layout in (kubeadm.LAYOUT, kubeadm.NEWEST, kublr.LAYOUT, hybrid.LAYOUT, hybrid.APART, hybrid.DOCKER)
}
_TOOLS = ("kubectl", "kubeadm", "etcdctl", "etcdutl", "informer")
_LEFTOVERS = HERE / "leftovers.sh"


@dataclass(frozen=True, slots=True)
class RealCluster:
    """One real cluster."""

    machines: Machines = field(default_factory=Machines)
    versions: Versions = field(default_factory=Versions)
    layout: Layout = kubeadm.LAYOUT

    @classmethod
    def from_environment(cls) -> RealCluster:
        """Return the cluster selected by LAYOUT, ADDONS, DISKS, KUBERNETES, ETCD, REAL and REAL_SUBNET."""
        name = os.environ.get("LAYOUT") or kubeadm.LAYOUT.name
        if name not in LAYOUTS:
            raise LabError(f"unknown layout: {name} (known: {', '.join(LAYOUTS)})")
        layout = LAYOUTS[name]
        if os.environ.get("ADDONS") == "yes":
            if layout is not kubeadm.LAYOUT:
                raise LabError(f"ADDONS=yes needs the layout kubeadm, not {name}")
            layout = ADDONS
        if os.environ.get("DISKS") == "yes":
            layout = with_disks(layout)
        return cls(Machines.from_environment(layout.hosts), Versions.from_environment(), layout)

    @property
    def folder(self) -> Path:
        return self.machines.directory

    @property
    def inventory(self) -> Path:
        return self.folder / "inventory.yml"

    @property
    def hosts(self) -> Hosts:
        return self.machines.hosts

    def api_endpoint(self, host: str) -> str:
        """Return ADDRESS:PORT of the host's API server."""
        return f"{self.machines.addresses[host]}:{self.layout.api_port}"

    # -- start and stop

    def up(self) -> None:
        """Start the cluster. A cluster that is up to date and healthy stays unchanged."""
        run(["sh", str(HERE.parent / "lab" / "engine.sh")])
        if self.is_up():
            return
        images = self.build_images()
        self.down()
        raise_inotify()
        self.start(images)

    def start(self, images: Path) -> None:
        """Create the hosts and install the cluster. ``images`` is the archive of the pods' images."""
        built = programs(self.versions)
        log_progress(f"starting {len(self.hosts.all)} hosts")
        self.machines.up(lambda host: self._host_binaries(host, built))
        self.layout.bring_up(self.machines, self.versions, images)
        self._fetch_credentials()
        self._write_inventory()
        log_progress("waiting for every API server and every node")
        self.wait_healthy()
        self._leave_a_past()
        (self.folder / "recipe").write_text(self._sources_hash())

    def _leave_a_past(self) -> None:
        """Give the masters the leftovers of a cluster that has run for a year."""
        path = self.folder / "retired-cronjob.db"
        self.save_snapshot(path)
        snapshot = path.read_bytes()
        path.unlink()
        script = f"data={self.layout.data} distribution={self.layout.distribution}\n{_LEFTOVERS.read_text()}"
        each(self.hosts.masters, lambda host: self.machines.shell(host.name, script, snapshot))

    def build_images(self) -> Path:
        """Build the host image, and return the archive of the pods' images."""
        each((self.hosts.image.build, lambda: programs(self.versions)), lambda make: make())
        return pod_images(self.versions, programs(self.versions))

    def down(self) -> None:
        """Remove everything except the logs of past runs and the caches."""
        self.machines.down()

    def is_up(self) -> bool:
        """Return whether the cluster is running, healthy and built from the current sources."""
        marker = self.folder / "recipe"
        is_current = marker.exists() and marker.read_text() == self._sources_hash()
        return is_current and self.machines.running() and self.is_healthy()

    def _host_binaries(self, host: Host, built: Mapping[str, Path]) -> dict[str, Path]:
        """Return the binaries to install directly on the host, keyed by their path on the host."""
        kubernetes = {f"/usr/bin/{name}": built[name] for name in ("kubelet", "kubeadm", "kubectl")}
        etcd = {f"/usr/local/bin/{name}": built[name] for name in self.layout.etcd_programs}
        return (kubernetes if host in self.hosts.nodes else {}) | (etcd if host in self.hosts.masters else {})

    def _sources_hash(self) -> str:
        """Hash everything that the cluster is built from."""
        sources = [*(HERE / "host").iterdir(), *(HERE / "images").iterdir(), *self.layout.sources]
        sources += [HERE / name for name in ("hosts.py", "cluster.py", "kubeadm.py", _LEFTOVERS.name)]
        parts = [self.layout.name.encode()]
        parts += [str(program).encode() for program in programs(self.versions).values()]
        parts += [path.read_bytes() for path in sorted(sources)]
        return sha256(b"\0".join(parts)).hexdigest()

    def _fetch_credentials(self) -> None:
        """Copy the admin kubeconfig and an etcd client certificate to this machine, and link the client tools."""
        server, master = self.hosts.servers[0].name, self.hosts.masters[0].name
        etcd = zip(("etcd-ca.crt", "etcd-client.crt", "etcd-client.key"), self.layout.etcd_client, strict=True)
        for name, host, path in (
            ("admin.conf", server, self.layout.admin),
            *((file, master, source) for file, source in etcd),
        ):
            copy = self.folder / name
            copy.touch(mode=0o600)
            content = self.machines.read(host, path)
            if name == "admin.conf":  # the endpoint's name does not resolve on this machine
                content = content.replace(ENDPOINT.encode(), self.machines.addresses[server].encode())
            copy.write_bytes(content)
        (self.folder / "bin").mkdir(exist_ok=True)
        built = programs(self.versions)
        for name in _TOOLS:
            (self.folder / "bin" / name).symlink_to(built[name])

    def _write_inventory(self) -> None:
        groups = {"masters": self.hosts.masters, "workers": self.hosts.workers}
        if apart := [host for host in self.hosts.servers if host not in self.hosts.masters]:
            groups["api_servers"] = tuple(apart)
        document = {
            "format": 1,
            "cluster": self.machines.name,
            "distribution": self.layout.distribution,
            "policies": {"volumes": "none", "workers": {"restart": "services"}},
            "defaults": {"key": "id_ed25519", "known_hosts": ["known_hosts"], "config": "none", "user": "ops"},
            **{group: {"hosts": {host.name: self._address(host) for host in hosts}} for group, hosts in groups.items()},
        }
        self.inventory.write_text(yaml.safe_dump(document, sort_keys=False))

    def _address(self, host: Host) -> dict[str, str]:
        return {"address": self.machines.addresses[host.name]}

    def destroy_data(self, host: str) -> None:
        """Remove a member's data while it runs, and kill it."""
        self._kill_etcd_after(host, f"rm -rf {self.layout.data}/member")

    def damage_database(self, host: str) -> None:
        """Replace a member's database with a file that etcd cannot open, and kill it. Its WAL stays."""
        database = f"{self.layout.data}/member/snap/db"
        self._kill_etcd_after(host, f"head -c 65536 /dev/urandom >{database}.bad && mv {database}.bad {database}")

    def kill_etcd(self, host: str) -> None:
        self._kill_etcd_after(host, "true")

    def compact(self) -> None:
        """Discard etcd's history, as the API servers do every five minutes."""
        revision = self.etcdctl("get", "none")["header"]["revision"]
        self._run_etcdctl("compaction", str(revision), "--physical")

    def save_snapshot(self, path: Path) -> None:
        self._run_etcdctl("snapshot", "save", str(path))

    def _kill_etcd_after(self, host: str, command: str) -> None:
        kill = 'for it in /proc/[0-9]*; do [ "$(cat $it/comm)" != etcd ] || kill -9 ${it#/proc/}; done'
        self.machines.shell(host, f"{command} || exit 1; {{ {kill}; }} 2>/dev/null; true")

    # -- inspect

    def kubectl(self, *arguments: str, host: str = "", stdin: bytes = b"") -> str:
        """Run kubectl against one host's API server (by default the first), and return its output."""
        server = f"https://{self.api_endpoint(host or self.hosts.servers[0].name)}"
        command = [str(self.folder / "bin" / "kubectl"), "--kubeconfig", str(self.folder / "admin.conf")]
        return run([*command, "--server", server, "--request-timeout=30s", *arguments], stdin, within_s=TIMEOUT_S)

    def objects(self, kind: str, host: str = "") -> dict[str, dict[str, Any]]:
        """Return every object of a kind by `namespace/name`, as one API server shows it."""
        listed = json.loads(self.kubectl("get", kind, "--all-namespaces", "--output=json", host=host))["items"]
        return {f"{item['metadata'].get('namespace', '')}/{item['metadata']['name']}": item for item in listed}

    def etcdctl(self, *arguments: str, host: str = "") -> Any:
        """Run etcdctl against one master's member (by default the first), and return its parsed JSON."""
        return json.loads(self._run_etcdctl(*arguments, host=host))

    def _run_etcdctl(self, *arguments: str, host: str = "") -> str:
        environment = {
            "ETCDCTL_ENDPOINTS": f"https://{self.machines.addresses[host or self.hosts.masters[0].name]}:2379",
            "ETCDCTL_CACERT": str(self.folder / "etcd-ca.crt"),
            "ETCDCTL_CERT": str(self.folder / "etcd-client.crt"),
            "ETCDCTL_KEY": str(self.folder / "etcd-client.key"),
        }
        command = [str(self.folder / "bin" / "etcdctl"), "--write-out=json", *arguments]
        return run(command, environment=environment, within_s=TIMEOUT_S)

    def keys(self, prefix: str, host: str = "") -> dict[str, str]:
        """Return all keys under a prefix with their values, both base64, by a serializable read from one member."""
        response = self.etcdctl("get", "--prefix", "--consistency=s", prefix, host=host)
        return {pair["key"]: pair.get("value", "") for pair in response.get("kvs", ())}

    def leader(self) -> str:
        """Return the master whose member is the leader. Raises LabError if no member claims to be."""
        for master in self.hosts.masters:
            (response,) = self.etcdctl("endpoint", "status", host=master.name)
            if response["Status"]["leader"] == response["Status"]["header"]["member_id"]:
                return master.name
        raise LabError("no member leads")

    def ready(self, host: str, within_s: float = 5) -> bool:
        """Return whether /readyz succeeds on the host's API server."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # the address identifies the server
        try:
            with closing(
                http.client.HTTPSConnection(self.api_endpoint(host), timeout=within_s, context=context)
            ) as connection:
                connection.request("GET", "/readyz")
                return connection.getresponse().status == 200
        except OSError, http.client.HTTPException:
            return False

    def is_healthy(self) -> bool:
        """Return whether every API server and member is healthy and every node is Ready."""
        try:
            if not all(self.ready(host.name) for host in self.hosts.servers):
                return False
            for master in self.hosts.masters:
                self.etcdctl("endpoint", "health", host=master.name)
            return set(self._ready_nodes()) == {host.name for host in self.hosts.nodes}
        except LabError, OSError, json.JSONDecodeError:
            return False

    def wait_healthy(self) -> None:
        wait(self.is_healthy, "healthy cluster", TIMEOUT_S)

    def wait(self, holds: Callable[[], bool], what: str, within_s: float = TIMEOUT_S) -> None:
        """Wait until the condition holds. A query that fails counts as false."""

        def holds_without_error() -> bool:
            try:
                return holds()
            except LabError as error:
                log_progress(f"no response yet: {str(error).splitlines()[-1]}")
                return False

        wait(holds_without_error, what, within_s)

    def _ready_nodes(self) -> Iterable[str]:
        for node in self.objects("nodes").values():
            conditions = {condition["type"]: condition["status"] for condition in node["status"]["conditions"]}
            if conditions.get("Ready") == "True":
                yield node["metadata"]["name"]
