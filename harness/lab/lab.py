"""Start, stop, inspect, break and reset the Docker lab.

Nothing here uses the product. Commands run on the hosts through `docker exec`, and etcd is read with etcdctl, so a
test sees the actual state and does not depend on the product's own report.
"""

import base64
import http.client
import json
import os
import ssl
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass
from email.message import Message
from hashlib import sha256
from pathlib import Path
from typing import Any

from harness.commands import LabError, each, run, wait
from harness.lab.hosts import DATA, HOSTS, INITIAL_CLUSTER, MASTERS, SWITCHES, Host, Keys, archive, standin_conf
from harness.programs import DEFAULT_ETCD, conda_etcd, packaged_etcd
from harness.snapshots import ETCDCTL, make_snapshot

REPOSITORY = Path(__file__).parents[2]
COMPOSE_FILE = REPOSITORY / "docker-compose.test.yml"
INVENTORY = REPOSITORY / "inventories" / "lab.yml"
LAB_FILES = REPOSITORY / "harness/lab"
SEED = "/var/lib/lab-seed"
POD_IMAGES = (f"etcd:{DEFAULT_ETCD}", "kube-apiserver:standin")

# Stops and removes what a test may have left on a host. Reads the stand-ins' switches from standard input.
_CLEAR = f"""set -eu
rm -rf /var/lib/orchestrator /var/backups/lab /etc/systemd/system/*.d /root/.ssh/*.kr-* /home/*/.ssh/*.kr-*
systemctl daemon-reload
systemctl stop kublr kublr-kubelet
systemctl reset-failed
systemctl start docker
docker ps -aq | xargs -r docker rm -f >/dev/null
if [ -d {SEED}/etc ]; then
    rm -rf /etc/kubernetes
    cp -a {SEED}/etc/kubernetes {SEED}/etc/kublr /etc
    cat {SEED}/etc/hosts >/etc/hosts
fi
cat >{SWITCHES}
"""
READ_S = 60
"""How long a member may take to read hundreds of megabytes, while other tests run."""
_SAVE_CONFIG = f"mkdir -p {SEED}/etc && cp -a /etc/hosts /etc/kubernetes /etc/kublr {SEED}/etc"
_RESEED = f"""set -eu
find /mnt/master-pd -mindepth 1 -maxdepth 1 -exec rm -rf {{}} +
mkdir -m 0700 {DATA}
cp -a {SEED}/member {DATA}/member
"""
# etcd may exit on its own between the two Docker commands.
_KILL_ETCD = "{ docker ps -q --filter name=k8s_etcd_ | xargs -r docker kill || true; }"
_DESTROY = f"rm -rf {DATA}/member && {_KILL_ETCD}"


@dataclass(frozen=True, slots=True)
class HashKV:
    """A member's response to a HashKV request on its peer port."""

    revision: int
    compact_revision: int
    hash: int
    cluster_id: str


@dataclass(frozen=True, slots=True)
class Lab:
    """One lab. `name` is the Compose project, and `subnet` is the first three octets of its addresses."""

    name: str = "lab"
    subnet: str = "172.30.77"

    @classmethod
    def from_environment(cls) -> Lab:
        """Return the lab selected by LAB and LAB_SUBNET, the variables that Compose also reads."""
        return cls(os.environ.get("LAB", DEFAULT.name), os.environ.get("LAB_SUBNET", DEFAULT.subnet))

    @property
    def folder(self) -> Path:
        """The directory for keys, known hosts, certificates and snapshots. Only its owner can read it."""
        base = REPOSITORY / ".lab"
        return base if self == DEFAULT else base / self.name

    @property
    def inventory(self) -> Path:
        """The repository's inventory for the default lab, or a copy with this lab's addresses and keys."""
        return INVENTORY if self == DEFAULT else self.folder / "inventory.yml"

    @property
    def addresses(self) -> dict[str, str]:
        return {host.name: f"{self.subnet}.{host.number}" for host in HOSTS}

    def container(self, host: str) -> str:
        return f"{self.name}-{host}"

    # -- start and stop

    def up(self) -> None:
        """Start the lab, seeded with a few thousand keys. A lab that is up and healthy stays unchanged."""
        run(["sh", str(LAB_FILES / "engine.sh")])
        if self._is_current() and self.is_healthy():
            return
        self.down()
        self.build_images()
        self.start()

    def build_images(self) -> None:
        run(["sh", str(LAB_FILES / "image.sh"), "pods", str(packaged_etcd(DEFAULT_ETCD))])

    def start(self) -> None:
        """Create the hosts from the images, with new keys, and seed the cluster."""
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        keys = Keys()
        keys.write(self.folder, self.addresses)
        if self.inventory != INVENTORY:
            text = INVENTORY.read_text().replace(DEFAULT.subnet, self.subnet)
            self.inventory.write_text(text.replace("../.lab/", f"{self.folder}/"))
        self._compose("up", "--no-start")
        for host in HOSTS:
            run(["docker", "cp", "-", f"{self.container(host.name)}:/"], archive(host, keys, self.addresses))
        self._compose("up", "--detach")
        each(HOSTS, lambda host: self._provision(host, keys.sudo_password))
        self.seed(self.first_snapshot())
        (self.folder / "recipe").write_text(_sources_hash())

    def first_snapshot(self) -> Path:
        """Return the snapshot that a newly started lab contains."""
        return make_snapshot(self.folder / "snapshots", keys=2000, value_bytes=1024)

    def down(self) -> None:
        """Remove containers, volumes, network and keys. Keep the snapshots, because large ones are slow to create."""
        self._compose("down", "--volumes", "--remove-orphans", "--timeout", "1")
        for path in self.folder.glob("*"):
            if path.is_file():
                path.unlink()

    def _is_current(self) -> bool:
        marker = self.folder / "recipe"
        return marker.exists() and marker.read_text() == _sources_hash()

    def _provision(self, host: Host, sudo_password: str) -> None:
        """Finish the setup that needs a running host: set the sudo password and load the pod images."""
        wait(lambda: self.succeeds(host.name, ["docker", "info"]), f"Docker on {host.name}")
        # Checking the default hash, yescrypt, would slow every command that uses sudo.
        self.exec(host.name, ["chpasswd", "--crypt-method=SHA512"], stdin=f"admin:{sudo_password}\n".encode())
        if host in MASTERS:
            self.exec(host.name, ["sh", "-c", _SAVE_CONFIG])
            self._load_images(host, *POD_IMAGES)

    def _load_images(self, host: Host, *names: str) -> None:
        with subprocess.Popen(["docker", "save", *names], stdout=subprocess.PIPE) as images:
            load = ["docker", "exec", "-i", self.container(host.name), "docker", "load", "-q"]
            subprocess.run(load, stdin=images.stdout, check=True, capture_output=True)

    def _compose(self, *arguments: str) -> None:
        plugin = subprocess.run(["docker", "compose", "version"], capture_output=True, check=False)
        compose = ["docker", "compose"] if plugin.returncode == 0 else ["docker-compose"]
        environment = {"LAB": self.name, "LAB_SUBNET": self.subnet}
        run([*compose, "-f", str(COMPOSE_FILE), "-p", self.name, *arguments], environment=environment)

    # -- read and write

    def exec(self, host: str, argv: Iterable[str], stdin: bytes = b"") -> str:
        """Run a command as root and return its standard output. Raises LabError if it fails."""
        return run(["docker", "exec", "-i", self.container(host), *argv], stdin)

    def succeeds(self, host: str, argv: Iterable[str]) -> bool:
        result = subprocess.run(["docker", "exec", self.container(host), *argv], capture_output=True, check=False)
        return result.returncode == 0

    def switch(self, host: str, key: str, value: str) -> None:
        """Set a stand-in switch (see harness/standins/README.md). The last line for a key wins."""
        self.exec(host, ["sh", "-c", f"cat >>{SWITCHES}"], f"{key}={value}\n".encode())

    def etcdctl(self, *arguments: str, host: str = MASTERS[0].name, stdin: bytes = b"") -> Any:
        """Run etcdctl on this machine against one master's client port; return the JSON that it prints."""
        environment = {
            "ETCDCTL_ENDPOINTS": f"https://{self.addresses[host]}:2379",
            "ETCDCTL_CACERT": str(self.folder / "ca.crt"),
            "ETCDCTL_CERT": str(self.folder / "client.crt"),
            "ETCDCTL_KEY": str(self.folder / "client.key"),
        }
        out = run([str(ETCDCTL), "--write-out=json", *arguments], stdin, environment)
        return json.loads(out) if out.lstrip().startswith("{") else None  # `compact` prints text

    def put(self, key: str, value: str, host: str = MASTERS[0].name) -> int:
        """Write a key; return its revision."""
        return int(self.etcdctl("put", key, host=host, stdin=value.encode())["header"]["revision"])

    def range(self, prefix: str, host: str = MASTERS[0].name) -> dict[str, bytes]:
        """Return all keys that begin with the prefix, with their values, by a linearizable read."""
        response = self.etcdctl("get", "--prefix", prefix, host=host)
        return {
            base64.b64decode(pair["key"]).decode(): base64.b64decode(pair.get("value", ""))
            for pair in response.get("kvs", ())
        }

    def walk(self, prefix: str, host: str = MASTERS[0].name) -> Iterator[tuple[str, bytes]]:
        """Like `range`, but page by page, for data that does not fit in memory."""
        last_key, end = "", prefix[:-1] + chr(ord(prefix[-1]) + 1)
        while True:
            limits = ("--limit=4000", f"--command-timeout={READ_S}s")
            page = self.etcdctl("get", last_key or prefix, end, *limits, host=host).get("kvs", ())
            pairs = [(base64.b64decode(kv["key"]).decode(), base64.b64decode(kv.get("value", ""))) for kv in page]
            # A page starts with the last key of the previous page.
            new_pairs = [pair for pair in pairs if pair[0] != last_key]
            if not new_pairs:
                return
            yield from new_pairs
            last_key = new_pairs[-1][0]

    def hashkv(self, host: str, revision: int = 0) -> HashKV:
        """Return the member's HashKV at a revision (0 for the latest). It uses the peer port, which needs no quorum."""
        request = json.dumps({"revision": revision})
        status, headers, body = self._https(self.addresses[host], 2380, "/members/hashkv", request, READ_S)
        if status != 200:
            raise LabError(f"{host}: HashKV at {revision}: {body}")
        response = json.loads(body)
        return HashKV(
            revision=int(response["header"]["revision"]),
            compact_revision=int(response["compact_revision"]),
            hash=int(response["hash"]),
            cluster_id=headers["X-Etcd-Cluster-Id"],
        )

    def _https(
        self, address: str, port: int, path: str, body: str | None = None, within_s: float = 5
    ) -> tuple[int, Message, str]:
        """Send a GET with the lab's client certificate; return status, headers, body. Raises OSError."""
        context = ssl.create_default_context(cafile=self.folder / "ca.crt")
        context.load_cert_chain(self.folder / "client.crt", self.folder / "client.key")
        with closing(http.client.HTTPSConnection(address, port, timeout=within_s, context=context)) as connection:
            connection.request("GET", path, body)
            response = connection.getresponse()
            return response.status, response.headers, response.read().decode(errors="replace")

    def backup(self, host: str, path: Path) -> Path:
        """Take a snapshot with `kublr etcd backup` on a master, and copy it to this machine."""
        remote_path = "/root/backup.db"
        self.exec(host, ["/opt/kublr/bin/kublr", "etcd", "backup", "--file", remote_path])
        run(["docker", "cp", f"{self.container(host)}:{remote_path}", str(path)])
        self.exec(host, ["rm", remote_path])
        path.chmod(0o600)
        return path

    def is_healthy(self) -> bool:
        """Return whether every member has a leader, every API server is ready, and every host has its Node."""
        try:
            for master in MASTERS:
                self.etcdctl("endpoint", "health", host=master.name)
                if self._https(self.addresses[master.name], 6443, "/readyz")[0] != 200:
                    return False
            return len(self.range("/registry/minions/")) == len(HOSTS)
        except LabError, OSError, http.client.HTTPException:
            return False

    # -- break and repair

    def damage(self, host: str) -> None:
        """Delete a master's etcd data while etcd runs, then kill etcd."""
        self.exec(host, ["sh", "-c", _DESTROY])

    def damage_wal(self, host: str) -> None:
        """Replace a master's WAL segments with files that etcd cannot read, then kill etcd. Its database stays."""
        replace = "head -c 65536 /dev/urandom >$file.bad && mv $file.bad $file"
        self.exec(host, ["sh", "-ec", f"for file in {DATA}/member/wal/*.wal; do {replace}; done; {_KILL_ETCD}"])

    def kill(self, host: str) -> None:
        """Cut a host's power."""
        run(["docker", "kill", self.container(host)])

    def wake(self, host: str) -> None:
        """Restore a host's power."""
        self._wake(next(candidate for candidate in HOSTS if candidate.name == host))

    def wait_healthy(self) -> None:
        wait(self.is_healthy, "a healthy cluster")

    def reboot(self, host: str) -> None:
        self.kill(host)
        self.wake(host)

    def seed(self, snapshot: Path) -> None:
        """Make the snapshot the data that `reset` restores, then reset the cluster."""
        each(MASTERS, lambda host: self._restore(host, snapshot))
        self.reset()

    def _restore(self, host: Host, snapshot: Path) -> None:
        run(["docker", "cp", str(snapshot), f"{self.container(host.name)}:{SEED}/snapshot.db"])
        names = [f"--add-host={master.member}.kublr.local:{self.addresses[master.name]}" for master in MASTERS]
        self.exec(host.name, ["rm", "-rf", f"{SEED}/restored", f"{SEED}/member"])
        self.exec(host.name, [
            "docker", "run", "--rm", "--network=none", *names, f"--volume={SEED}:/seed",
            "--entrypoint=etcdutl", POD_IMAGES[0], "snapshot", "restore", "/seed/snapshot.db",
            "--data-dir=/seed/restored", f"--name={host.member}", f"--initial-cluster={INITIAL_CLUSTER}",
            "--initial-cluster-token=kublr-lab", f"--initial-advertise-peer-urls={host.peer_url}",
        ])  # fmt: skip
        self.exec(host.name, ["mv", f"{SEED}/restored/member", f"{SEED}/member"])
        self.exec(host.name, ["rm", f"{SEED}/snapshot.db"])

    def reset(self) -> None:
        """Reset services, switches, files and data (to the last seed) on every host, and wait for a healthy cluster."""
        self._start_afresh(_RESEED)

    def reset_to_old_etcd(self, version: str) -> None:
        """Like `reset`, but start an empty cluster of one of conda-forge's versions. The next `reset` undoes that."""
        image = f"etcd:{version}"
        recipe = ("--file", str(LAB_FILES / "images/old-etcd.Dockerfile"), "--build-arg", f"BASE={POD_IMAGES[0]}")
        run(["docker", "build", "--network=none", "--tag", image, *recipe, str(conda_etcd(version))])
        each(MASTERS, lambda host: self._load_images(host, image))
        change_image = f"sed -i s/{POD_IMAGES[0]}/{image}/ /etc/kubernetes/manifests/etcd.manifest"
        self._start_afresh(f"{_RESEED}rm -r {DATA}/member\n{change_image}")

    def clear(self) -> None:
        """Reset switches and files on every host, except etcd's data, and leave the cluster stopped."""
        conf = standin_conf(self.addresses).encode()
        each(HOSTS, self._wake)
        each(HOSTS, lambda host: self.exec(host.name, ["sh", "-c", _CLEAR], conf))

    def _start_afresh(self, prepare_master: str) -> None:
        self.clear()
        each(MASTERS, lambda host: self.exec(host.name, ["sh", "-c", prepare_master]))
        each(HOSTS, lambda host: self.exec(host.name, ["systemctl", "start", "kublr"]))
        wait(self.is_healthy, "a healthy cluster")

    def _wake(self, host: Host) -> None:
        """Start a host that was killed or paused, and wait until its systemd accepts commands."""
        subprocess.run(["docker", "unpause", self.container(host.name)], capture_output=True, check=False)
        run(["docker", "start", self.container(host.name)])
        booted = ["systemctl", "is-active", "--quiet", "sysinit.target"]
        wait(lambda: self.succeeds(host.name, booted), f"systemd on {host.name}")


DEFAULT = Lab()


def _sources_hash() -> str:
    """Hash all files that the hosts are built from."""
    harness = LAB_FILES.parent
    parts = [COMPOSE_FILE, harness / "kubernetes_objects.py", harness / "certificates.py"]
    parts += [LAB_FILES / name for name in ("image.sh", "hosts.py")]
    parts += [harness / "standins" / name for name in ("kublr", "kubelet", "etcd-pod", "apiserver.py")]
    parts += sorted((LAB_FILES / "node").iterdir()) + sorted((LAB_FILES / "images").iterdir())
    return sha256(b"".join(path.read_bytes() for path in parts)).hexdigest()
