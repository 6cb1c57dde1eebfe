"""Measure the peak memory needed to parse the heaviest host response that the limits allow.

Run as `python -m tests.integration.bombs NAME`. A separate process is needed because tracemalloc does not see what
pydantic and libyaml allocate.
"""

import contextlib
import importlib
import json
import re
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.cost.live_keys import read_key_page
from orchestrator.core.hosts.api_calls import read_api_response
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.outcome import MAX_OUTPUT_BYTES
from orchestrator.core.model.plan import Plan
from orchestrator.core.runs.markers import parse_action_records
from orchestrator.distros import DISTROS
from orchestrator.distros.unit import parse_environment_file, parse_service
from orchestrator.etcd.members import parse_members
from orchestrator.parse_limit import MAX_PARSE_MEMORY_BYTES, estimate_model_memory, estimate_parse_memory
from tests.support import builders
from tests.support.facts_text import facts_text
from tests.unit.distros.recordings import host, recorded


@dataclass(frozen=True)
class Bomb:
    """A generated input for a parser. ``part`` is repeated, with each `#` replaced by a unique number."""

    parse: Callable[[str], object]
    part: str
    head: str = ""
    tail: str = ""
    weigh: Callable[[bytes], int] = estimate_parse_memory

    def text(self, hundreds: int) -> bytes:
        parts = ("".join(self.part.replace("#", f"{i:05}{j:02}") for j in range(100)) for i in range(hundreds))
        return f"{self.head}{''.join(parts)}{self.tail}".encode()

    def heaviest(self) -> bytes:
        one, two = self.text(1), self.text(2)
        by_weight = (MAX_PARSE_MEMORY_BYTES - self.weigh(one)) // (self.weigh(two) - self.weigh(one))
        return self.text(min(by_weight, MAX_OUTPUT_BYTES // (len(two) - len(one))))


def check_master(fact: str, text: str) -> object:
    """Parse and check the recorded facts of a real master, with one fact replaced by ``text``."""
    facts, distro = parse_facts(facts_text(recorded("master") | {fact: text})), DISTROS["kublr"]
    views = builders.masters() | {"master-1": distro.read_volume(distro.read_host(host(), facts, 0.0), facts)}
    return check_all(builders.inventory(), builders.snapshot_facts(), views, frozenset(), RestoreMethod("manual"))


PAGE = 'HTTP/1.1 200 OK\r\n\r\n{"header":{"revision":1},"kvs":['
UNIT = "a 1 etcd 1 "
BOMBS = {
    "lines": Bomb(parse_action_records, "a b\n"),
    "objects": Bomb(partial(read_api_response, 200), '{"#":[]},', "[", "1]"),
    "keys": Bomb(lambda text: read_key_page(text.encode()), '{"key":""},', PAGE, '{"key":""}]}'),
    "members": Bomb(parse_members, "{},", "[", "{}]"),
    "plan": Bomb(
        lambda text: Plan.model_validate(json.loads(text)), "{},", '{"facts":[', "{}]}", estimate_model_memory
    ),
    "fields": Bomb(lambda text: Plan.model_validate(json.loads(text)), '"#":1,', "{", '"a":1}', estimate_model_memory),
    "emoji": Bomb(partial(check_master, "hosts"), "a" * 99, "\U0001f4a3"),
    "names": Bomb(partial(check_master, "names"), "# #\n"),
    "certificates": Bomb(partial(check_master, "needed_certificates"), "#\texpired\ta\tb\n"),
    "findings": Bomb(partial(check_master, "missing_needs"), "file /#\n"),
    "yaml": Bomb(partial(check_master, "kublr_validate"), "a,", "[", "]"),
    "value": Bomb(parse_environment_file, "a" * 99, "A="),
    "variables": Bomb(lambda text: parse_service(text, [f"A={'a' * 10_000}"]), "${A}", UNIT),
}


def main(name: str) -> None:
    importlib.import_module("orchestrator.app.runs.execute")  # a real command has loaded this module before it parses
    response = BOMBS[name].heaviest()
    with contextlib.suppress(ValueError):
        BOMBS[name].parse(response.decode())
    kib = dict(re.findall(r"(\w+):\s+(\d+) kB", Path("/proc/self/status").read_text()))
    print((int(kib["VmHWM"]) - int(kib["RssFile"])) * 1024)


if __name__ == "__main__":
    main(sys.argv[1])
