"""The SSH adapter's own error."""

from orchestrator.core.model.outcome import Failure, Output
from orchestrator.errors import NextStep


class SshError(Exception):
    """A command could not be run on a host, or its output did not arrive.

    This error never leaves the SSH adapter. The methods that implement the interfaces in `ports` convert it to a return
    value.
    """

    def __init__(
        self, failure: Failure, detail: str, *, is_final: bool = False, next_step: NextStep | None = None
    ) -> None:
        super().__init__(detail)
        self.failure = failure
        self.detail = detail
        self.is_final = is_final
        self.next_step = next_step

    def to_output(self) -> Output:
        return Output(None, failure=self.failure, detail=self.detail, is_final=self.is_final, next_step=self.next_step)


class ShellStartTimeoutError(SshError):
    """sudo or the login shell hangs, which a new connection would not change."""


class NoGreetingError(SshError):
    """sshd has greeted none of a login's tries in time."""


def is_worth_retrying(error: BaseException) -> bool:
    """Return whether a retry can help. A broken network may recover, but a refused login stays refused."""
    return isinstance(error, SshError) and error.failure is Failure.UNREACHABLE
