"""The laptop's wall clock can jump: forward after a sleep, and in either direction when NTP corrects it."""

from types import SimpleNamespace

import pytest

from orchestrator.adapters.clock import SystemClock


@pytest.mark.parametrize(("jump_s", "elapsed_s"), [(0, 5), (3600, 3605), (-3600, 5)])
def test_a_duration_includes_sleep_and_is_never_shortened(monkeypatch, jump_s, elapsed_s):
    def set_clocks(wall_s, monotonic_s):
        clocks = SimpleNamespace(time=lambda: wall_s, monotonic=lambda: monotonic_s)
        monkeypatch.setattr("orchestrator.adapters.clock.time", clocks)

    set_clocks(1_900_000_000, 100)
    clock = SystemClock()
    began_s = clock.steady_time()
    set_clocks(1_900_000_005 + jump_s, 105)

    assert began_s == 1_900_000_000
    assert clock.steady_time() - began_s == elapsed_s
    assert clock.time() == 1_900_000_005 + jump_s, "dates and the hosts' clock skew follow the correction"
