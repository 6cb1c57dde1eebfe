"""Remember on the laptop that a run has ended with exit code 21, so that `resume` finds it without its id.

A script may run `restore || resume`, or `join || resume`. If that command fails before its run begins, `resume` must
not succeed by checking an older run. So such a command first ends every reminder. The run's id always works.
"""

from contextlib import suppress

from orchestrator.app.session.ids import cluster_directory, local_run_directory, state_directory

_REMINDER = "awaits-operator"


def remember_ending(cluster: str, run: str, *, awaits_operator: bool) -> None:
    reminder = local_run_directory(cluster, run) / _REMINDER
    with suppress(OSError):  # a full disk must not change the result
        if awaits_operator:
            reminder.touch(0o600)
        else:
            reminder.unlink()


def awaited_runs(cluster: str) -> set[str]:
    return {reminder.parent.name for reminder in cluster_directory(cluster).glob(f"*/{_REMINDER}")}


def forget_awaited_runs() -> None:
    """Cover all clusters, because a command may fail before it reads its inventory."""
    for reminder in state_directory().glob(f"*/*/{_REMINDER}"):
        with suppress(OSError):
            reminder.unlink()
