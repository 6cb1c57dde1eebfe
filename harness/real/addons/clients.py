"""Control the client on each worker (image/client.py), and evaluate its log. Times are those of `logs.now_s`."""

import json
import math
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from harness.commands import LabError, run
from harness.real.addons.databases import Database
from harness.real.addons.install import WORKERS
from harness.real.addons.web import Web
from harness.real.applications.logs import now_s
from harness.real.cluster import RealCluster

_FOLDER = "/var/lib/real/clients"


@dataclass(frozen=True, slots=True)
class Request:
    """It has either an ``error`` or a ``response``, which is the inserted row's id or the web server's version."""

    host: str
    target: str
    started_s: float
    ended_s: float
    response: str | None = None
    error: str | None = None


@dataclass(frozen=True, slots=True)
class Clients:
    """Only ``start`` and ``stop`` need all workers to be powered on."""

    real: RealCluster

    def start(self, *targets: Database | Web) -> None:
        """Clear the logs, call only these targets from now on, and wait until every worker has reached each."""
        self._set_targets({target.name: target.url for target in targets})
        for host in WORKERS:
            self.real.machines.shell(host, f"rm -f {_FOLDER}/log && touch {_FOLDER}/log")
        self.wait_served(*targets)

    def stop(self) -> None:
        """Stop sending requests. The logs remain."""
        self._set_targets({})

    def wait_served(self, *targets: Database | Web, workers: tuple[str, ...] = WORKERS) -> None:
        """Wait until a new request from each of the workers to each target has succeeded."""
        since_s = now_s()
        wanted = {(host, target.name) for host in workers for target in targets}

        def is_served() -> bool:
            time.sleep(1)  # reading the logs takes CPU time
            served = {(request.host, request.target) for request in self.requests(since_s) if not request.error}
            return wanted <= served

        self.real.wait(is_served, "successful request from every client")

    def requests(self, since_s: float = 0, until_s: float = math.inf) -> list[Request]:
        """Return the finished requests that started in the window, oldest first."""
        logged = [request for host in WORKERS for request in self._read_log(host)]
        logged.sort(key=lambda request: request.started_s)
        return [request for request in logged if since_s <= request.started_s < until_s]

    def acknowledged_inserts(self, database: Database, since_s: float = 0) -> list[Request]:
        inserts = [request for request in self.requests(since_s) if request.target == database.name]
        return [insert for insert in inserts if not insert.error]

    def lost_inserts(self, database: Database) -> list[Request]:
        """Return the acknowledged inserts that the primary does not have. The clients may still be running."""
        acknowledged = self.acknowledged_inserts(database)
        rows = set(database.sql("SELECT id FROM inserts"))
        return [insert for insert in acknowledged if insert.response not in rows]

    def failed_seconds(self, since_s: float = 0, until_s: float = math.inf) -> dict[str, int]:
        """Return, for each target called in the window, the number of seconds in which a failed request started."""
        failures: dict[str, set[int]] = {}
        for request in self.requests(since_s, until_s):
            seconds = failures.setdefault(request.target, set())
            if request.error:
                seconds.add(int(request.started_s))
        return {target: len(seconds) for target, seconds in failures.items()}

    def _set_targets(self, urls: dict[str, str]) -> None:
        replace = f"cd {_FOLDER} && cat >targets.new && mv targets.new targets"
        for host in WORKERS:
            self.real.machines.shell(host, replace, json.dumps(urls).encode())

    def _read_log(self, host: str) -> list[Request]:
        machines = self.real.machines
        try:
            text = machines.read(host, f"{_FOLDER}/log").decode()
        except LabError:  # the host is powered off
            with tempfile.TemporaryDirectory() as folder:
                run(["docker", "cp", f"{machines.container(host)}:{_FOLDER}/log", folder])
                text = (Path(folder) / "log").read_text()
        complete_lines = text.split("\n")[:-1]
        return [Request(host, **json.loads(line)) for line in complete_lines]
