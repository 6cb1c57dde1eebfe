"""Copies a file to several hosts over SSH.

This module finds out how much of the file each host already has, and sends the rest along chains. In a chain, each host
forwards the file to the next. An interrupted copy leaves a partial file, from which the next try resumes.
"""

import itertools
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

from orchestrator.adapters.ssh.compression import BandwidthLimit
from orchestrator.adapters.ssh.errors import SshError
from orchestrator.adapters.ssh.push import PushTarget, call_part_function, count_verified_bytes
from orchestrator.adapters.ssh.relay import RelayHost, SshChainTransfer
from orchestrator.core.model.outcome import ActionOutcome, ActionResult
from orchestrator.core.runs.markers import PartialUpload
from orchestrator.core.transfer.chains import Chain
from orchestrator.core.transfer.relay import Relay
from orchestrator.ports import HostReadError, TransferJob, TransferObserver


@dataclass(slots=True)
class SshFileDistributor:
    """The SSH implementation of ``ports.FileDistributor``.

    Attributes:
        hosts: For each connected host, a function that returns its ``RelayHost``. The function may be called only after
            ``Remote.settle`` has taken over the host.
        relay: The SSH routes between the masters, and the compression to use.
    """

    hosts: Mapping[str, Callable[[], RelayHost]]
    relay: Relay
    limit: BandwidthLimit
    _try_numbers: Iterator[int] = field(default_factory=itertools.count)
    _part_paths: dict[str, str] = field(default_factory=dict)

    def is_connected(self, host: str) -> bool:
        return host in self.hosts

    async def received_bytes(self, host: str, job: TransferJob) -> int | ActionOutcome:
        """Return the number of verified bytes that the host already has, or an outcome if there is nothing to send.

        If an earlier try left a partial file, that file is renamed, so that only this try can write to it.
        """
        relay_host, path = self.hosts[host](), job.paths[host]
        part_path = self._part_paths[host] = f"{path}.part.{job.attempt}.{next(self._try_numbers)}"
        try:
            target = PushTarget(relay_host.state_dir, relay_host.run, job.attempt, path, job.sha256)
            status = await call_part_function(relay_host.shell, relay_host.functions, "part", target, part_path)
            if isinstance(status, PartialUpload) and status.sha256 == job.sha256:
                # The earlier try was interrupted between the last byte and the rename.
                status = await call_part_function(relay_host.shell, relay_host.functions, "finish", target, part_path)
            return status if isinstance(status, ActionOutcome) else await _resume_offset(job, status)
        except SshError as error:
            return ActionOutcome(ActionResult.LOST, detail=error.detail)
        except HostReadError as error:
            return ActionOutcome(ActionResult.FAILED, detail=str(error))

    async def distribute(self, chain: Chain, job: TransferJob, observer: TransferObserver) -> None:
        """Send the file along one chain, and return when no more data flows."""
        name = f"{job.attempt}-{next(self._try_numbers)}"
        await SshChainTransfer(self.hosts, self.relay, self.limit, self._part_paths, chain, job, observer, name).run()


async def _resume_offset(job: TransferJob, part: PartialUpload) -> int | ActionOutcome:
    """Return the offset at which to resume, or a failure if the host's copy is complete but has the wrong hash.

    Raises HostReadError.
    """
    offset = await count_verified_bytes(job.source, part)
    if offset == job.source.size_bytes:  # the copy matches the source, but the source is not the planned file
        return ActionOutcome(ActionResult.FAILED, detail=f"the file that arrived has sha256 {part.sha256}")
    return offset
