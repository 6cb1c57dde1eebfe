"""Three kubeadm masters on the demo's hosts, with a schedule. etcd and the scripts are real, the rest are stand-ins."""

import asyncio
import base64
import json
import re
import subprocess
import time
import uuid
from contextlib import contextmanager

from harness.kubernetes_objects import object_bytes
from tests.e2e.manual_restores.layouts import as_kubeadm, speed_up_standins
from tests.support.encryption import encrypt
from tools.demo import laptop
from tools.demo.cluster import Cluster, hosts
from tools.demo.hosts import BIN_DIRECTORY, NamespaceSite, host_path

MANIFESTS = "/etc/kubernetes/manifests"
ENCRYPTION = "/etc/kubernetes/pki/encryption.yaml"
SHARE = "/var/share"
SECRET = "/registry/secrets/default/password"
KEY = bytes(32)
UPLOAD = 'test ! -e /root/vault-is-down; test ! -e "/root/vault/$NAME"; install -D "$FILE" "/root/vault/$NAME"'
"""A destination that allows only new files."""


class Site:
    def __init__(self, directory, is_shared):
        self.site = NamespaceSite(directory, hosts(NamespaceSite.subnet, 3, workers=0))
        self.cluster = Cluster(self.site)
        self.masters = self.cluster.masters
        self.scheduled = self.masters[:2]
        self.is_shared = is_shared
        self.folder = f"{SHARE}/etcd" if is_shared else "/var/backups/etcd-demo"
        self.keys = ["key1"]
        self.damaged = set()
        self.upload = UPLOAD

    async def boot(self):
        self.cluster.create()
        laptop.install_commands(self.cluster)
        server = self.site.folder / "file-server"
        (server / "export").mkdir(parents=True)
        names = "".join(f"{host.address} {self.site.peer_name(host)}\n" for host in self.masters)
        for host in self.masters:
            self._silence_timers(host)
            speed_up_standins(self.path(host, "/"))
            as_kubeadm(self.path(host, "/"))
            self.path(host, "/etc/hosts").write_text(f"127.0.0.1 localhost\n{names}")
            self.path(host, "/etc/fstab").write_text(f"/mnt/export {SHARE} none bind 0 0\n")
            subprocess.run(["mount", "--bind", server, self.path(host, "/mnt")], check=True)
            self.edit(host, "etcd", "    env:", "    - --snapshot-count=500\n    env:")
            flags = f"--client-ca-file=/etc/kubernetes/pki/ca.crt\n    - --encryption-provider-config={ENCRYPTION}"
            self.edit(host, "kube-apiserver", "    env:", f"    args:\n    - {flags}\n    env:")
        self.configure_keys()
        await self.cluster.switch_on()
        await self.on(self.masters, f"mkdir {SHARE} && mount {SHARE}")
        await self.cluster.wait_healthy(self.masters)
        self.create_kubernetes()
        self.run(f"orchestrator init root@{self.masters[0].address} --name demo -o demo.yml")
        inventory = self.cluster.laptop / "demo.yml"
        for host in self.masters:  # `init` names a host after its member, unless its Node has registered already.
            inventory.write_text(inventory.read_text().replace(f" {host.name}: ", f" {host.member}: "))
        (self.cluster.laptop / "fleet.yml").write_text("format: 1\nclusters: [{inventories: [demo.yml]}]\n")
        jobs = [(job["host"], job["job"]) for job in self.schedule()["jobs"]]
        assert jobs == [(host.member, job) for host in self.scheduled for job in ("backup", "verify", "wal", "upload")]

    def _silence_timers(self, host):
        """The events start the jobs. A job that ran in the middle of an event would change its verdict."""
        systemctl = self.path(host, "/opt/demo/systemctl")
        before, after = systemctl.read_text().split('timer.all("Timer", "OnCalendar")')
        systemctl.write_text(f"{before}(){after}")

    def create_kubernetes(self):
        self.put(
            {"/registry/namespaces/kube-system": object_bytes("v1", "Namespace", "", "kube-system", str(uuid.uuid4()))}
        )
        self.rewrite_secrets()

    def schedule(self, *, wal=True, retention="--keep 3", exit_code=0):
        options = f"--every 1d {retention} --verify 7d --folder {self.folder} --upload '{self.upload}' --unencrypted"
        if wal:
            options += " --wal"
        return json.loads(self.run(f"orchestrator backup schedule -i demo.yml {options} --json", exit_code=exit_code))

    def path(self, host, path):
        return host_path(self.site, host, path)

    @contextmanager
    def program(self, host, name, script):
        """Replace one of the host's programs."""
        path = self.path(host, f"{BIN_DIRECTORY}/{name}")
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)
        yield
        path.unlink()

    def edit(self, host, component, old, new):
        manifest = self.path(host, f"{MANIFESTS}/{component}.yaml")
        manifest.write_text(re.sub(old, new, manifest.read_text()))

    def configure_keys(self):
        secret = base64.b64encode(KEY).decode()
        keys = [{"name": name, "secret": secret} for name in self.keys]
        rules = [{"resources": ["secrets"], "providers": [{"aescbc": {"keys": keys}}]}]
        for host in self.masters:
            self.path(host, ENCRYPTION).write_text(json.dumps({"kind": "EncryptionConfiguration", "resources": rules}))

    def rewrite_secrets(self):
        plain = object_bytes("v1", "Secret", "default", "password", str(uuid.uuid4()))
        self.put({SECRET: encrypt(SECRET.encode(), plain, KEY, name=self.keys[0])})

    def put(self, pairs):
        self.cluster.member(self.masters[2]).put(pairs)

    async def on(self, hosts, command):
        return await asyncio.gather(*(self.cluster.run(host, command) for host in hosts))

    async def start(self, host, *jobs):
        """Do what the timers would. A job that fails has recorded why."""
        starts = "".join(f"systemctl start orchestrator-{job}-demo.service || true; " for job in jobs)
        # A job starts the uploader, which must not run on into the next change, and keep the share busy.
        is_uploading = '[ "$(systemctl is-active orchestrator-upload-demo.service)" = activating ]'
        await self.cluster.run(host, f"{starts}while {is_uploading}; do sleep 0.2; done")

    async def stop_etcd(self, hosts):
        await self.on(hosts, f"mv {MANIFESTS}/etcd.yaml /root; while pgrep -x etcd >/dev/null; do sleep 0.3; done")

    async def start_etcd(self, hosts):
        await self.on(hosts, f"mv /root/etcd.yaml {MANIFESTS}")
        await self.cluster.wait_healthy(self.masters)

    def run(self, command, *, exit_code=0):
        """Run a command on the laptop, and confirm what it asks."""
        command = re.sub(r"(orchestrator (backup schedule|restore) -i demo.yml)", r"\1 --confirm demo", command)
        began_s = time.monotonic()
        ended = subprocess.run(
            ["sh", "-c", command],
            cwd=self.cluster.laptop,
            env=laptop.environment(self.cluster),
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        print(f"  $ {command}  # exit {ended.returncode}, {time.monotonic() - began_s:.1f} s", flush=True)
        assert ended.returncode == exit_code, (ended.stdout + ended.stderr)[-2500:]
        return ended.stdout
