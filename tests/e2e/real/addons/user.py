"""A user who knows nothing about the cluster, and does what the output says."""

import json
import re
import shlex
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass

from harness.commands import each
from harness.laptop import Laptop
from harness.real.cluster import RealCluster
from tests.e2e.real.other_cluster import paste


@dataclass
class User:
    real: RealCluster
    laptop: Laptop

    @property
    def confirmation(self):
        return "--confirm", self.real.machines.name

    def back_up(self):
        """Return the options that restore the new backup."""
        folder = self.laptop.home / "backup"
        self.laptop.json("backup", "-i", self.real.inventory, "--to", folder)
        return "-i", self.real.inventory, "--snapshot", max(folder.glob("*.db"))

    def next_arguments(self, ended):
        arguments = shlex.split(ended.next_step)[1:]
        return arguments if "--confirm" in arguments else [*arguments, *self.confirmation]

    def follow(self, ended):
        return self.laptop.json(*self.next_arguments(ended))

    def shell(self, command):
        return paste(self.real, command, within_s=660)

    def release(self, result, databases):
        """Run the result's commands, and return the names of the databases that were fenced."""
        advice = {entry["meaning"]: entry["command"] for entry in result["held_back"]}
        fenced = [database for database in databases if any(f"/{database.name} is fenced" in text for text in advice)]
        each(fenced, lambda database: self._unfence(database, advice))
        each(databases, lambda database: database.wait_healthy())
        return {database.name for database in fenced}

    def _unfence(self, database, advice):
        (compare,) = (command for text, command in advice.items() if f"/{database.name} is fenced" in text)
        positions = {}

        def shows_all():
            positions.update(read_positions(self.shell(f"sleep 2; {compare}")))
            return len(positions) == database.instances

        self.real.wait(shows_all, f"positions of {database.name}")
        chosen = max(positions, key=positions.get)
        print(f"chose {chosen} from {positions}")
        (promote,) = (command for text, command in advice.items() if f"chose {chosen}," in text)
        with ThreadPoolExecutor() as threads:
            released = threads.submit(lambda: (self.shell(promote), database.wait_healthy()))
            while wait([released], timeout=2).not_done:
                assert database.hosts_with_primary() in ([], [database.host_of(chosen)])
        released.result()
        assert database.hosts_with_primary() == [database.host_of(chosen)]


def read_positions(text):
    for pod, role, timeline, high, low in re.findall(r"(?m)^(\S+) (\w+) timeline (\d+) .* (\w+)/(\w+)$", text):
        yield pod, (int(timeline), role == "primary", int(high, 16), int(low, 16))
    for pod, status in re.findall(r'(?m)^(\S+) +(\{.*"timeline".*)$', text):
        member = json.loads(status)
        yield pod, (member["timeline"], member["xlog_location"])
