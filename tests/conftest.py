"""Settings and fixtures for all test tiers."""

import gc
import os
import signal

import pytest
from hypothesis import HealthCheck, settings
from pydantic import BaseModel

from harness import programs
from orchestrator.frozen import Frozen
from tests.support.screens import clock, printed  # noqa: F401 - fixtures

pytest.register_assert_rewrite("tests.e2e.lab.scene")

# A shell starts background processes with SIGINT ignored, and every process that a test starts would inherit that. If
# `make test` itself runs in the background, a test that sends SIGINT would then wait forever.
signal.signal(signal.SIGINT, signal.default_int_handler)
if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:  # the same under nohup; a handler is not inherited
    signal.signal(signal.SIGHUP, lambda *_: None)

os.umask(0o022)  # tests compare the modes of files
os.environ["PATH"] = programs.search_path()
os.environ[programs.upstream.SITE_VARIABLE] = "off"  # `make programs` may download from GitHub; a test may not

# Use the same examples in every run, however busy the machine is. `make fuzz` searches for new ones.
settings.register_profile(
    "steady", max_examples=30, deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("steady")


def _copy_known_fields(model, *, update=None, deep=False):
    """mypy does not read the tests, and pydantic would accept a misspelt field, so that a case would test nothing."""
    if update and (unknown := update.keys() - type(model).model_fields.keys()):
        raise TypeError(f"{type(model).__name__} has no field {', '.join(sorted(unknown))}")
    return BaseModel.model_copy(model, update=update, deep=deep)


Frozen.model_copy = _copy_known_fields


def pytest_sessionstart():
    gc.disable()  # imports and test items live to the end, and scanning them is slow


def pytest_collection_finish():
    gc.freeze()
    gc.enable()


def pytest_addoption(parser):
    parser.addoption("--every-shell", action="store_true", help="test each host script with every shell")
    parser.addoption("--all-points", action="store_true", help="simulate a fault at every point, not at a sample")


@pytest.fixture(scope="session")
def swift(tmp_path_factory):
    """An object store with a bucket `backups`, in which each test has its own prefix."""
    from tests.integration.ssh.swift import Swift

    server = Swift(tmp_path_factory.mktemp("swift"))
    try:
        server.start()
        server.make_bucket("backups")
        yield server
    finally:
        server.stop()


@pytest.fixture(scope="session", autouse=True)
def _private_state(tmp_path_factory):
    """Keep the commands' debug logs out of the developer's home."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("state")))
        yield
