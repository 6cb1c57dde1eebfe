"""`trial STATE DIRECTORY`, in the demo's namespaces: leave a guide unfinished, and then run only printed commands."""

import asyncio
import json
import os
import subprocess
import sys
import time
import uuid
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from harness.kubernetes_objects import node_bytes, object_bytes
from tests.e2e.manual_restores.layouts import LAYOUTS, speed_up_standins
from tests.e2e.manual_restores.procedures import SCOPES, STATES
from tools.demo import laptop
from tools.demo.cluster import Cluster, hosts
from tools.demo.etcd import MemberUnavailableError
from tools.demo.host_files import CERTIFICATES, ETCD_DIRECTORY
from tools.demo.hosts import NamespaceSite, host_path

BEFORE = "/registry/configmaps/default/before-the-backup"
AFTER = "/registry/configmaps/default/after-the-backup"
MAX_COMMANDS = 12
SETTLE_S = 6
TLS = f"--cacert {CERTIFICATES}/ca.crt --cert {CERTIFICATES}/etcd/client.crt --key {CERTIFICATES}/etcd/client.key"


class Trial:
    def __init__(self, state, directory):
        self.state = state
        changed, count = SCOPES[state.scope]
        self.site = NamespaceSite(directory, hosts(NamespaceSite.subnet, count, workers=0))
        self.cluster = Cluster(self.site)
        self.masters = self.cluster.masters
        self.changed = self.masters[:changed]

    async def run(self):
        await self._boot()
        await self._back_up()
        await asyncio.gather(*map(self._follow_guide, self.changed))
        await asyncio.sleep(SETTLE_S)
        self._shell(f"orchestrator init root@{self.masters[0].address} --name demo -o demo.yml --snapshot backup.db")
        result = self._check()
        served = self._served()
        # If most masters serve the snapshot, the operator has done what they set out to do.
        is_restored = 2 * served.count({BEFORE}) > len(served)
        empty = self._databases(b"") - self._databases(BEFORE.encode())

        await self._follow_advice(result)

        assert self._databases(b"") - self._databases(BEFORE.encode()) <= empty, "an empty cluster was started"
        assert self._databases(AFTER.encode()), "the newest data was destroyed"
        for keys in self._served():
            assert BEFORE in keys, "the cluster is empty"
            assert AFTER in keys or is_restored, "the newest write is lost"
        await self._assert_safe_to_restart()

    async def _boot(self):
        self.cluster.create()
        laptop.install_commands(self.cluster)
        names = "".join(f"{host.address} {self.site.peer_name(host)}\n" for host in self.masters)
        for host in self.masters:
            speed_up_standins(host_path(self.site, host, "/"))
            LAYOUTS[self.state.procedure](host_path(self.site, host, "/"))
            host_path(self.site, host, "/etc/hosts").write_text(f"127.0.0.1 localhost\n{names}")
        await self.cluster.switch_on()
        await self.cluster.wait_healthy(self.masters)

    async def _back_up(self):
        first = self.masters[0]
        member = self.cluster.member(first)
        namespace = object_bytes("v1", "Namespace", "", "kube-system", str(uuid.uuid4()))
        member.put({"/registry/namespaces/kube-system": namespace, BEFORE: b"{}"})
        for host in self.masters:
            node = node_bytes(host.name, True, datetime.now(UTC), address=host.address)
            member.put({f"/registry/minions/{host.name}": node})
        await self.cluster.run(first, f"{ETCD_DIRECTORY}/etcdctl {TLS} snapshot save /root/backup.db")
        backup = host_path(self.site, first, "/root/backup.db").read_bytes()
        for directory in (self.cluster.laptop, *(host_path(self.site, host, "/root") for host in self.masters)):
            (directory / "backup.db").write_bytes(backup)
        member.put({AFTER: b"{}"})
        await asyncio.sleep(1)

    async def _follow_guide(self, host):
        urls = {other.member: f"https://{self.site.peer_name(other)}:2380" for other in self.masters}
        cluster = ",".join(map("=".join, urls.items()))
        variables = f"PATH={ETCD_DIRECTORY}:$PATH MEMBER={host.member} CLUSTER={cluster} PEER_URL={urls[host.member]}"
        await self.cluster.run(host, f"{variables}\n{self.state.script}")

    def _check(self):
        result = json.loads(self._shell("orchestrator check -i demo.yml --json", may_fail=True))
        print(result["diagnosis"], result["choices"], flush=True)
        return result

    async def _follow_advice(self, result):
        idle_checks = 0
        for _ in range(MAX_COMMANDS):
            command = _chosen_command(result)
            if command:
                others = [other for label, other in result["choices"].items() if label.startswith("also on")]
                self._shell(" && ".join((command, *others)))
            elif "No restore is needed" in result["diagnosis"] and await self._is_serving():
                return
            else:  # a service may still be starting
                idle_checks += 1
                assert idle_checks < 4, f"no way on: {result['next']} {result['findings']}"
            await asyncio.sleep(SETTLE_S if "start" in (command or "start") else 0)
            result = self._check()
        raise AssertionError("the advice does not end")

    def _shell(self, command, *, may_fail=False):
        began_s = time.monotonic()
        environment = laptop.environment(self.cluster)
        if program := os.environ.get("LAPTOP_PROGRAM"):
            environment["PATH"] = f"{Path(program).parent}:{environment['PATH']}"
        ended = subprocess.run(
            ["sh", "-c", command],
            cwd=self.cluster.laptop,
            env=environment,
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        print(f"$ {command}  # {time.monotonic() - began_s:.0f} s", flush=True)
        assert ended.returncode == 0 or may_fail, (ended.stdout + ended.stderr)[-1500:]
        return ended.stdout

    def _served(self):
        """Return our keys on each member. A member without a quorum has none."""
        served = []
        for host in self.masters:
            served.append(set())
            with suppress(MemberUnavailableError):
                self.cluster.member(host).revision()
                served[-1] = set(self.cluster.member(host).pairs("/registry/configmaps/"))
        return served

    async def _is_serving(self):
        query = f"curl -sm 5 --cacert {CERTIFICATES}/ca.crt https://127.0.0.1:6443/readyz || true"
        return set(await asyncio.gather(*(self.cluster.run(host, query) for host in self.masters))) == {"ok"}

    def _databases(self, text):
        """Return the inodes of the databases that have the text. A run's copy of the old data is not a new cluster."""
        files = [
            file for place in ("var/lib/etcd*", "mnt") for file in self.site.folder.glob(f"hosts/*/{place}/**/snap/db")
        ]
        return {file.stat().st_ino for file in files if text in file.read_bytes() and (text or ".kr-" not in str(file))}

    async def _assert_safe_to_restart(self):
        """All members form one cluster, and run on the data that their next start opens."""
        directory = "$(sed -n 's# *path: \\(/var/lib/etcd.*\\|/mnt/.*\\)#\\1#p' /etc/kubernetes/manifests/etcd.*)"
        script = f'data={directory}; cd "${{data:-/var/lib/etcd}}" && ls member/snap/db && [ ! -e restore.db ]'
        for host in self.masters:
            assert len(self.cluster.member(host).call("/v3/cluster/member/list", {})["members"]) == len(self.masters)
            answer = await self.cluster.run(host, f"{script} && ! flock -n member/snap/db true; echo $?")
            assert answer.split()[-1] == "0", f"the next start of {host.name} opens other data"


def _chosen_command(result):
    """Return the command that changes something, if any. Among offers, the operator keeps their old directory."""
    offers = [command for label, command in result["choices"].items() if label.startswith("to keep")]
    command = result["next"] or min(offers, key=lambda offer: "restored" in offer or "old" not in offer, default="")
    if command.startswith(("orchestrator restore", "orchestrator join")):
        return f"{command} --confirm demo"
    is_change = any(word in command for word in ("mv ", "install ", "start ", "stop ", "etcdctl"))
    return command if is_change or "Take a backup" in result["diagnosis"] else None


if __name__ == "__main__":
    asyncio.run(Trial(STATES[sys.argv[1]], Path(sys.argv[2])).run())
