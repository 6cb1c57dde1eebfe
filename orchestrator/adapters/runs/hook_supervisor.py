"""The program that runs a laptop's hook, and leaves the files that `hook_process` reads. Arguments: NAME HOOK...

The hook leads a process group of its own, which it may signal. This program exits with the hook's status, but its
child does the work: after a kill, that child stays until the hook's group is gone. SIGUSR1 and SIGUSR2 report a
timeout, and reach that group as SIGTERM and SIGKILL. Other signals leave the hook alone.

It is no shell script, because dash drops the variables whose names are not identifiers. It imports nothing from the
package, which may be replaced during a run. A full disk must not keep the hook from running, so a failed write is
ignored.
"""

import ctypes
import fcntl
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

_NOT_STARTED, _TIMED_OUT, _SIGNALLED = 127, 124, 128
_PR_SET_CHILD_SUBREAPER = 36
_FORWARDED: dict[int, int] = {signal.SIGUSR1: signal.SIGTERM, signal.SIGUSR2: signal.SIGKILL}


def _lock(path: str) -> tuple[int, ...]:
    """Return the descriptor that holds the lock, if the disk and its filesystem allow one."""
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT, 0o600)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
    except OSError:
        return ()
    return (descriptor,)


def _write(path: str, text: str) -> None:
    with suppress(OSError):
        Path(path).write_text(f"{text}\n", encoding="ascii")


def _wait_for_hook(hook: int) -> int:
    """Return the status that a shell would report. After a timeout, even a clean exit is no success."""
    has_timed_out = False

    def forward(number: int, _frame: object) -> None:
        nonlocal has_timed_out
        has_timed_out = True
        with suppress(ProcessLookupError, PermissionError):  # it has just ended, or runs under sudo
            os.killpg(hook, _FORWARDED[number])

    for number in _FORWARDED:
        signal.signal(number, forward)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _FORWARDED)
    pid = 0
    while pid != hook:  # any other is an orphan of the hook
        pid, wait_status = os.wait()
    if has_timed_out:
        return _TIMED_OUT
    status = os.waitstatus_to_exitcode(wait_status)
    return _SIGNALLED - status if status < 0 else status


def _wait_for_group(group: int) -> None:
    with suppress(ProcessLookupError):
        while True:
            with suppress(ChildProcessError):
                while os.waitpid(-1, os.WNOHANG)[0]:
                    pass
            with suppress(PermissionError):  # its processes belong to another user, as under sudo
                os.killpg(group, 0)
            time.sleep(0.05)


def _supervise(parent: int, name: str, *argv: str) -> None:
    """Run the hook, and write its status to the pipe ``parent``."""
    if sys.platform == "linux":  # the first process of a container may reap no orphans
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1))
    lock = _lock(f"{name}.pid")

    def prepare() -> None:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _FORWARDED)
        _write(f"{name}.pid", f"{os.getpgrp()} {os.getpid()}")

    try:
        # The hook holds the lock too, in case somebody kills every Python process.
        hook = subprocess.Popen(argv, pass_fds=lock, start_new_session=True, preexec_fn=prepare)
        status = _wait_for_hook(hook.pid)
    except OSError as error:
        sys.stderr.write(f"cannot start {argv[0]}: {error.strerror}\n")
        status = _NOT_STARTED
    _write(f"{name}.exit", str(status))
    # This process has the other end of the pipe too, so the write succeeds even if the parent was killed.
    os.write(parent, bytes([status]))
    if status == _TIMED_OUT or status > _SIGNALLED:  # otherwise, what is left of the group is a daemon
        _wait_for_group(hook.pid)


def _main(name: str, *argv: str) -> int:
    signal.pthread_sigmask(signal.SIG_BLOCK, _FORWARDED)  # a timeout waits until there is a hook to stop
    reading, writing = os.pipe()
    if os.fork() == 0:
        _supervise(writing, name, *argv)
        os._exit(0)
    os.close(writing)
    status = os.read(reading, 1)
    return status[0] if status else _SIGNALLED + signal.SIGKILL


if __name__ == "__main__":
    sys.exit(_main(*sys.argv[1:]))
