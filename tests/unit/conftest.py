"""Keeps this tier pure: a unit test that starts a process fails."""

import subprocess

import pytest

from tests.unit.adapters.screen.plain_screen import screen  # noqa: F401 - a fixture


@pytest.fixture(autouse=True)
def _no_processes(monkeypatch):
    def refuse(*_, **__):
        pytest.fail("a test that starts a process belongs in tests/integration")

    monkeypatch.setattr(subprocess.Popen, "__init__", refuse)
