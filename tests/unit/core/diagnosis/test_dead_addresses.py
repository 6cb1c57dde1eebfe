"""Which keys in `masterleases` make `check` advise a repair."""

import json
from base64 import b64encode
from dataclasses import replace

import pytest

from orchestrator.core.diagnosis.dead_addresses import check_master_leases
from orchestrator.core.diagnosis.observations.host_health import read_master_leases
from tests.support.builders import altered, masters
from tests.support.observations import observations


def findings(address="10.9.9.9", lease=None, status=200, **changes):
    key = b64encode(f"/registry/masterleases/{address}".encode()).decode()
    body = {"header": {"revision": "9"}, "kvs": [{"key": key, "lease": "0" if lease is None else "7"}]}
    printed = {
        "master_leases": f"HTTP/1.0 {status} \r\n\r\n{json.dumps(body) if status == 200 else ''}",
        "master_lease_times": json.dumps({"ID": "7", **lease}) if lease else "",
    }
    found = observations({name: altered(facts, **changes) for name, facts in masters(quorum=True).items()})
    host_health = replace(found.host_health["master-1"], master_leases=read_master_leases(printed))
    return list(check_master_leases(found.with_host_health({"master-1": host_health})))


@pytest.mark.parametrize(
    ("lease", "is_named"),
    [
        pytest.param(None, True, id="no lease"),
        pytest.param({"TTL": "-1"}, True, id="a lease that etcd does not know"),
        pytest.param({"TTL": "-900", "grantedTTL": "15"}, True, id="never revoked"),
        pytest.param({"TTL": "-1", "grantedTTL": "15"}, False, id="about to be revoked"),
        pytest.param({"TTL": "9223372036", "grantedTTL": "15"}, False, id="during an election"),
        pytest.param({}, False, id="no answer about the lease"),
    ],
)
def test_only_a_key_that_will_not_expire_is_reported(lease, is_named):
    assert bool(findings(lease=lease)) is is_named


def test_key_that_does_no_harm_is_not_named():
    assert not findings("10.20.0.12")
    assert not findings(flags=(("endpoint-reconciler-type", "none"),))


def test_unreadable_keys_are_reported_as_not_checked():
    (finding,) = findings(status=404)
    assert not finding.checked
