"""`lost_snap NAMED_BY DIRECTORY`, in the demo's namespaces: Kublr's members lose `snap` soon after a restore.

The data is in a subdirectory of the volume, which either the `manifest` or the image's `script` names.
"""

import asyncio
import sys
from pathlib import Path

from tests.e2e.manual_restores.procedures import parse_state
from tests.e2e.manual_restores.trial import BEFORE, SETTLE_S, Trial
from tools.demo.host_files import DATA
from tools.demo.hosts import host_path

MEMBER = f"{DATA}/db/member"
_SETTING = "    - name: ETCD_DATA_DIR\n      value: /var/lib/etcd\n"


class LostSnap(Trial):
    def __init__(self, named_by, directory):
        super().__init__(parse_state("kublr/1-of-3/after-stop-kubelet"), directory)
        self.named_by = named_by

    def _set_up_host(self, root):
        manifest = root / "etc/kubernetes/manifests/etcd.manifest"
        settings = _SETTING.replace("ETCD_DATA_DIR", "DATA_VOLUME")
        if self.named_by == "manifest":
            settings += _SETTING.replace("/etcd\n", "/etcd/db\n")
        else:
            (script,) = root.glob("var/lib/docker/images/etcd_*/bin/etcd-pod")
            script.write_text(script.read_text().replace("set -u\n", "set -u\nexport ETCD_DATA_DIR=$DATA_VOLUME/db\n"))
        manifest.write_text(manifest.read_text().replace(_SETTING, settings))

    async def run(self):
        await self._boot()
        await self._back_up()
        self._shell(f"orchestrator init root@{self.masters[0].address} --name demo -o demo.yml")
        self._shell("orchestrator restore -i demo.yml --snapshot backup.db --override quorum-healthy --confirm demo")

        await self._delete(f"{MEMBER}/snap", self.masters[1:2])
        (join,) = self._advice()
        assert join.startswith(f"orchestrator join -i demo.yml {self.masters[1].name}")
        self._shell(f"{join} --confirm demo")
        await self._assert_data_is_in_subdirectory()

        await self._delete(f"{MEMBER}/snap", self.masters)
        self.options = "--snapshot backup.db"
        (restore,) = (command for command in self._advice() if "--salvage" not in command)
        assert restore.startswith("orchestrator restore ")
        self._shell(f"{restore} --confirm demo")
        await self._assert_data_is_in_subdirectory()

    async def _delete(self, path, hosts):
        """Delete the path under a running etcd, which then starts again."""
        script = f"rm -r {path}; docker stop -t 0 $(docker ps -q --filter name=k8s_etcd)"
        await asyncio.gather(*(self.cluster.run(host, script) for host in hosts))
        await asyncio.sleep(3 * SETTLE_S)

    def _advice(self):
        result = self._check()
        return list(filter(None, (result["next"], *result["choices"].values())))

    async def _assert_data_is_in_subdirectory(self):
        await self.cluster.wait_healthy(self.masters)
        assert all(BEFORE in keys for keys in self._served())
        for host in self.masters:
            assert BEFORE.encode() in host_path(self.site, host, f"{MEMBER}/snap/db").read_bytes()
            assert not host_path(self.site, host, f"{DATA}/member").exists()


if __name__ == "__main__":
    asyncio.run(LostSnap(sys.argv[1], Path(sys.argv[2])).run())
