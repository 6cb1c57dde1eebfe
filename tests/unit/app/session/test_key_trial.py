"""Keys are tried on stored objects as an API server would try them, whatever their names say."""

import pytest

from orchestrator.adapters.objects.at_rest import parse_keys
from orchestrator.app.session.key_trial import EncryptedValues
from orchestrator.core.checks.key_trial import KeyFault, check_readable, check_stays_readable
from orchestrator.core.model.finding import Severity
from tests.support.encryption import NEW_KEY, OLD_KEY, configuration, encrypt, rule

VALUE_FIELD = b"\x2a"


def stored(secrets_by_path, provider="aescbc"):
    values = EncryptedValues("/registry")
    for path, secret in secrets_by_path.items():
        value = encrypt(path.encode(), b"k8s\0", secret, provider)
        values.add(path.encode(), memoryview(VALUE_FIELD + bytes([len(value)]) + value), 1)
    return values


def unreadable(values, *rules):
    return values.unreadable_with(parse_keys(configuration(*rules).encode(), "keys.yaml"))


@pytest.mark.parametrize("provider", ["aescbc", "aesgcm", "secretbox"])
def test_other_key_of_the_same_name_blocks_until_both_are_listed(provider):
    values = stored({"/registry/secrets/shop/a": NEW_KEY, "/registry/secrets/shop/b": OLD_KEY}, provider)
    (finding,) = check_readable("master-1", "the snapshot", unreadable(values, rule(NEW_KEY, provider=provider)))
    assert f"{provider} key1" in finding.what
    assert "1 object, such as /registry/secrets/shop/b" in finding.what
    assert not unreadable(values, rule(OLD_KEY, NEW_KEY, provider=provider))


def test_wrong_aescbc_key_garbles_some_objects_if_it_is_listed_first():
    values = stored({f"/registry/secrets/shop/{number}": OLD_KEY for number in range(1000)})
    garbled = unreadable(values, rule(NEW_KEY, OLD_KEY))
    assert {each.fault for each in garbled} == {KeyFault.GARBLED}
    (finding,) = check_readable("master-1", "the snapshot", garbled)
    assert "the key that wrote the snapshot first" in finding.remedy
    assert not unreadable(values, rule(OLD_KEY, NEW_KEY))


def test_key_counts_only_for_the_resources_of_its_rule():
    values = stored({"/registry/secrets/shop/a": OLD_KEY, "/registry/configmaps/shop/a": NEW_KEY})
    assert not unreadable(values, rule(OLD_KEY), rule(NEW_KEY, resource="*.*"))
    assert len(unreadable(values, rule(NEW_KEY), rule(OLD_KEY, resource="*.*"))) == 2


@pytest.mark.parametrize(
    ("stray", "rules", "severity", "words"),
    [
        ("a.io/widgets/shop/b", [rule(NEW_KEY, resource="*.*")], Severity.WARN, "stay unreadable"),
        ("secrets/shop/b", [rule(NEW_KEY, resource="*.*")], Severity.BLOCK, "if that key is lost"),
        ("a.io/widgets/shop/b", [rule(NEW_KEY), rule(b"x" * 32, resource="*.a.io")], Severity.BLOCK, "list two keys"),
    ],
)
def test_object_that_was_unreadable_already_blocks_only_if_an_api_server_needs_it(stray, rules, severity, words):
    values = stored({"/registry/secrets/shop/a": NEW_KEY, f"/registry/{stray}": OLD_KEY})
    (finding,) = check_readable("master-1", "the snapshot", unreadable(values, *rules))
    assert finding.severity is severity
    assert words in finding.remedy


def test_objects_of_another_cluster_in_the_same_etcd_are_not_tried():
    assert not unreadable(stored({"/registry-b/secrets/shop/a": OLD_KEY}), rule(NEW_KEY))


@pytest.mark.parametrize(("written_with", "is_refused"), [((OLD_KEY,), False), ((OLD_KEY, NEW_KEY), True)])
def test_change_of_keys_is_refused_only_if_it_loses_readable_objects(written_with, is_refused):
    secrets = (b"x" * 32, *written_with)
    values = stored({f"/registry/secrets/shop/{number}": secret for number, secret in enumerate(secrets)})
    findings = check_stays_readable("master-1", unreadable(values, rule(NEW_KEY)), unreadable(values, rule(OLD_KEY)))
    assert any(findings) == is_refused
