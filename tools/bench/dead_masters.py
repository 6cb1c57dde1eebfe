"""A case of `make bench-disaster`: two of three masters drop all packets, and there is no backup."""

import shlex
import time
from pathlib import Path

from harness.commands import LabError
from harness.laptop import FinishedCommand, Laptop, Process
from harness.real.cluster import RealCluster

_DROP_ALL = "iptables -I INPUT ! -i lo -j DROP"
_SSH_RULE = "INPUT -p tcp --dport 22 -j ACCEPT"
_WAITING_NOTES = ("connecting to", "verifying that there is no response")
"""What `restore` prints before it waits for silent hosts."""


def measure_dead_masters(real: RealCluster, laptop: Laptop) -> list[str]:
    """Return the lines of the result. The cluster is left with one master. Raises LabError."""
    survivor, *dead = (host.name for host in real.hosts.masters)
    backup = ("backup", "-i", real.inventory, "--to", laptop.home / "unseen-by-check")
    _time(laptop, 0, *backup)  # warms the caches
    all_up_s, _ = _time(laptop, 0, *backup)
    real.machines.shell(dead[0], _DROP_ALL)
    real.wait(lambda: bool(real.etcdctl("get", "health", host=survivor)), "a leader among the others")
    one_off_s, _ = _time(laptop, 0, *backup)

    real.machines.shell(dead[1], _DROP_ALL)
    real.wait(lambda: not real.ready(survivor), "the outage")
    refused_s = _time_check_without_waiting(real, laptop, dead)
    check_s, checked = _time(laptop, 4, "check", "-i", real.inventory)
    suggestion = checked.out.rpartition("if lost for good: ")[2]
    restore_s, restore_waited_s = _time_restore(real, laptop, suggestion, dead)
    real.wait(lambda: real.ready(survivor), "the API server")
    return [
        f"backup with one master off: {one_off_s - all_up_s:.1f} s more than {all_up_s:.1f} s",
        f"two dead masters: check {check_s:.1f} s, and the restore that it suggests {restore_s:.1f} s",
        f"of that, only waiting: {max(0, check_s - refused_s) + restore_waited_s:.1f} s",
    ]


def _time(laptop: Laptop, expected_code: int, *arguments: str | Path) -> tuple[float, FinishedCommand]:
    started_s = time.monotonic()
    ended = laptop.run(*arguments)
    if ended.code != expected_code:
        raise LabError(str(ended))
    return time.monotonic() - started_s, ended


def _time_check_without_waiting(real: RealCluster, laptop: Laptop, dead: list[str]) -> float:
    """Time `check` while the dead masters refuse SSH at once."""
    for host in dead:
        real.machines.shell(host, f"systemctl stop ssh && iptables -I {_SSH_RULE}")
    took_s, _ = _time(laptop, 4, "check", "-i", real.inventory)
    for host in dead:
        real.machines.shell(host, f"iptables -D {_SSH_RULE}")
    return took_s


def _time_restore(real: RealCluster, laptop: Laptop, suggestion: str, dead: list[str]) -> tuple[float, float]:
    """Run the suggested restore. Return its time, and the part that it spent after a note about waiting."""
    if "--salvage" not in suggestion:
        raise LabError(f"check suggests no salvage: {suggestion}")
    answers = ["--confirm", real.machines.name, *(f"--destroyed={host}" for host in dead)]
    started_s = time.monotonic()
    with laptop.start(*shlex.split(suggestion)[1:], *answers, logs_steps=False) as process:
        waited_s = _sample_waiting(process)
        ended = process.end()
    if ended.code != 0:
        raise LabError(str(ended))
    return time.monotonic() - started_s, waited_s


def _sample_waiting(process: Process) -> float:
    waited_s = 0.0
    while process.popen.poll() is None:
        sampled_s = time.monotonic()
        last_line = process.progress_output.rstrip().rpartition("\n")[2]
        time.sleep(0.1)
        if any(note in last_line for note in _WAITING_NOTES):
            waited_s += time.monotonic() - sampled_s
    return waited_s
