"""The baseline: a restore without faults, simulated once."""

from __future__ import annotations

from functools import cache

from tests.sim.story import Story, tell


@cache
def undisturbed() -> Story:
    return tell()
