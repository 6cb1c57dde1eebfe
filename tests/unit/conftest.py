"""Keeps this tier pure: a unit test that starts a process fails."""

import gc
import subprocess

import pytest

from tests.unit.adapters.screen.plain_screen import screen  # noqa: F401 - a fixture

# Most objects here (modules, schemas, collected tests) live until the end, and the default threshold makes the garbage
# collector scan them again and again.
gc.set_threshold(100_000)


def pytest_collection_finish():
    gc.freeze()


@pytest.fixture(autouse=True, scope="module")
def _no_processes():
    def refuse(*_, **__):
        pytest.fail("a test that starts a process belongs in tests/integration")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(subprocess.Popen, "__init__", refuse)
        yield
