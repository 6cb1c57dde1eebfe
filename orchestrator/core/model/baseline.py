"""What the masters had when a plan was made. `core.checks.stale_plan` compares it with what they have later."""

from pydantic import Field

from orchestrator.frozen import Frozen


class DataChange(Frozen):
    """A step with which a run has changed a host's data or files."""

    run: str
    step: str


class DirectoryId(Frozen):
    """Tells a directory from another one that takes its place. ``inode`` includes the birth time, where it is known."""

    path: str
    inode: str


class Baseline(Frozen):
    """The data on which a plan is based.

    Attributes:
        changes: What earlier runs had changed.
        data: The `member` directory of each master whose data is not expected to change.
    """

    changes: tuple[DataChange, ...] = ()
    data: dict[str, DirectoryId] = Field(default_factory=dict)
