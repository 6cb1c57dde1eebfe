"""The program that runs a laptop's hook, and leaves the files that `hook_process` reads. Arguments: NAME HOOK...

It is no shell script, because dash drops the variables whose names are not identifiers. It imports nothing from the
package, which may be replaced during a run. A full disk must not keep the hook from running, so a failed write is
ignored.
"""

import fcntl
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

_NOT_STARTED, _TIMED_OUT, _SIGNALLED = 127, 124, 128


def _lock(path: str) -> tuple[int, ...]:
    """Return the descriptor that holds the lock, if the disk and its filesystem allow one."""
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT, 0o600)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
    except OSError:
        return ()
    return (descriptor,)


def _start_watcher(group: int) -> int:
    """Fork a process outside the group, which holds the lock until the group is gone. Return its id."""
    if watcher := os.fork():
        os.setpgid(watcher, watcher)
        return watcher
    with suppress(ProcessLookupError):
        while True:
            with suppress(PermissionError):  # its processes belong to another user, as under sudo
                os.killpg(group, 0)
            time.sleep(0.2)
    os._exit(0)


def _write(path: str, text: str) -> None:
    with suppress(OSError):
        Path(path).write_text(f"{text}\n", encoding="ascii")


def _supervise(name: str, *argv: str) -> int:
    group = os.getpid()
    lock = _lock(f"{name}.pid")
    watcher = _start_watcher(group)

    def record_ids() -> None:
        _write(f"{name}.pid", f"{group} {os.getpid()}")

    try:
        # The hook holds the lock too, in case somebody kills every Python process.
        status = subprocess.call(argv, pass_fds=lock, preexec_fn=record_ids)
    except OSError as error:
        sys.stderr.write(f"cannot start {argv[0]}: {error.strerror}\n")
        status = _NOT_STARTED
    if status < 0:
        status = _SIGNALLED - status
    _write(f"{name}.exit", str(status))
    if status != _TIMED_OUT and status <= _SIGNALLED:  # what is left of the group is a daemon
        os.kill(watcher, signal.SIGKILL)
        os.waitpid(watcher, 0)
    return status


if __name__ == "__main__":
    sys.exit(_supervise(*sys.argv[1:]))
