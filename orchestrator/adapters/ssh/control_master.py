"""Reaches hosts through the operator's open `ssh` session on a bastion (ssh_config(5), ControlMaster)."""

import asyncio
import logging
import math
import shlex
import subprocess
import time
from pathlib import Path

from orchestrator.adapters.ssh.config import HostSettings

log = logging.getLogger(__name__)

_RECHECK_S = 1.0
"""How long one test of the session counts, so that hosts that connect together share it."""


class ControlMaster:
    """The session at a bastion's ControlPath. It may be opened or closed at any time."""

    def __init__(self, bastion: HostSettings, timeout_s: float) -> None:
        self._bastion = bastion
        self._timeout_s = timeout_s
        self._lock = asyncio.Lock()
        self._tested_at_s = -math.inf
        self._works = False

    async def command_to(self, host: HostSettings) -> str | None:
        """Return a ProxyCommand that reaches the host through the session, or None if no session works."""
        if not self._bastion.control_path:
            return None
        async with self._lock:
            if time.monotonic() > self._tested_at_s + _RECHECK_S:
                self._works = await asyncio.to_thread(self._test)
                self._tested_at_s = time.monotonic()
        return shlex.join(self._argv("-W", f"[{host.hostname}]:{host.port}")) if self._works else None

    def _test(self) -> bool:
        try:
            if not Path(self._bastion.control_path).is_socket():
                return False
            # `-O check` asks only the local process, which outlives a change of network. A request for an unknown
            # subsystem makes the bastion itself respond, and runs nothing there.
            self._run([*self._argv("-s"), "orchestrator-ping"])
            return self._run(self._argv("-O", "check")) == 0
        except (OSError, subprocess.TimeoutExpired) as error:
            log.info("the ssh session at %s is not usable: %s", self._bastion.control_path, error)
            return False

    def _run(self, argv: list[str]) -> int:
        nothing = subprocess.DEVNULL
        return subprocess.call(argv, stdin=nothing, stdout=nothing, stderr=nothing, timeout=self._timeout_s)

    def _argv(self, *options: str) -> list[str]:
        path = self._bastion.control_path.replace("%", "%%")
        # If the session has ended, `ssh` would log in by itself. The failing ProxyCommand prevents that.
        return ["ssh", "-F", "none", "-S", path, "-o", "ProxyCommand=false", *options, "--", self._bastion.hostname]
