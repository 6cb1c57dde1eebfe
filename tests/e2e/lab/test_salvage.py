"""Two of three masters are gone, and there is no backup."""

from __future__ import annotations

import json
from pathlib import Path

from tests.e2e.lab.commands import each
from tests.e2e.lab.hosts import MASTERS
from tests.e2e.lab.lab import Lab
from tests.e2e.lab.laptop import Laptop

KEY, VALUE = "/registry/precious", "written last"


def test_survivor_gives_the_last_write(fresh: Lab, laptop: Laptop, tmp_path: Path) -> None:
    fresh.put(KEY, VALUE, MASTERS[2].name)  # the other two could commit it without the survivor
    each(MASTERS[:2], lambda master: fresh.damage(master.name))
    salvaged = tmp_path / "salvaged.db"
    made = laptop.run("salvage", "-i", fresh.inventory, "--to", salvaged, "--json")
    assert made.code == 0, made
    told = json.loads(made.out)
    assert told["facts"]["host"] == MASTERS[2].name
    assert [it["host"] for it in told["candidates"]][:1] == [MASTERS[2].name]
    shown = laptop.run("snapshot", "verify", salvaged)
    assert shown.code == 0, shown
    assert VALUE.encode() in salvaged.read_bytes()
