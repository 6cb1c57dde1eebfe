"""The identifiers of runs, attempts and the laptop, and the directories in which the laptop stores runs."""

import getpass
import re
import secrets
import socket
from pathlib import Path

import platformdirs

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.runs.journal import FileJournal


def new_run_id(clock: SystemClock) -> str:
    """Return a new run id, which consists of the current time and four hex digits and is a valid file name."""
    return f"{clock.now_utc().replace('-', '').replace(':', '').lower()}-{secrets.token_hex(2)}"


def new_attempt_name(number: int) -> str:
    """Return `NUMBER-NONCE`. The nonce tells two attempts apart if two laptops choose the same number."""
    return f"{number}-{secrets.token_hex(3)}"


def laptop_name() -> str:
    """Return USER@HOST, which identifies this laptop to other operators.

    The name is written into JSON files on the hosts, so characters that would need escaping there are replaced.
    """
    return re.sub(r"[^A-Za-z0-9@._-]", "_", f"{getpass.getuser()}@{socket.gethostname()}")


def state_directory() -> Path:
    return platformdirs.user_state_path("orchestrator")


def cluster_directory(cluster: str) -> Path:
    """Return a cluster's directory on the laptop, which has a subdirectory for each run."""
    return state_directory() / cluster


def local_run_directory(cluster: str, run: str) -> Path:
    return cluster_directory(cluster) / run


def open_journal(cluster: str, run: str, clock: SystemClock) -> FileJournal:
    """Open the journal of a run, which is the laptop's log of the run's events."""
    return FileJournal(local_run_directory(cluster, run), clock.now_utc)
