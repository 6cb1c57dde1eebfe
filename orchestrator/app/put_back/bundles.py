"""Send each host its files from a secrets archive. `resume` derives them again, because no plan has secrets."""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import override

from orchestrator.adapters.push_source import BytesSource
from orchestrator.adapters.stores.archive import write_host_archive
from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.session.session import Session
from orchestrator.app.sources.archives import Archive, open_archive
from orchestrator.core.backups.host_files import HostFile
from orchestrator.core.model.plan import Plan, Push
from orchestrator.errors import UsageError
from orchestrator.ports import PushSource


@dataclass
class BundleRun(RunExtension):
    """A run whose pushes are bundles: the files of one host. The archive is decrypted only once for all hosts."""

    _bundles: dict[str, bytes] = field(default_factory=dict, repr=False)

    @override
    async def open_push(self, push: Push, session: Session) -> PushSource | None:
        async with self.lock:
            if not self._bundles:
                archive = await self.archive()
                contents = map(write_host_archive, self.files(archive).values())
                self._bundles = {hashlib.sha256(content).hexdigest(): content for content in contents}
        if push.sha256 not in self._bundles:
            raise UsageError(f"{self.plan.archive_address} has changed: it is not the archive of run {self.plan.run}")
        return BytesSource(self._bundles[push.sha256])

    async def archive(self) -> Archive:
        return await open_archive(self.plan.archive_address, self.identity, self.cluster)

    def files(self, archive: Archive) -> Mapping[str, tuple[HostFile, ...]]:
        return unchanged_files(self.plan, archive)


def unchanged_files(plan: Plan, archive: Archive) -> dict[str, tuple[HostFile, ...]]:
    names = {host.name for host in plan.inventory.hosts_to_stop}
    return {name: files for name, files in archive.files.items() if name in names}
