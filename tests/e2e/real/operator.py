"""An operator who does only what the commands print, and remembers each acknowledged write."""

import json
import re
import shlex
from dataclasses import dataclass, field
from typing import Any
from uuid import uuid4

from harness.commands import run, wait
from harness.laptop import Laptop
from harness.real.cluster import RealCluster
from harness.real.hosts import log_progress

SHOWS_WITHIN_S = 180.0


@dataclass
class Operator:
    real: RealCluster
    laptop: Laptop
    written: set[str] = field(default_factory=set)
    report: dict[str, Any] = field(default_factory=dict)

    def write(self, host: str = "") -> None:
        """Create an object through one API server. A try can fail while the members elect a leader."""

        def is_acknowledged() -> bool:
            name = f"outage-{uuid4()}"
            self.real.kubectl("create", "configmap", name, host=host)
            self.written.add(f"default/{name}")
            return True

        self.real.wait(is_acknowledged, "acknowledged write")

    def check_until(self, verdict: str, words: str) -> None:
        """Repeat `check`, as a fault or a repair takes time to show. Meanwhile, no advice may replace sound data."""

        def is_reported() -> bool:
            self.report = json.loads(self.laptop.run("check", "-i", self.real.inventory, "--json").out)
            given = self.report["state"]["verdict"]
            log_progress(f"{given}: {self.report['diagnosis']} next: {self.report['next']}")
            assert given not in {"join", "remove-member", "restore"} - {verdict}, self.report
            return given == verdict and words in self.report["diagnosis"]

        wait(is_reported, f"verdict {verdict} with {words!r}", SHOWS_WITHIN_S)

    def run_next(self) -> str:
        """Run the printed command, which must succeed. `--confirm` stands in for the answer to its prompt."""
        program, *arguments = shlex.split(self.report["next"])
        if program != "orchestrator":
            return run(["sh", "-c", self.report["next"]], within_s=SHOWS_WITHIN_S)
        ended = self.laptop.run(*arguments, "--confirm", self.real.machines.name)
        assert ended.code == 0, ended
        return ended.out

    def run_screen(self) -> None:
        """Run each command for a host as the screen has it."""
        ended = self.laptop.run("check", "-i", self.real.inventory, "--require-healthy")
        assert ended.code == 3, ended
        commands = re.findall(r"(?m)^(?:next|then): (ssh (?:.*\\\n)*.*)", ended.out)
        assert commands, ended
        for command in commands:
            run(["sh", "-c", command], within_s=SHOWS_WITHIN_S)

    def assert_recovered(self) -> None:
        self.check_until("none", f"needed: {len(self.real.hosts.masters)} member")
        self.real.wait_healthy()
        self.write()
        for host in self.real.hosts.servers:
            assert self.written <= self.real.objects("configmaps", host.name).keys(), host.name
