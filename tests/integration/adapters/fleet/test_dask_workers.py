"""Objects pickled by a scheduler or a worker are never loaded."""

import asyncio
import os
import pickle
from collections.abc import Callable
from pathlib import Path

import distributed
import pytest
from distributed.protocol import dumps, loads, to_serialize
from distributed.protocol import pickle as of_dask
from distributed.protocol.serialize import ToPickle

from orchestrator.adapters.fleet.dask_workers import EventlessClient, restrict_unpickling, restricted_loads


class Trap:
    """An object that creates a directory when it is unpickled."""

    def __reduce__(self) -> tuple[Callable[[str], None], tuple[str]]:
        return os.mkdir, ("sprung",)


@pytest.mark.parametrize("wrap", [ToPickle, to_serialize])
def test_objects_are_refused(wrap: Callable[[Trap], object], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    sent = dumps({"answer": wrap(Trap())})
    monkeypatch.setattr(of_dask, "loads", restricted_loads)
    with pytest.raises(TypeError, match=r"refused to load posix\.mkdir"):
        loads(sent)
    assert list(tmp_path.iterdir()) == []


def test_errors_arrive_as_bytes(monkeypatch: pytest.MonkeyPatch) -> None:
    sent = dumps({"exception": to_serialize(b"KilledWorker")})
    monkeypatch.setattr(of_dask, "loads", restricted_loads)
    assert loads(sent) == {"exception": b"KilledWorker"}


def test_client_has_no_event_handlers_and_refuses_a_result_type(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The scheduler passes on the pickled type that a worker reports for its result."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(of_dask, "loads", of_dask.loads)  # restores both after the test
    monkeypatch.setattr("distributed.client.loads", of_dask.loads)

    async def receive() -> None:
        async with (
            distributed.Scheduler(host="127.0.0.1", port=0, dashboard_address="127.0.0.1:0") as scheduler,
            EventlessClient(scheduler.address, asynchronous=True, set_as_default=False) as client,
        ):
            assert client._event_handlers == {}
            restrict_unpickling()
            future = distributed.Future("task", client)
            client._handle_key_in_memory(key=future.key, type=pickle.dumps(Trap()))
            assert future.done()

    asyncio.run(receive())
    assert list(tmp_path.iterdir()) == []
