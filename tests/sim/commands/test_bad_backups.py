"""`plan` and `rehearse` get the same backups, and agree. A rollback also needs the keys of its data."""

from hashlib import sha256

import pytest

from harness.wal import base_buckets, snapshot_bytes
from orchestrator.app.rehearsal.backup_checks import check_backup
from orchestrator.app.runs.options import RunOptions
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.stored_runs.undo import UndoRequest, undo_run
from orchestrator.core.checks import blockers
from orchestrator.core.hosts.trust import Trust
from orchestrator.core.model.replay import UNCONFIRMED_TRANSACTION
from orchestrator.distros.encryption_file import read_encryption_rules
from orchestrator.errors import NotConfirmedError, RefusedError
from orchestrator.etcd.history import KeyVersion
from tests.sim.commands.at_rest import print_on_hosts
from tests.sim.commands.site import simulate
from tests.support.encryption import NEW_KEY, OLD_KEY, configuration, encrypt, rule
from tests.support.facts_text import facts_text

SECRET = b"/registry/secrets/shop/password"
NAMESPACE = (b"/registry/namespaces/shop", b'{"metadata":{"name":"shop"}}')
ENCRYPTED = (NAMESPACE, (SECRET, encrypt(SECRET, b"k8s\0", OLD_KEY)))
UNCONFIRMED = {"values": [NAMESPACE], "transaction": UNCONFIRMED_TRANSACTION}
OWN_MEMBER = [(b"1", b'{"name":"etcd0","peerURLs":["https://etcd0.kublr.local:2380"]}')]
OTHER_MEMBER = [(b"1", b'{"name":"default","peerURLs":["http://localhost:2380"]}')]


def give_keys(site, *rules):
    text = configuration(*rules)
    site.facts.update(encryption="/keys.yaml", trust=Trust(encryption=read_encryption_rules(text)))
    return print_on_hosts(site, "recover/keys.sh", text)


def write_backup(site, values, members=OWN_MEMBER, version=b"3.5.0", transaction=5):
    body = snapshot_bytes(base_buckets(values, members=members, cluster=[(b"clusterVersion", version)]), transaction)
    (site.directory / "backup.db").write_bytes(body + sha256(body).digest())


async def rehearse(site):
    path = site.directory / "backup.db"
    source = ReadableSnapshot(path, str(path))
    return await site._run(lambda _, session: check_backup(source, None, session), None)


@pytest.mark.parametrize(
    ("backup", "keys", "words"),
    [
        pytest.param({"values": ()}, rule(OLD_KEY), "no Kubernetes objects", id="empty"),
        pytest.param({"values": [(b"/service/db/leader", b"a")]}, rule(OLD_KEY), "no Kubernetes", id="Patroni's"),
        pytest.param({"values": [NAMESPACE], "members": OTHER_MEMBER}, rule(OLD_KEY), "members", id="other cluster"),
        pytest.param({"values": [NAMESPACE], "version": b"3.7.0"}, rule(OLD_KEY), "etcd 3.7", id="newer etcd"),
        pytest.param(UNCONFIRMED, rule(OLD_KEY), "no real etcd has confirmed", id="unconfirmed replay"),
        pytest.param({"values": ENCRYPTED}, rule(NEW_KEY, name="key2"), "aescbc key1", id="retired key"),
        pytest.param({"values": ENCRYPTED}, rule(NEW_KEY), "aescbc key1 was replaced", id="replaced key"),
    ],
)
def test_both_refuse_a_bad_backup_for_the_same_reason(backup, keys, words):
    async def story(site):
        write_backup(site, **backup)
        give_keys(site, keys)
        with pytest.raises(RefusedError, match=words) as refusal:
            await site.save_plan()
        failures = blockers(await rehearse(site))
        assert words in failures[0].what
        assert all(finding.what in refusal.value.message for finding in failures)

    simulate(story)


def test_both_refuse_a_retired_key_if_only_the_laptop_understands_the_configuration():
    async def story(site):
        write_backup(site, ENCRYPTED)
        give_keys(site, rule(NEW_KEY, name="key2"))
        site.facts.update(trust=Trust(encryption=None))  # as with YAML aliases
        with pytest.raises(RefusedError, match="lacks the key aescbc key1"):
            await site.save_plan()
        assert blockers(await rehearse(site))

    simulate(story)


def test_both_accept_the_backup_once_both_keys_are_listed():
    async def story(site):
        write_backup(site, ENCRYPTED)
        senders = give_keys(site, rule(OLD_KEY, NEW_KEY))
        plan = await site.save_plan()
        assert senders == ["master-1"]  # the other masters have the same fingerprints
        assert not blockers(await rehearse(site))

        give_keys(site, rule(NEW_KEY))
        with pytest.raises(NotConfirmedError, match="encryption key aescbc key1 changed"):
            await site.apply(plan)

    simulate(story, masters=3)


@pytest.mark.parametrize("name", ["key:1", "2027-01-08T10:00:00Z"])
def test_name_of_a_key_may_have_a_colon(name):
    async def story(site):
        write_backup(site, (NAMESPACE, (SECRET, encrypt(SECRET, b"k8s\0", OLD_KEY, name=name))))
        give_keys(site, rule(NEW_KEY, name=f"{name}0"))
        with pytest.raises(RefusedError, match="lacks"):
            await site.save_plan()

        give_keys(site, rule(OLD_KEY, name=name))
        assert await site.save_plan()
        assert not blockers(await rehearse(site))

    simulate(story)


def test_keys_stay_on_the_masters_if_nothing_is_encrypted():
    async def story(site):
        write_backup(site, [NAMESPACE])
        senders = give_keys(site, rule(NEW_KEY))
        await site.save_plan()
        assert not senders

    simulate(story)


@pytest.mark.parametrize("obstacle", ["sudo", "KMS"])
def test_what_cannot_be_tried_is_unknown_and_does_not_block(obstacle):
    async def story(site):
        if obstacle == "sudo":
            write_backup(site, ENCRYPTED)
            senders = give_keys(site, rule(NEW_KEY))
            print_on_hosts(site, "observe/sudo.sh", facts_text({"sudo_rules": "log_output"}))
        else:
            write_backup(site, [NAMESPACE, (SECRET, b"k8s:enc:kms:v2:vault:data")])
            senders = give_keys(site, {"resources": ["secrets"], "providers": [{"kms": {"name": "vault"}}]})
        for findings in ((await site.save_plan()).findings, await rehearse(site)):
            (finding,) = (each for each in findings if each.name == "encryption-key")
            assert not finding.checked
            assert obstacle in finding.what
        assert not senders

    simulate(story)


def test_keys_do_not_pass_through_a_logging_sudo_to_compare_a_changed_secret():
    async def story(site):
        site.store.write({SECRET: encrypt(SECRET, b"k8s\0", OLD_KEY)})
        await site.back_up()
        site.store.write({SECRET: encrypt(SECRET, b"k8s\0changed", OLD_KEY)})
        senders = give_keys(site, rule(OLD_KEY))
        print_on_hosts(site, "observe/sudo.sh", facts_text({"sudo_rules": "log_output"}))
        await site.save_plan()
        assert not senders

    simulate(story)


def test_state_of_the_cluster_does_not_fail_a_rehearsal():
    async def story(site):
        write_backup(site, ENCRYPTED)
        give_keys(site, rule(OLD_KEY))
        site.silent = {"master-2", "worker-1"}
        findings = await rehearse(site)
        assert not blockers(findings)
        assert any(finding.host == "master-2" and not finding.checked for finding in findings)

    simulate(story, masters=3)


def test_plain_rollback_refuses_a_key_that_was_replaced_since_the_restore():
    async def story(site):
        give_keys(site, rule(NEW_KEY))
        await site.back_up()
        await site.restore()
        stored = "stored secrets/ k8s:enc:aescbc:v1:key1\nend of the database"
        print_on_hosts(site, "observe/stored_data.sh", facts_text({"stored_objects": stored}))
        give_keys(site, rule(OLD_KEY))
        with pytest.raises(RefusedError, match="aescbc key1 has been replaced"):
            await site.undo()

        give_keys(site, rule(NEW_KEY, OLD_KEY))
        assert (await site.undo()).error is None

    simulate(story)


def test_rollback_tries_the_keys_on_the_old_data_if_it_downloads_that():
    async def story(site):
        await site.back_up()
        site.store.live[SECRET] = KeyVersion(SECRET, 2, 2, 1, encrypt(SECRET, b"k8s\0", NEW_KEY))
        give_keys(site, rule(OLD_KEY))  # in order to restore, the operator has replaced the key
        await site.restore()
        with pytest.raises(RefusedError, match="cannot decrypt the data from before the restore"):
            await site.undo()

        request = UndoRequest("rollback", None, frozenset({"encryption-key"}), RunOptions(), dry_run=False)
        assert (await site._run(undo_run, request)).error is None

    simulate(story)
