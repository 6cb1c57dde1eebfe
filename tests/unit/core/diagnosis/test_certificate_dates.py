"""Certificates that are not valid yet, or only seem invalid to a wrong clock."""

import pytest

from orchestrator.core.checks.trust import check_certificate_expiry
from orchestrator.core.text import format_utc
from tests.support.observations import NOW_S
from tests.unit.core.diagnosis.early_certificates import DAY_S, LOG, outage
from tests.unit.core.diagnosis.outages import diagnosis, logged


@pytest.mark.parametrize(
    ("path", "command"), [("/pki/peer.crt", "kubeadm certs renew all"), ("/pki/ca.crt", "date -u")]
)
def test_early_certificate_is_named_with_its_start(path, command):
    facts = outage(path, DAY_S)
    text, next_line, _ = diagnosis(facts, symptoms=logged(LOG))

    assert f"not valid before {format_utc(NOW_S + DAY_S)}" in text
    assert path in text
    assert "keep the CAs" in text
    assert "no longer the case" not in text
    assert command in next_line
    assert [finding.severity for finding in check_certificate_expiry(facts)] == ["block"]


@pytest.mark.parametrize(
    ("offset_s", "state", "word"), [(-2 * DAY_S, "", "behind"), (400 * DAY_S, "expired", "ahead of")]
)
def test_wrong_clock_is_blamed_instead_of_the_certificates(offset_s, state, word):
    text, next_line, _ = diagnosis(outage("/pki/peer.crt", -DAY_S, offset_s, state), symptoms=logged(LOG))

    assert f"{word} the laptop's" in text
    assert "renew" not in next_line


@pytest.mark.parametrize("offset_s", [0, -1, -29])
def test_new_certificate_does_not_block_a_host_whose_clock_is_seconds_behind(offset_s):
    assert not list(check_certificate_expiry(outage("/pki/peer.crt", 0, offset_s)))
