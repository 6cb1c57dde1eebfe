"""Objects pickled by a scheduler or a worker are never loaded, and each task gets its own answer."""

import asyncio
import os
import pickle
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import distributed
import pytest
from distributed.protocol import dumps, loads, to_serialize
from distributed.protocol import pickle as of_dask
from distributed.protocol.serialize import ToPickle

from orchestrator.adapters.fleet.dask_workers import (
    EventlessClient,
    _TaskProcess,
    restrict_unpickling,
    restricted_loads,
)
from orchestrator.app.fleet.task import ClusterTask
from orchestrator.core.inventory.fleet import BackupPolicy
from orchestrator.core.report.fleet import ClusterResult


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


def test_stray_output_is_no_answer(tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text("print('a banner', flush=True)")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    with closing(_TaskProcess("orchestrator.app.fleet.worker")) as process:
        for name in ("first.yml", "second.yml"):
            task = ClusterTask(action="verify", inventory=str(tmp_path / name), policy=BackupPolicy(backups="none"))
            answer = process.run(f"60 {task.model_dump_json()}")
            assert ClusterResult.model_validate_json(answer).inventory == task.inventory


@pytest.mark.parametrize("answer", [b"", b"0123456789abcdef {}\n"])
def test_answer_without_the_id_of_its_task_is_refused(answer, tmp_path, monkeypatch):
    (tmp_path / "confused.py").write_text(f"import os, sys; input(); os.write(int(sys.argv[1]), {answer!r})")
    monkeypatch.chdir(tmp_path)
    with pytest.raises(RuntimeError, match="no answer to its task"):
        _TaskProcess("confused").run("task")
