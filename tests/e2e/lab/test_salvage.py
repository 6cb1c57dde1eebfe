"""`salvage` when two of three masters have lost their data and there is no backup."""

from __future__ import annotations

import json
from pathlib import Path

from tests.e2e.lab.commands import each
from tests.e2e.lab.hosts import MASTERS
from tests.e2e.lab.lab import Lab
from tests.e2e.lab.laptop import Laptop

KEY, VALUE = "/registry/precious", "written last"


def test_salvage_recovers_last_write_from_survivor(fresh: Lab, laptop: Laptop, tmp_path: Path) -> None:
    fresh.put(KEY, VALUE, MASTERS[2].name)  # the other two could commit it without the survivor
    each(MASTERS[:2], lambda master: fresh.damage(master.name))
    salvaged = tmp_path / "salvaged.db"
    ended = laptop.run("salvage", "-i", fresh.inventory, "--to", salvaged, "--json")
    assert ended.code == 0, ended
    result = json.loads(ended.out)
    assert result["facts"]["host"] == MASTERS[2].name
    assert [candidate["host"] for candidate in result["candidates"]][:1] == [MASTERS[2].name]
    verified = laptop.run("snapshot", "verify", salvaged)
    assert verified.code == 0, verified
    assert VALUE.encode() in salvaged.read_bytes()
