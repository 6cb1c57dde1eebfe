"""A timer has no Python, so some rules exist twice. The same generated input must give the same result in both."""

import asyncio
import random
import subprocess
from pathlib import Path

import pytest
import yaml
from jinja2 import DictLoader, Environment

from harness.wal import segment_name
from orchestrator.adapters.stores.directory import LocalDirectory, list_local_backups
from orchestrator.adapters.stores.wal_archive import list_copied_archive
from orchestrator.adapters.templates import read_templates
from orchestrator.core.backups.retention import backups_to_remove
from orchestrator.core.backups.wal_archive import parse_archive
from orchestrator.core.hosts.encryption import key_fingerprints
from orchestrator.core.hosts.host_facts import ApiServerFacts
from orchestrator.core.hosts.parse_member import _encryption_keys, parse_live_member, parse_trust
from orchestrator.core.model.script_header import COMMAND_FIXES, shell_assignments
from orchestrator.core.times import DAY_S, HOUR_S
from orchestrator.distros.encryption_file import read_encryption_rules
from tests.integration.templates.host import FakeHost
from tests.integration.templates.scheduled import read_metadata, run, script, write_backup
from tests.support import builders
from tests.support.encryption import NEW_KEY, OLD_KEY, rule

NOW_S = 1_800_000_000
SERIES = "000001-20270101t000000z-0000000000000000"
TEMPLATES = Environment(loader=DictLoader(read_templates()), autoescape=False)


def shell(host: FakeHost, template: str, call: str = "", **values: object) -> str:
    assignments = shell_assignments({name: str(value or "") for name, value in values.items()})
    text = f"{COMMAND_FIXES}{assignments}{TEMPLATES.get_template(template).render()}\n{call}"
    result = subprocess.run((*host.shell, "-c", text), capture_output=True, text=True, timeout=60, check=True)
    assert result.stderr == ""
    return result.stdout


def apply_retention(host: FakeHost, folder: Path, keep: int | None, days: int | None) -> set[Path]:
    """Run the timer's retention, compare it with the laptop's, and return the backups that are left."""
    names = backups_to_remove(list_local_backups(folder, "prod-1"), max_count=keep, max_age_days=days, now_s=NOW_S)
    expected = {path for path in folder.iterdir() if path.name.partition(".")[0] not in names}
    values = {"folder": folder, "cluster": "prod-1", "began": NOW_S, "keep": keep, "days": days}
    shell(host, "units/retention.sh", "remove_expired_backups", **values)
    assert set(folder.iterdir()) == expected, (keep, days)
    return set(folder.glob("*.db*"))


def generate_backups(folder: Path, chance: random.Random) -> None:
    taken_s = NOW_S + chance.choice((0, 0, DAY_S))
    for _ in range(10):
        path = write_backup(
            folder,
            taken_s,
            uid=chance.choice(("real", "real", "real", "empty", "", "")),
            keys=chance.choice(("ab", "ab", "bc", "cd", "")),
            ending=chance.choice(("", ".age")),
            base=chance.choice((None, (SERIES, segment_name()))),
        )
        metadata = folder / f"{path.name.partition('.')[0]}.json"
        match chance.randrange(16):
            case 0:
                metadata.unlink()
            case 1:
                metadata.write_text(metadata.read_text()[: chance.randrange(150)])
            case 2:
                path.write_text("another size")
        taken_s -= chance.choice((1, HOUR_S, DAY_S, DAY_S, DAY_S, 100 * DAY_S))


@pytest.mark.every_shell
def test_generated_backups_are_judged_and_removed_alike(host: FakeHost) -> None:
    for seed in range(4):
        chance = random.Random(f"{Path(host.shell[0]).name} {seed}")
        folder = host.root / f"backups {seed}"
        generate_backups(folder, chance)
        bases = shell(host, "host/lib/etcd/wal_archive.sh", 'recorded_bases "$folder"', folder=folder)
        stored = list_local_backups(folder, "prod-1")
        assert bases.split()[::3] == [backup.name for backup in stored if backup.good and backup.has_wal_base]
        apply_retention(host, folder, chance.choice((None, 1, 2, 3, 5)), chance.choice((None, 1, 2, 30)))


@pytest.mark.parametrize("empty_uid", ["empty", ""])
def test_backups_of_an_empty_cluster_never_displace_real_ones(host: FakeHost, empty_uid: str) -> None:
    folder = host.root / "backups"
    real = [write_backup(folder, NOW_S - age_s, "real") for age_s in (7, 6, 5)]
    empty = [write_backup(folder, NOW_S - age_s, empty_uid) for age_s in (4, 3, 2, 1)]
    assert apply_retention(host, folder, 3, None) == {*real, *empty[1:]}
    real.append(write_backup(folder, NOW_S, "real"))
    assert apply_retention(host, folder, 3, None) - set(empty) == set(real[1:])


def test_keep_days_counts_days_to_the_second(host: FakeHost) -> None:
    folder = host.root / "backups"
    paths = [write_backup(folder, NOW_S - age_s) for age_s in (0, 3 * HOUR_S, 2 * DAY_S, 2 * DAY_S + 1)]
    assert apply_retention(host, folder, None, 2) == set(paths[:3])


def test_backups_before_a_jump_of_the_clock_do_not_expire(host: FakeHost) -> None:
    folder = host.root / "backups"
    paths = [write_backup(folder, NOW_S - days * DAY_S) for days in (0, 100, 201, 202)]
    assert apply_retention(host, folder, None, 30) == {paths[0], *paths[2:]}


def test_generated_archives_are_listed_alike(host: FakeHost) -> None:
    chance = random.Random(1)
    for history in range(20):
        series = host.root / "wal" / f"{history // 2:06}-20270101t000000z-{history:016x}"
        series.mkdir(parents=True)
        endings = (".gz", ".gz", ".gz.age", ".gz.part", "")
        names = [f"{segment_name(8 * history + number)}{chance.choice(endings)}" for number in range(5)]
        for name in chance.sample([*names, ".next", ".lost", "lost", ".part.x"], 4):
            (series / name).write_text(chance.choice(("", f"{segment_name(8 * history + 6)} identity\n")))
        write_backup(host.root, NOW_S - history, base=(series.name, segment_name(8 * history)))
    listed = parse_archive(host.look("observe/wal_archive.sh", folder=host.root).stdout.splitlines())
    assert listed.size_bytes
    assert listed == asyncio.run(list_copied_archive(LocalDirectory(host.root), list_local_backups(host.root)))


def test_encryption_keys_are_named_alike(host: FakeHost, snapshot: Path) -> None:
    forms = ("- {0}:\n    keys:\n    - name: {1}\n", '- {{"{0}": {{"keys": [{{"name": "{1}"}}]}}}}\n- identity: {{}}\n')
    names = ("key1", "a-b.c", "-old-", "identity")
    config = host.root / "encryption.yaml"
    config.write_text(
        "".join(form.format(kind, name) for form in forms for kind in ("aescbc", "kms") for name in names)
    )
    masters = builders.masters()
    masters["master-1"] = builders.altered(masters["master-1"], api=ApiServerFacts(encryption=str(config)))
    host.program("curl", "exit 7")
    assert run(host, script(host, snapshot, masters)) == 0
    printed = shell(host, "host/lib/kubernetes/encryption_keys.sh", 'encryption_keys "$config"', config=config)
    assert read_metadata(host).encryption_keys == _encryption_keys(printed) != ()


def test_encryption_keys_get_the_same_fingerprints(host: FakeHost, snapshot: Path) -> None:
    kms = {"resources": ["pods"], "providers": [{"kms": {"name": "vault"}}]}
    swapped = {"resources": ["configmaps"], "providers": [{"aesgcm": {"keys": [{"secret": "c2VjcmV0", "name": "b"}]}}]}
    text = yaml.safe_dump({"resources": [rule(OLD_KEY, NEW_KEY), kms, swapped]}, sort_keys=False)
    config = host.root / "encryption.yaml"
    config.write_text(text)
    masters = builders.masters()
    masters["master-1"] = builders.altered(masters["master-1"], api=ApiServerFacts(encryption=str(config)))
    host.program("curl", "exit 7")
    assert run(host, script(host, snapshot, masters)) == 0
    recorded = read_metadata(host).key_fingerprints
    assert [each.key for each in recorded] == ["aescbc key1", "aescbc key1", "aesgcm b"]
    assert recorded == key_fingerprints(read_encryption_rules(text))
    monitored = parse_trust(host.facts("observe/member.sh", prefix="/registry", encryption=config))
    assert recorded == key_fingerprints(monitored.encryption)


@pytest.mark.parametrize(
    ("body", "has_quorum"),
    [
        ('{"health": "true"}', True),
        ('{"health":true}', True),
        ('{"health":"false"}', False),
        ("busy", False),
        ("", False),
    ],
)
def test_only_a_confirmed_quorum_counts(host: FakeHost, snapshot: Path, body: str, has_quorum: bool) -> None:
    header = "HTTP/1.0 200 OK\n\n"
    response = header + body if body else ""
    host.program("curl", f"printf %s '{response}'" if response else "exit 28")
    assert run(host, script(host, snapshot)) == 0
    version = '{"etcdserver":"3.5.16","etcdcluster":"3.5.0"}'
    live = parse_live_member(
        {"peer_members": f"{header}[]", "peer_version": header + version, "client_health": response}
    )
    assert read_metadata(host).has_quorum == bool(live and live.has_quorum) == has_quorum
