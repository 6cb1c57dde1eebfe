"""The masters' encryption keys pass through a sudo that logs its output only with `--override sudo-log`."""

from unittest.mock import Mock

import pytest

from harness.wal import base_buckets, open_buckets
from orchestrator.app.objects.recovery_source import RecoveryRequest, RecoverySource
from orchestrator.app.put_back.fit import _KeyTrial
from orchestrator.app.put_back.undo import check_undo_put_back
from orchestrator.app.restore.commands import PreviewRequest, RestoreRequest, preview_restore, restore
from orchestrator.app.runs.options import RunOptions
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.key_trial import EncryptedValues
from orchestrator.core.checks import blockers
from orchestrator.core.model.plan import parse_plan
from orchestrator.errors import RefusedError
from orchestrator.kubernetes.store import ObjectStore
from tests.sim.commands.at_rest import KMS, configure_keys, encrypt_everything, print_on_hosts
from tests.sim.commands.shop import Shop, begin_work, finish_work
from tests.sim.commands.site import simulate
from tests.sim.probes import PROBES
from tests.support.encryption import NEW_KEY, OLD_KEY, configuration, encrypt, rule
from tests.support.facts_text import facts_text

SECRET = b"/registry/secrets/shop/password"
SECRET_JSON = b'{"apiVersion":"v1","kind":"Secret","metadata":{"name":"password","namespace":"shop"}}'
ADVICE = "`NOLOG_OUTPUT:`"


def with_sudo(site, rules="log_output"):
    """Return the list of the hosts that send their keys."""
    senders = []
    print_keys = PROBES["recover/keys.sh"]

    async def send_keys(world, host, call):
        senders.append(host.name)
        return await print_keys(world, host, call)

    async def list_rules(world, host, call):
        call.print_line(facts_text({"sudo_rules": rules}))
        return 0

    site.patch.setitem(PROBES, "recover/keys.sh", send_keys)
    site.patch.setitem(PROBES, "observe/sudo.sh", list_rules)
    return senders


async def finish_a_job_after_the_backup(site):
    encrypt_everything(site, "aescbc")
    begin_work(site.shop)
    await site.back_up()
    await site.change(finish_work)


def test_restore_goes_on_without_the_keys_and_says_what_that_costs():
    async def story(site):
        await finish_a_job_after_the_backup(site)
        senders = with_sudo(site)

        completed = await site.restore(overrides=["leader-changed"])

        assert "left unprotected: Job shop/pay" in completed.error.message
        assert any(ADVICE in finding.what and not finding.checked for finding in completed.plan.findings)
        await site.undo()
        assert not senders

    simulate(story)


def test_restore_is_refused_until_the_keys_show_a_failover():
    async def restore_with_keys(request, session):
        session.connected.allows_logged_keys = True
        return await restore(request, session)

    async def story(site):
        encrypt_everything(site, "aescbc")
        await site.back_up()
        await site.change(Shop.switch_over)
        senders = with_sudo(site)

        with pytest.raises(RefusedError, match=f"leader-changed: .*CloudNativePG shop/db.*{ADVICE}") as refusal:
            await site.restore()
        assert refusal.value.next_step.options == {"override": ["sudo-log"]}
        assert not senders

        await site._run(restore_with_keys, RestoreRequest(site._plan_request(overrides=["sudo-log"]), RunOptions()))
        assert site.store.live.read("PostgresCluster", "shop/db")["status"]["currentPrimary"] == "db-2"

    simulate(story)


def test_saved_plan_keeps_the_override():
    async def plan(request, session):
        session.connected.allows_logged_keys = True
        return await preview_restore(request, session)

    async def story(site):
        await finish_a_job_after_the_backup(site)
        with_sudo(site)
        request = site._plan_request(overrides=["sudo-log"])
        path = site.directory / "plan.json"
        await site._run(plan, PreviewRequest(request, path))

        assert (await site.apply(parse_plan(path.read_bytes()))).error is None
        assert site.store.live.read("PersistentVolume", "newer")

    simulate(story)


def secret_snapshot(provider="aescbc"):
    return open_buckets(base_buckets([(SECRET, encrypt(SECRET, SECRET_JSON, OLD_KEY, provider))]))


async def recover_secret(provider, session):
    keys = await KeySource.open(None, session)
    source = RecoverySource(ObjectStore(secret_snapshot(provider).keys), keys.fetch)
    return await source.select(RecoveryRequest(("secrets",), ("shop",)))


def test_recover_refuses_if_it_needs_the_keys():
    async def story(site):
        configure_keys(site, rule(OLD_KEY))
        senders = with_sudo(site)
        with pytest.raises(RefusedError, match=ADVICE) as refusal:
            await site._run(recover_secret, "aescbc")
        assert refusal.value.next_step.options == {"override": ["sudo-log"]}
        assert not senders

    simulate(story)


def test_recover_asks_for_no_keys_that_could_not_help():
    async def story(site):
        encrypt_everything(site, KMS)
        with_sudo(site)
        (secret,) = (await site._run(recover_secret, KMS)).unreadable
        assert "KMS" in secret.reason

    simulate(story)


@pytest.mark.parametrize("rules", ["log_input", "unlisted"])
def test_recover_reads_the_keys_unless_their_logging_is_certain(rules):
    async def story(site):
        configure_keys(site, rule(OLD_KEY))
        with_sudo(site, rules)
        assert (await site._run(recover_secret, "aescbc")).values

    simulate(story)


def test_put_back_still_refuses_keys_that_fail_on_the_data():
    async def try_other_keys(_, session):
        facts = (await session.connected.observe(["master-1"])).facts_by_host
        values = EncryptedValues.of(secret_snapshot().keys, "/registry")
        trial = _KeyTrial(session.connected, facts, facts, is_api_serving=True, _values=values)
        return await trial.check("master-1", configuration(rule(NEW_KEY)))

    async def story(site):
        configure_keys(site, rule(OLD_KEY))
        senders = with_sudo(site)
        untried, *others = await site._run(try_other_keys, None)
        assert ADVICE in untried.what
        assert blockers(tuple(others))
        assert not senders

    simulate(story)


@pytest.mark.parametrize(("saved_key", "is_blocked"), [("key1", False), ("key0", True)])
def test_rollback_of_a_put_back_still_compares_the_names_of_the_keys(saved_key, is_blocked):
    async def check_undo(_, session):
        facts = (await session.connected.observe(["master-1"])).facts_by_host
        return await check_undo_put_back(session.connected, Mock(run="earlier"), facts)

    async def story(site):
        configure_keys(site, rule(OLD_KEY))
        senders = with_sudo(site)
        site.patch.setattr("orchestrator.app.put_back.undo.written_paths", lambda *_: ("/keys.yaml",))
        stored = "stored secrets/shop/ k8s:enc:aescbc:v1:key1:\nend of the database"
        print_on_hosts(site, "observe/stored_data.sh", facts_text({"stored_objects": stored}))
        rules = f"resources\nresource secrets\nproviders\nprovider aescbc\nname {saved_key}\nsecret 0123456789ab"
        print_on_hosts(site, "observe/member.sh", facts_text({"encryption_rules": rules}))

        findings = await site._run(check_undo, None)

        assert any(ADVICE in finding.what for finding in findings)
        assert bool(blockers(findings)) is is_blocked
        assert not senders

    simulate(story)
