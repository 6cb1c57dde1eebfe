"""What a scheduler or a worker sends is text, never an object that this program loads."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

import pytest
from distributed.protocol import dumps, loads, to_serialize
from distributed.protocol import pickle as of_dask
from distributed.protocol.serialize import ToPickle

from orchestrator.adapters.dask_workers import load_bytes


class Trap:
    """Whoever loads it makes a folder."""

    def __reduce__(self) -> tuple[Callable[[str], None], tuple[str]]:
        return os.mkdir, ("sprung",)


@pytest.mark.parametrize("wrap", [ToPickle, to_serialize])
def test_objects_are_refused(wrap: Callable[[Trap], object], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    sent = dumps({"answer": wrap(Trap())})
    monkeypatch.setattr(of_dask, "loads", load_bytes)
    with pytest.raises(TypeError, match=r"refused to load posix\.mkdir"):
        loads(sent)
    assert list(tmp_path.iterdir()) == []


def test_errors_arrive_as_bytes(monkeypatch: pytest.MonkeyPatch) -> None:
    sent = dumps({"exception": to_serialize(b"KilledWorker")})
    monkeypatch.setattr(of_dask, "loads", load_bytes)
    assert loads(sent) == {"exception": b"KilledWorker"}
