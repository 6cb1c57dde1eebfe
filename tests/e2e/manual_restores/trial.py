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
from tests.e2e.manual_restores.layouts import CONTROL_PLANE, LAYOUTS, speed_up_standins
from tests.e2e.manual_restores.operator import MAX_COMMANDS, chosen_command
from tests.e2e.manual_restores.procedures import MANIFESTS, RESET, SCOPES, SECOND_ATTEMPT, parse_state
from tools.demo import laptop
from tools.demo.cluster import Cluster, hosts
from tools.demo.etcd import MemberUnavailableError
from tools.demo.host_files import CERTIFICATES, ETCD_DIRECTORY
from tools.demo.hosts import NamespaceSite, host_path

BEFORE = "/registry/configmaps/default/before-the-backup"
AFTER = "/registry/configmaps/default/after-the-backup"
BETWEEN = "/registry/configmaps/default/between-the-attempts"
OTHER_POD = """kind: Pod
metadata:
  name: balancer
spec:
  containers:
  - name: balancer
"""
RECORD = "first-check.json.gz"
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
        self.options = "--snapshot backup.db" if "snapshot" in state.twists else ""

    async def run(self):
        await self._boot()
        await self._back_up()
        await asyncio.gather(*map(self._follow_guide, self.changed))
        await self._make_it_worse()
        await asyncio.sleep(SETTLE_S)
        self._shell(f"orchestrator init root@{self.masters[0].address} --name demo -o demo.yml {self.options}")
        recorder = f"PYTHONPATH={laptop.PROJECT} {sys.executable} -m tests.e2e.manual_restores.recording {RECORD}"
        result = self._check(recorder)
        # If all masters serve the snapshot as one cluster, the operator has done what they set out to do.
        is_restored = all(member["serves"] for member in result["state"]["members"]) and AFTER not in self._served()[0]
        is_restored = is_restored and BEFORE in self._served()[0] and "reset" not in self.state.twists
        empty = self._databases(b"") - self._databases(BEFORE.encode())

        await self._follow_advice(result)

        assert self._databases(b"") - self._databases(BEFORE.encode()) <= empty, "an empty cluster was started"
        assert self._is_on_disk(AFTER), "the newest data was destroyed"
        assert self._is_on_disk(BETWEEN) or "again" not in self.state.twists, "the first attempt was destroyed"
        if "other-pod" in self.state.twists:
            for host in self.changed:
                await self.cluster.run(host, f"ls {MANIFESTS}/balancer.yaml")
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
            self._set_up_host(host_path(self.site, host, "/"))
            host_path(self.site, host, "/etc/hosts").write_text(f"127.0.0.1 localhost\n{names}")
        await self.cluster.switch_on()
        await self.cluster.wait_healthy(self.masters)

    def _set_up_host(self, root):
        LAYOUTS[self.state.procedure](root)

    async def _back_up(self):
        first = self.masters[0]
        member = self.cluster.member(first)
        namespace = object_bytes("v1", "Namespace", "", "kube-system", str(uuid.uuid4()))
        member.put({"/registry/namespaces/kube-system": namespace, BEFORE: b"{}"})
        for host in self.masters:
            node = node_bytes(host.name, True, datetime.now(UTC), address=host.address, labels=(CONTROL_PLANE,))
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
        if "other-pod" in self.state.twists:
            host_path(self.site, host, f"{MANIFESTS}/balancer.yaml").write_text(OTHER_POD)
        await self.cluster.run(host, f"{variables}\n{self.state.script}")

    async def _make_it_worse(self):
        if "again" in self.state.twists:
            await asyncio.sleep(SETTLE_S)
            await self.cluster.wait_healthy(self.changed)
            self.cluster.member(self.masters[0]).put({BETWEEN: b"{}"})
            script = f"PATH={ETCD_DIRECTORY}:$PATH; {SECOND_ATTEMPT}"
            await asyncio.gather(*(self.cluster.run(host, script) for host in self.changed))
        if "reset" in self.state.twists:
            await asyncio.gather(*(self.cluster.run(host, RESET) for host in self.masters[1:]))
            self.masters = self.masters[:1]  # these hosts have no kubeadm with which to join again

    def _check(self, program="orchestrator"):
        result = json.loads(self._shell(f"{program} check -i demo.yml --json {self.options}", may_fail=True))
        print(result["diagnosis"], result["choices"], flush=True)
        return result

    async def _follow_advice(self, result):
        idle_checks = 0
        commands = 2
        while commands <= MAX_COMMANDS:
            command = chosen_command(result, "after-the-backup", "demo")
            is_out_of_reach = "reset" in self.state.twists and (command or "").startswith("orchestrator join")
            if command and not is_out_of_reach:
                self._shell(command)
                commands += 2
            elif "No restore is needed" in result["diagnosis"] and await self._is_serving():
                print(f"{commands} commands", flush=True)
                return
            else:  # a service may still be starting
                idle_checks += 1
                assert idle_checks < 4, f"no way on: {result['next']} {result['findings']}"
            restarts = command is None or "start" in command or "may restart" in result["diagnosis"]
            await asyncio.sleep(SETTLE_S if restarts else 0)
            result = self._check()
        raise AssertionError(f"the advice needs more than {MAX_COMMANDS} commands")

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

    def _is_on_disk(self, key):
        wals = self.site.folder.glob("hosts/*/var/lib/etcd*/**/*.wal")
        return self._databases(key.encode()) or any(key.encode() in wal.read_bytes() for wal in wals)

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


if __name__ == "__main__":
    asyncio.run(Trial(parse_state(sys.argv[1]), Path(sys.argv[2])).run())
