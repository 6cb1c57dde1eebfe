"""A stand-in for API servers that encrypt every resource, and that cannot read a plaintext."""

import json
from base64 import b64decode, b64encode

from orchestrator.core.hosts.trust import Trust
from orchestrator.distros.encryption_file import read_encryption_rules
from tests.sim.commands.objects import Objects, ObjectStore
from tests.sim.probes import PROBES
from tests.support.encryption import OLD_KEY, configuration, decrypt, encrypt, rule

KMS = "kms"


def encrypt_everything(site, provider):
    """Call this before anything is published."""
    site.store.__class__ = _EncryptedStore
    site.store.provider = provider
    site._add_scripts()
    everything = rule(OLD_KEY, provider=provider, resource="*.*")
    if provider == KMS:
        everything["providers"] = [{KMS: {"name": "key1"}}]
    configure_keys(site, everything)


def configure_keys(site, *rules):
    text = configuration(*rules)
    site.facts.update(encryption="/keys.yaml", trust=Trust(encryption=read_encryption_rules(text)))

    async def print_keys(world, host, call):
        call.print_line(text)
        return 0

    site.patch.setitem(PROBES, "recover/keys.sh", print_keys)


class _EncryptedStore(ObjectStore):
    """Its states have the plaintext. Every value is encrypted as it leaves, and must arrive encrypted."""

    provider = ""

    def _encrypt(self, key, value):
        return encrypt(key, value, OLD_KEY, self.provider)

    def _decrypt(self, key, value):
        assert value.startswith(f"k8s:enc:{self.provider}:v1:key1:".encode()), key
        return decrypt(key, value, OLD_KEY)

    def snapshot_of(self, history):
        versions = self.objects_of(history).items()
        stored = ObjectStore(self.world)
        stored.objects_of = lambda _: Objects(
            (key, version._replace(value=self._encrypt(key, version.value))) for key, version in versions
        )
        return stored.snapshot_of(history)

    def restore(self, file, amount=0):
        history = super().restore(file, amount)
        for key, version in self.received.items():
            self.received[key] = version._replace(value=self._decrypt(key, version.value))
        return history

    def _range(self, host, is_wanted):
        response = super()._range(host, is_wanted)
        for pair in response["kvs"]:
            pair["value"] = b64encode(self._encrypt(b64decode(pair["key"]), b64decode(pair["value"]))).decode()
        return response

    def transact(self, host, call):
        transactions = [json.loads(line) for line in host.disk.read(call["path"]).splitlines()]
        for transaction in transactions:
            for put in filter(None, (operation.get("request_put") for operation in transaction["success"])):
                put["value"] = b64encode(self._decrypt(b64decode(put["key"]), b64decode(put["value"]))).decode()
        host.disk.write(call["path"], "\n".join(map(json.dumps, transactions)))
        return super().transact(host, call)


def print_on_hosts(site, script, text):
    """Return the list of the hosts that run the script."""
    hosts = []

    async def run(world, host, call):
        hosts.append(host.name)
        call.print_line(text)
        return 0

    site.patch.setitem(PROBES, script, run)
    return hosts
