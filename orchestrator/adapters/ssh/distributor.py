"""Copies a file to several hosts over SSH: finds out how much of it each host has, and sends the rest along chains."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from orchestrator.adapters.ssh.compression import Limit
from orchestrator.adapters.ssh.connection import NoAnswerError
from orchestrator.adapters.ssh.push import Target, ask_host, verified
from orchestrator.adapters.ssh.relay import Carry, End
from orchestrator.core.model.outcome import ActionOutcome, ActionResult
from orchestrator.core.runs.markers import Part
from orchestrator.core.transfer.chains import Chain
from orchestrator.core.transfer.relay import Relay
from orchestrator.ports import HostReadError, TransferJob, TransferObserver


@dataclass(slots=True)
class SshCarrier:
    """The SSH implementation of ``ports.FileDistributor``.

    Attributes:
        hosts: For each connected host, a function that returns its ``RelayHost``. Call it only after the host has been
            settled, which binds the host to a run.
        relay: The links between the masters, and the compression to use.
        limit: The limit on the laptop's upload bandwidth.
    """

    ends: Mapping[str, Callable[[], End]]
    relay: Relay
    limit: Limit
    _try_numbers: itertools.count[int] = field(default_factory=itertools.count)
    _part_paths: dict[str, str] = field(default_factory=dict)

    def is_connected(self, host: str) -> bool:
        """Return whether there is a connection to the host."""
        return host in self.ends

    async def received_bytes(self, host: str, load: TransferJob) -> int | ActionOutcome:
        """Return the number of verified bytes that the host already has, or an outcome if there is nothing to send.

        As in a push to a single host, the partial file of an earlier try is taken over under a new name.
        """
        relay_host, path = self.ends[host](), load.paths[host]
        part_path = self._part_paths[host] = f"{path}.part.{load.attempt}.{next(self._try_numbers)}"
        try:
            target = Target(relay_host.state, relay_host.run, load.attempt, path, load.sha256)
            status = await ask_host(relay_host.shell, relay_host.functions, "part", target, part_path)
            if isinstance(status, Part) and status.sha256 == load.sha256:
                # The earlier try was interrupted between the last byte and the rename.
                status = await ask_host(relay_host.shell, relay_host.functions, "finish", target, part_path)
            return status if isinstance(status, ActionOutcome) else await _resume_offset(load, status)
        except NoAnswerError as error:
            return ActionOutcome(ActionResult.LOST, detail=error.detail)
        except HostReadError as error:
            return ActionOutcome(ActionResult.FAILED, detail=str(error))

    async def distribute(self, chain: Chain, load: TransferJob, witness: TransferObserver) -> None:
        """Send the file along one chain, and return when no more data flows."""
        name = f"{load.attempt}-{next(self._try_numbers)}"
        await Carry(self.ends, self.relay, self.limit, self._part_paths, chain, load, witness, name).run()


async def _resume_offset(job: TransferJob, part: Part) -> int | ActionOutcome:
    """Return the offset to resume from, or a failure if the host has a whole but wrong file. Raises HostReadError."""
    offset = await verified(job.source, part)
    if offset == job.source.size_bytes:  # complete, but not the file that the plan was made from
        return ActionOutcome(ActionResult.FAILED, detail=f"the file that arrived has sha256 {part.sha256}")
    return offset
