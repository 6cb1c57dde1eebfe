"""Unfinished manual restores get the advice that has led to a serving cluster when their facts were recorded.

After a change of that advice, run its states again: `RECORD=yes STATES='...' make full-manual-restores`.
"""

import gzip
import json

import pytest

from tests.e2e.manual_restores.recording import RECORDS, replay


@pytest.mark.parametrize("file", sorted(RECORDS.iterdir()), ids=lambda file: file.name.removesuffix(".json.gz"))
def test_recorded_state_gets_its_proven_advice(file):
    recorded = json.loads(gzip.decompress(file.read_bytes()))
    assert replay(recorded["input"]) == recorded["advice"]
