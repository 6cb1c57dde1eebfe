"""Fixtures for the tests of the engine."""

import pytest

from tests.support.scripted_hosts import ScriptedCluster


@pytest.fixture
def cluster() -> ScriptedCluster:
    return ScriptedCluster()
