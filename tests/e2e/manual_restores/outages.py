"""`outages NAME DIRECTORY`, in the demo's namespaces: outages in which the obvious advice is wrong."""

import asyncio
import sys
from pathlib import Path

from tests.e2e.manual_restores.procedures import parse_state
from tests.e2e.manual_restores.trial import AFTER, SETTLE_S, TLS, Trial
from tools.demo.host_files import ETCD_DIRECTORY
from tools.demo.hosts import BIN_DIRECTORY, host_path

ETCDCTL = f"{ETCD_DIRECTORY}/etcdctl {TLS}"
NOTIFY_SYSTEMCTL = f"""#!/bin/sh
# Stand-in for Type=notify: a start of etcd ends when etcd has a quorum, or else fails.
{BIN_DIRECTORY}/systemctl-simple "$@" || exit
case $* in
*--no-block*) ;;
*start\\ etcd*) {ETCDCTL} --dial-timeout 10s --command-timeout 10s endpoint health ;;
esac
"""


class Outage(Trial):
    def __init__(self, directory):
        super().__init__(parse_state("systemd/3-of-3/after-stop"), directory)

    async def start(self):
        await self._boot()
        await self._back_up()

    def _init(self):
        self._shell(f"orchestrator init root@{self.masters[0].address} --name demo -o demo.yml")

    async def _on(self, hosts, script):
        await asyncio.gather(*(self.cluster.run(host, script) for host in hosts))

    async def _assert_nothing_is_lost(self):
        await self.cluster.wait_healthy(self.masters)
        assert all(AFTER in keys for keys in self._served())

    async def stopped_units(self):
        """Every member's unit is stopped, and has `Type=notify`."""
        self._init()
        await self._on(self.masters, "systemctl stop etcd")
        for host in self.masters:
            program = host_path(self.site, host, f"{BIN_DIRECTORY}/systemctl")
            simple = program.rename(f"{program}-simple")
            program.with_name("systemctl-slow").rename(f"{simple}-slow")
            program.write_text(NOTIFY_SYSTEMCTL)
            program.chmod(0o755)

        self._shell(self._check()["next"])
        await self._assert_nothing_is_lost()

    async def new_addresses(self):
        """The member list has addresses that no host has. The hosts' settings are right."""
        client = self.cluster.member(self.masters[-1])
        members = client.call("/v3/cluster/member/list", {})["members"]
        for number, member in enumerate(sorted(members, key=lambda member: member["name"])):
            url = f"https://{self.site.subnet}.{111 + number}:2380"
            client.call("/v3/cluster/member/update", {"ID": member["ID"], "peerURLs": [url]})
        await asyncio.sleep(1)
        # etcd would meet its peers under their first names while it replays its WAL, so those must go too.
        edits = " ".join(f"-e s/{self.site.peer_name(host)}/{host.address}/g" for host in self.masters)
        await self._on(self.masters, f"sed -i {edits} /etc/systemd/system/etcd.service /etc/systemd/etcd.properties")
        await self._on(self.masters, "echo 127.0.0.1 localhost >/etc/hosts; systemctl restart etcd")
        await asyncio.sleep(SETTLE_S)

        self._init()
        result = self._check()
        assert "Return to the old address" in result["diagnosis"]
        self._shell(f"{result['choices']['to keep the new addresses']} --confirm demo")
        await self._assert_nothing_is_lost()

    async def joined_by_hand(self):
        """A restore excludes two masters. They join again without a run, and then lose power."""
        first, *others = self.masters
        self._init()
        await self._on(others, "systemctl disable --now etcd")
        options = " ".join(f"--without {host.name} --destroyed {host.name}" for host in others)
        async with self.cluster.without_power(others[0]), self.cluster.without_power(others[1]):
            self._shell(f"orchestrator restore -i demo.yml --salvage {options} --confirm demo")
        for host in others:
            await self._join_by_hand(first, host)
        await self.cluster.wait_healthy(self.masters)

        async with self.cluster.without_power(others[0]), self.cluster.without_power(others[1]):
            await asyncio.sleep(SETTLE_S)
            result = self._check()
        assert "Power on or reconnect master-2, master-3" in result["diagnosis"]
        assert "never start" not in result["diagnosis"]
        await self._assert_nothing_is_lost()

    async def _join_by_hand(self, sponsor, host):
        await self.cluster.wait_for_ssh(host)
        url = f"https://{self.site.peer_name(host)}:2380"
        add = f"until {ETCDCTL} member add {host.member} --peer-urls {url}; do sleep 1; done"
        printed = (await self.cluster.run(sponsor, add)).replace('"', "").splitlines()
        settings = "".join(f"Environment={line}\n" for line in printed if line.startswith("ETCD_INITIAL_CLUSTER"))
        unit = host_path(self.site, host, "/etc/systemd/system/etcd.service")
        unit.write_text(unit.read_text().replace("[Install]", f"{settings}[Install]"))
        await self.cluster.run(host, "rm -r /var/lib/etcd/member && systemctl enable --now etcd")
        await self.cluster.wait_healthy([host])


async def run(name, directory):
    outage = Outage(directory)
    await outage.start()
    await getattr(outage, name)()


if __name__ == "__main__":
    asyncio.run(run(sys.argv[1], Path(sys.argv[2])))
