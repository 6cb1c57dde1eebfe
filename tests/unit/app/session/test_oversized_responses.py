"""A response that is too expensive to parse fails only the host that sent it."""

from collections.abc import AsyncIterator
from dataclasses import dataclass
from hashlib import sha256
from typing import cast

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.app.objects.api_servers import HostApiClient
from orchestrator.app.runs.history import read_plans
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.api_calls import ApiAccess, ApiRequest
from orchestrator.core.model.outcome import Command, Failure, Output
from orchestrator.distros import DISTROS
from orchestrator.engine.observe import read_text
from orchestrator.errors import HaltedError
from orchestrator.frozen import canonical_json
from orchestrator.ports import Connections, HostReadError, Remote, Reporter
from tests.support import builders
from tests.support.facts_text import facts_text

PLAN = builders.plan()
LIGHT = canonical_json(PLAN).encode()
HEAVY = LIGHT + b"\n" * 1_000_000


@dataclass(frozen=True)
class Master:
    """A host with one file, and with objects so large that a response can hold only one."""

    file: bytes = b""
    name: str = "master"

    async def read(self, path: str, most_bytes: int = 0) -> AsyncIterator[bytes]:
        if len(self.file) > most_bytes:
            raise HostReadError(f"{path} is longer than expected")
        yield self.file

    async def query(self, command: Command) -> Output:
        _, _, path, *more = command.values["requests"].split()
        output = facts_text({"readyz": "ok", "answers": f'{{"path":"{path}"}}200'})
        return Output(None, failure=Failure.TOO_LONG) if more else Output(0, output.encode())


def cluster_with(files: dict[str, bytes]) -> Cluster:
    return Cluster(
        inventory=builders.inventory(),
        distro=DISTROS["kublr"],
        scripts=builders.scripts(),
        connections=Connections({name: cast(Remote, Master(file)) for name, file in files.items()}),
        clock=SystemClock(),
        reporter=cast(Reporter, None),
    )


@pytest.mark.parametrize("others", [LIGHT, HEAVY, HEAVY + b" "], ids=["light", "the same", "as heavy"])
async def test_heavy_plan_is_read_only_if_other_masters_have_heavy_plans(others: bytes) -> None:
    files = {"master-1": HEAVY, "master-2": others, "master-3": others}
    hashes = {name: sha256(file).hexdigest() for name, file in files.items()}
    plans = await read_plans(cluster_with(files), PLAN.run, hashes)
    assert list(plans.values()) == [None if others is LIGHT else PLAN, PLAN, PLAN]


async def test_heavy_file_is_refused() -> None:
    with pytest.raises(HostReadError, match="MiB of memory"):
        await read_text(cast(Remote, Master(HEAVY)), "attempt")


async def test_large_objects_are_fetched_in_separate_batches() -> None:
    api, paths = (
        HostApiClient(cluster_with({"master-1": b""}), "master-1", ApiAccess(6443, ("::1",), "/conf")),
        ["/a", "/b", "/c"],
    )
    assert [
        response.body["path"] for response in await api.send_requests([ApiRequest("GET", path) for path in paths])
    ] == paths


async def test_oversized_plan_of_an_older_release_is_read() -> None:
    file = LIGHT + b" " * (33 << 20)
    files = dict.fromkeys(PLAN.masters, file)
    plans = await read_plans(cluster_with(files), PLAN.run, dict.fromkeys(files, sha256(file).hexdigest()))
    assert plans["master-1"] == PLAN


async def test_unreadable_plan_is_not_taken_for_a_run_that_has_not_started() -> None:
    with pytest.raises(HaltedError, match="exists, but cannot be read"):
        await read_plans(cluster_with({"master-1": LIGHT}), PLAN.run, {"master-1": "another hash"})
