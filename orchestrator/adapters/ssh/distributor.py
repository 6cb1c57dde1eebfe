"""Implements ``ports.Carrier`` over SSH: asks each host what it has of a file, and carries the file along chains."""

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
    """Implements ``ports.Carrier``. ``ends`` has every open host, once it is settled."""

    ends: Mapping[str, Callable[[], End]]
    relay: Relay
    limit: Limit
    _tries: itertools.count[int] = field(default_factory=itertools.count)
    _parts: dict[str, str] = field(default_factory=dict)

    def is_connected(self, host: str) -> bool:
        return host in self.ends

    async def received_bytes(self, host: str, load: TransferJob) -> int | ActionOutcome:
        """Take over the part of an older try under a new name, as in a push to one host."""
        end, path = self.ends[host](), load.paths[host]
        part = self._parts[host] = f"{path}.part.{load.attempt}.{next(self._tries)}"
        try:
            target = Target(end.state, end.run, load.attempt, path, load.sha256)
            have = await ask_host(end.shell, end.functions, "part", target, part)
            if isinstance(have, Part) and have.sha256 == load.sha256:  # cut between the last byte and the rename
                have = await ask_host(end.shell, end.functions, "finish", target, part)
            return have if isinstance(have, ActionOutcome) else await _offset(load, have)
        except NoAnswerError as error:
            return ActionOutcome(ActionResult.LOST, detail=error.detail)
        except HostReadError as error:
            return ActionOutcome(ActionResult.FAILED, detail=str(error))

    async def distribute(self, chain: Chain, load: TransferJob, witness: TransferObserver) -> None:
        name = f"{load.attempt}-{next(self._tries)}"
        await Carry(self.ends, self.relay, self.limit, self._parts, chain, load, witness, name).run()


async def _offset(load: TransferJob, part: Part) -> int | ActionOutcome:
    """Return the offset to resume from. Raises HostError."""
    offset = await verified(load.source, part)
    if offset == load.source.size_bytes:  # complete, but not the file that the plan was made from
        return ActionOutcome(ActionResult.FAILED, detail=f"the file that arrived has sha256 {part.sha256}")
    return offset
