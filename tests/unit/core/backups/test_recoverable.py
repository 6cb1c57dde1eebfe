"""Whether today's API servers have the keys that a backup's metadata records."""

import pytest

from orchestrator.core.backups.recoverable import missing_keys
from orchestrator.core.hosts.encryption import key_fingerprints
from orchestrator.core.hosts.trust import Trust
from orchestrator.distros.encryption_file import read_encryption_rules
from tests.support import builders
from tests.support.encryption import NEW_KEY, OLD_KEY, configuration, rule
from tests.unit.core.backups.sample_schedule import backup

NAMES = ("aescbc key1", "identity")


def rules(*secrets):
    return read_encryption_rules(configuration(rule(*secrets)))


@pytest.mark.parametrize(
    ("recorded", "current", "missing"),
    [
        pytest.param(rules(OLD_KEY), rules(OLD_KEY), [], id="unchanged"),
        pytest.param(rules(OLD_KEY), rules(NEW_KEY), ["aescbc key1"], id="replaced"),
        pytest.param(rules(OLD_KEY), rules(OLD_KEY, NEW_KEY), [], id="both are listed"),
        pytest.param(None, rules(NEW_KEY), [], id="an earlier release's backup"),
    ],
)
def test_key_that_was_replaced_under_its_name_is_missing(recorded, current, missing):
    stored = backup(encryption_keys=NAMES, key_fingerprints=key_fingerprints(recorded))
    trust = Trust(encryption_keys=NAMES, encryption=current)
    facts = builders.altered(builders.masters()["master-1"], encryption="/keys.yaml", trust=trust)
    assert missing_keys(stored, [facts]) == missing
