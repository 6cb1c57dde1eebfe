"""A cluster that encrypts everything at rest gets the same protection as a plain one, or hears what it lacks."""

import asyncio
import json
import random
import re
from base64 import b64encode
from dataclasses import dataclass

import pytest

from orchestrator.core.hosts.trust import Trust
from orchestrator.core.text import format_utc
from orchestrator.errors import HaltedError
from tests.sim.commands.at_rest import KMS, configure_keys, encrypt_everything
from tests.sim.commands.objects import DATABASE_BYTES
from tests.sim.commands.shop import Shop, begin_work, finish_work, unix_time
from tests.sim.commands.site import simulate
from tests.sim.probes import PROBES
from tests.support.encryption import CIPHERS, NEW_KEY, OLD_KEY, rule
from tests.unit.core.applications.objects import stored, volume

NOTE = "a value that no plan and no host may have"
_MOMENT = re.compile(r"2026-11-22T03:[0-9:]+Z|\b[0-9a-f]{32,36}\b")
"""Reading the keys takes time. The UIDs of new pods and attachments depend on the time too."""
_DURATIONS = {"waited_s": True, "later_protections": {"__all__": {"run": {"wait_s"}}}}


def rescue_volume(shop):
    shop.add(volume("ledger", "ledger", "Retain"))


def join_node(shop):
    created = format_utc(unix_time())
    shop.add(stored("Node", "worker-3", creationTimestamp=created, annotations={"note": NOTE}))
    shop.add(stored("CSINode", "worker-3"))


def roll_out(shop):
    shop.image = "app:2"


def promote_new_pod(shop):
    shop.switch_over()
    shop.recreated.add(shop.primary)


async def restore(site):
    return await site.restore()


async def apply(site):
    return await site.apply(await site.save_plan())


async def resume_on_another_laptop(site):
    site.events["stage"] = site.crash_laptop
    with pytest.raises(asyncio.CancelledError):
        await site.restore()
    await asyncio.sleep(120)
    return await site.resume()


async def restore_with_etcd_down(site):
    site.facts["database_bytes"] = DATABASE_BYTES
    site.stop_etcd()
    return await site.restore()


async def restore_without_etcd(site):
    site.destroy_etcd()
    return await site.restore()


async def roll_back(site):
    return await site.undo()


COMMANDS = (restore, apply, resume_on_another_laptop, restore_with_etcd_down, restore_without_etcd, roll_back)


@dataclass(frozen=True)
class Story:
    """The ``late`` changes happen after the plan."""

    command: object
    early: list
    late: list

    @classmethod
    def generate(cls, seed):
        generator = random.Random(seed)
        changes = [Shop.move_disk, finish_work, join_node, roll_out]
        generator.shuffle(changes)
        command = COMMANDS[seed % len(COMMANDS)]
        count = generator.randint(0, len(changes))
        if command in (restore_with_etcd_down, restore_without_etcd):
            count = len(changes)
        early = [rescue_volume, *changes[:count]]
        if generator.random() < 0.5:
            early.append(promote_new_pod)
        return cls(command, early, changes[count:])

    async def run(self, site, provider):
        if provider:
            encrypt_everything(site, provider)
        begin_work(site.shop)
        await site.back_up()
        if self.command is roll_back:
            await site.restore()
        for change in self.early:
            await site.change(change)
        site.events["stop"] = lambda: [site.change_now(change) for change in self.late]
        completed = await self.command(site)
        if provider:
            assert_no_secret_is_stored(site, completed.plan)
        return describe(site, completed)


def assert_no_secret_is_stored(site, plan):
    files = [host.disk.read(path) for host in site.world.masters for path in host.disk.files]
    for text in (plan.text, " ".join(site.notes).encode(), *files):
        assert not any(secret in text for secret in (NOTE.encode(), OLD_KEY, b64encode(OLD_KEY)))


def describe(site, completed):
    plan = completed.plan
    result = {
        "copy": decoded(site.store.received),
        "live": decoded(site.store.live),
        "writes": [(write.kind, write.name) for write in plan.writes],
        "applications": plan.applications.model_dump(mode="json"),
        "gaps": plan.protection.gaps,
        "volumes": [volume.name for volume in plan.volumes],
        "health": completed.health.model_dump(mode="json", exclude=_DURATIONS),
        "error": completed.error and completed.error.message,
    }
    return json.loads(_MOMENT.sub("", json.dumps(result)))


def decoded(objects):
    return {key.decode(): json.loads(version.value) for key, version in objects.items() if b"/leases/" not in key}


@pytest.mark.parametrize("seed", [*range(6), *(pytest.param(seed, marks=pytest.mark.full) for seed in range(6, 60))])
def test_each_cipher_gives_the_result_of_the_plain_cluster(seed):
    story = Story.generate(seed)

    plain = simulate(lambda site: story.run(site, None))

    assert plain["writes"]
    for provider in CIPHERS:
        assert simulate(lambda site, provider=provider: story.run(site, provider)) == plain


async def back_up_encrypted(site, provider="aescbc"):
    encrypt_everything(site, provider)
    begin_work(site.shop)
    await site.back_up()


def test_a_rotation_during_a_run_does_not_change_its_copy():
    async def story(site):
        await back_up_encrypted(site)
        await site.change(finish_work)
        site.events["stage"] = site.crash_laptop
        with pytest.raises(asyncio.CancelledError):
            await site.restore()
        configure_keys(site, rule(NEW_KEY, name="key2", resource="*.*"), rule(OLD_KEY, resource="*.*"))
        await asyncio.sleep(120)

        assert (await site.resume()).error is None

    simulate(story)


def test_the_first_encrypted_object_of_a_plain_snapshot_is_encrypted_again_by_apply():
    """Encryption was turned on after the backup, which has no VolumeAttachment to show that a key is needed."""

    async def story(site):
        with site.patch.context() as patch:
            patch.setattr(type(site.shop.cloud), "recorded", ())
            await site.change(roll_out)
            await site.back_up()
        everything = rule(OLD_KEY, resource="*.*")
        everything["providers"].append({"identity": {}})
        configure_keys(site, everything)
        await site.change(Shop.move_disk)
        site.destroy_etcd()
        plan = await site.save_plan()
        site._use_new_laptop()

        await site.apply(plan)

        (attachment,) = (version for key, version in site.store.received.items() if b"/volumeattachments/" in key)
        assert attachment.value.startswith(b"k8s:enc:")

    simulate(story)


def test_a_resume_that_cannot_read_the_key_says_so():
    async def story(site):
        await back_up_encrypted(site)
        await site.change(finish_work)
        site.events["stage"] = site.crash_laptop
        with pytest.raises(asyncio.CancelledError):
            await site.restore()
        site.patch.setitem(PROBES, "recover/keys.sh", _fail)
        await asyncio.sleep(120)

        with pytest.raises(HaltedError, match="their key cannot be read from the masters"):
            await site.resume()

    simulate(story)


async def _fail(*_):
    return 1


def test_the_laptop_finds_the_shared_keys_if_a_host_cannot_summarize_its_configuration():
    async def story(site):
        await back_up_encrypted(site)
        site.facts.update(trust=Trust(encryption=None))  # as with YAML aliases
        await site.change(finish_work)

        assert (await site.restore()).error is None
        assert site.store.received.read("PersistentVolume", "newer")

    simulate(story)


@pytest.mark.parametrize("has_etcd", [True, False])
def test_a_drill_with_kms_exits_with_0(has_etcd):
    async def story(site):
        await back_up_encrypted(site, KMS)
        if not has_etcd:
            site.stop_etcd()

        completed = await site.restore()

        assert completed.error is None
        assert bool(completed.plan.moved_disks) is not has_etcd

    simulate(story)


@pytest.mark.parametrize(
    ("command", "change", "is_late", "subject"),
    [
        (resume_on_another_laptop, finish_work, False, "Job shop/pay, PV newer"),
        (apply, finish_work, True, "PV newer"),
        (restore, Shop.move_disk, False, "the attachment of PV plain"),
        (restore, Shop.move_disk, True, "VolumeAttachment csi-"),
    ],
)
def test_an_edit_that_kms_prevents_exits_with_21_once(command, change, is_late, subject):
    async def story(site):
        await back_up_encrypted(site, KMS)
        if is_late:
            site.events["stop"] = lambda: site.change_now(change)
        else:
            await site.change(change)

        completed = await command(site)

        assert completed.error.exit_code == 21
        assert f"left unprotected: {subject}" in completed.error.message
        site._use_new_laptop()
        assert (await site.resume(completed.plan.run)).error is None

    simulate(story)
