"""The options of a run. The command line needs them long before the code that runs a plan."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class RunOptions:
    """What the operator has chosen for an attempt.

    Attributes:
        volumes_done: Confirms the pause for the persistent volumes in advance.
        limit_rate: The laptop's maximum upload rate, as typed.
        identity: Decrypts the snapshot or the archive, if the attempt has to read it.
        require_healthy: Makes a restore or a rollback fail unless the applications are confirmed to be ready.
    """

    volumes_done: bool = False
    limit_rate: str = ""
    identity: Path | None = None
    require_healthy: bool = False

    @property
    def answers(self) -> frozenset[str]:
        return frozenset(("--volumes-done",) if self.volumes_done else ())
