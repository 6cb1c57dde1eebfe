"""The verdict of `backup status`, and that every format prints it."""

import json
import random
import re
import shlex
from dataclasses import replace

import pytest

from orchestrator.core.backups.catalog import StoredBackup, describe_lacking_quorum, require_newest_good
from orchestrator.core.backups.installed import read_settings
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.backups.schedules import ScheduleSettings
from orchestrator.core.backups.secrets_status import SecretsStatus
from orchestrator.core.hosts.host_facts import ApiServerFacts
from orchestrator.core.hosts.trust import Trust
from orchestrator.core.monitor.verdict import with_age_limit
from orchestrator.core.report.backups.monitoring import prometheus_metrics
from tests.support import builders
from tests.support.releases import RELEASES, age_order, written_by
from tests.unit.core.backups.sample_schedule import (
    DIRECTORY,
    HOUR,
    NOW_S,
    ON_ONE,
    VERIFIED,
    backup,
    master_schedule,
    nagios,
    schedule_files,
    serving,
    status_of,
)

ONE = master_schedule()
TWO = master_schedule("master-2", good_s=90_000)
ON_TWO = schedule_files(replace(ON_ONE, master_count=2))
OLDER = {
    path: re.sub(r"(?m)^(# format:|# settings:|peers=).*", "", text)
    for path, text in ON_TWO["master-2"].items()
    if not path.endswith(".json")
}
OLDER_UPLOADS = {
    path: text.replace("# format: 7", "# format: 5")
    for path, text in schedule_files(replace(ON_ONE, upload="store $NAME"))["master-1"].items()
}
NEXT_YEAR = NOW_S + 365 * 24 * HOUR
SAVED = SecretsStatus(archive="a", is_uploaded=False, failure="", lacks=())
DOWN = builders.masters()
EMPTY = serving({"kube_system_uid": "new"})
OTHER_CERTIFICATE = serving(config=replace(builders.etcd_of(DOWN["master-1"]), address="10.0.0.9"))
BACK_UP, CHECK, RENEW = (
    "systemctl start orchestrator-backup",
    "orchestrator check",
    "backup schedule -i c.yml --every 6h",
)


def with_keys(*keys):
    """The API server is on another host."""
    return serving() | {"master-3": serving(encryption="/e.yaml", trust=Trust(encryption_keys=keys))["master-3"]}


def bare(number, files=()):
    return MasterSchedule(f"master-{number}", dict(files))


def case(name, verdict, words, command, *schedules, **changes):
    return pytest.param(schedules or (ONE,), changes, verdict, words, command, id=name)


CASES = [
    case("sound", "ok", "", ""),
    case("etcd is down", "ok", "not compared", CHECK, facts=DOWN),
    case("skipped during a restore", "ok", "was skipped", BACK_UP, master_schedule(last="skipped a run")),
    case("still held", "warning", "was skipped", CHECK, master_schedule(last="skipped"), facts=serving(hold="run")),
    case("no schedule", "unknown", "no master has a schedule", "backup schedule", MasterSchedule("master-1", {})),
    case("no backup", "critical", "no master has a good backup", BACK_UP, backups=[]),
    case("second has not run", "ok", "", "", ONE, replace(TWO, good_s=None, last="")),
    case("failed", "warning", "master-2: the last backup failed x", BACK_UP, ONE, replace(TWO, last="failed x")),
    case("failed beside an empty etcd", "critical", "another cluster", CHECK, replace(ONE, last="failed"), facts=EMPTY),
    case("timer", "warning", "not running", RENEW, replace(ONE, active=False)),
    case("verified", "ok", "", "", replace(ONE, verification=VERIFIED)),
    case(
        "verification failed",
        "warning",
        "failed x",
        "backup-prod-1.service && systemctl start orchestrator-verify",
        replace(ONE, verification=VERIFIED.model_copy(update={"last": "failed x"})),
    ),
    case("unreachable", "warning", "no response from master-3", CHECK, unread={"master-3": "timeout"}),
    case("unreadable", "unknown", "cannot be read", "", listings={}, unlisted={"master-1": "I/O error"}),
    case("cut short", "warning", "has 4 bytes", BACK_UP, backups=[backup(90_000), backup(size_bytes=4)]),
    case("older is cut short", "ok", "", "", backups=[backup(90_000, size_bytes=4), backup()]),
    case("deleted", "warning", "is gone", BACK_UP, backups=[backup(93_000)]),
    case("being stored", "ok", "", "", listings={"master-1": [backup(), StoredBackup("n", 99_999, False, "n.db")]}),
    case("next year", "critical", "future", "set-aside", backups=[backup(), backup(NEXT_YEAR)]),
    case(
        "which clock", "critical", "clock of master-1", "", replace(ONE, now_s=NEXT_YEAR), backups=[backup(NEXT_YEAR)]
    ),
    case("next year, etcd down", "critical", "future", CHECK, backups=[backup(), backup(NEXT_YEAR)], facts=DOWN),
    case("no quorum", "warning", "without a quorum", BACK_UP, backups=[backup(has_quorum=False)]),
    case("other writer", "critical", "only root", "", doubt="another user could have written it"),
    case("no UID", "warning", "may have been empty", BACK_UP, backups=[backup(9), backup(kube_system_uid="")]),
    case(
        "UID hidden since",
        "ok",
        "",
        "",
        backups=[backup(9), backup(kube_system_uid="")],
        facts=serving({"kube_system_uid": None}),
    ),
    case("clock went back", "warning", "has gone back", "", replace(ONE, now_s=50_000)),
    case("other cluster's record", "ok", "", "", replace(ONE, name="prod-2" + ONE.name[6:]), backups=[backup(93_000)]),
    case(
        "encryption disabled",
        "warning",
        "may need: a",
        RENEW,
        replace(ONE, files={path: text.replace("encryption=''", "encryption=/e") for path, text in ONE.files.items()}),
        backups=[backup(encryption_keys=("identity", "a"))],
        facts=serving(api=ApiServerFacts(client_ca="/ca.crt")),
    ),
    case("never a UID", "ok", "", "", backups=[backup(kube_system_uid="")]),
    case(
        "once empty",
        "critical",
        "two clusters",
        f"mv --backup=numbered {backup(20).file} {backup(20).name}.json set-aside",
        backups=[backup(10), backup(20, kube_system_uid="new"), backup()],
    ),
    case(
        "restored, no backup since", "critical", "two clusters", CHECK, backups=[backup(9), backup(kube_system_uid="x")]
    ),
    case(
        "still empty",
        "critical",
        "two clusters",
        CHECK,
        backups=[backup(10), backup(20, kube_system_uid="new"), backup(kube_system_uid="new")],
        facts=EMPTY,
    ),
    case(
        "first key", "critical", "key of", BACK_UP, backups=[backup(encryption_keys=("a", "b"))], facts=with_keys("b")
    ),
    case(
        "other key",
        "warning",
        "may need: b",
        BACK_UP,
        backups=[backup(encryption_keys=("a", "b"))],
        facts=with_keys("a"),
    ),
    case("more keys", "ok", "", "", backups=[backup(encryption_keys=("a", "b"))], facts=with_keys("c", "b", "a")),
    case("encryption enabled", "warning", "outdated", RENEW, facts=serving(encryption="/e.yaml")),
    case("external etcd", "ok", "", "", facts=with_keys("a")),
    case("renewed certificates", "ok", "", "", backups=[backup(shared_files={"/ca.crt": "0"})]),
    case("other address", "ok", "", "", facts=OTHER_CERTIFICATE),
    case("other address fails", "warning", "outdated", RENEW, replace(ONE, last="failed"), facts=OTHER_CERTIFICATE),
    case("not mounted", "warning", "/nas is not mounted", "mount /nas", replace(ONE, unmounted=("/nas",))),
    case(
        "replaced",
        "warning",
        "not installed on master-2",
        "--on 2",
        replace(ONE, files=ON_TWO["master-1"]),
        bare(2),
        bare(3),
    ),
    case("only one, replaced", "unknown", "no master has", RENEW, bare(1), bare(3, schedule_files()["master-3"])),
    case(
        "replaced, older", "warning", "not installed on master-1", "--on 2", replace(TWO, files=OLDER), bare(1), bare(3)
    ),
    case("short of room", "warning", "deleted 3 backups", "", replace(ONE, deleted_for_room=3)),
    case("alarm cleared", "critical", "alarm CORRUPT", BACK_UP, backups=[backup(alarms=("CORRUPT",))]),
    case(
        "alarm raised",
        "critical",
        "authentication on",
        CHECK,
        backups=[backup(alarms=("NOSPACE",), auth_enabled=True)],
        facts=serving({"alarms": ("NOSPACE",)}),
    ),
    case("alarm that a restore clears", "ok", "alarm NOSPACE", BACK_UP, backups=[backup(alarms=("NOSPACE",))]),
    case("older", "ok", "older release", RENEW, ONE, replace(TWO, files=OLDER)),
    case("older uploads", "ok", "may call the uploads complete", "--unencrypted", replace(ONE, files=OLDER_UPLOADS)),
    case(
        "older, shared",
        "warning",
        "their --keep",
        RENEW,
        replace(ONE, files=OLDER),
        replace(TWO, files=OLDER),
        listings=dict.fromkeys(("master-1", "master-2"), (backup(90_000, "master-2"), backup())),
    ),
    case("secrets not uploaded yet", "ok", "", "", replace(ONE, secrets=SAVED)),
    case(
        "new pod",
        "warning",
        "lacks files: /x",
        RENEW,
        replace(ONE, secrets=SAVED.model_copy(update={"lacks": ("/x is a new mount",)})),
    ),
    case("large file", "ok", "omits files", "", replace(ONE, secrets=SAVED.model_copy(update={"lacks": ("/x",)}))),
    case("new master", "warning", "not saved", RENEW, replace(ONE, secrets=SAVED), MasterSchedule("master-3", {})),
    case("etcd downgraded", "critical", "a restore refuses", BACK_UP, backups=[backup(etcd_version="3.7.0")]),
    *(
        case(
            f"Kubernetes {version}",
            verdict,
            "",
            "",
            backups=[backup(kubernetes_versions=("1.33.1",))],
            facts=serving(pods=(), api=ApiServerFacts(version=version)),
        )
        for version, verdict in (("1.32.9", "critical"), ("1.34.0", "ok"), ("1.35.0", "critical"))
    ),
]


@pytest.mark.parametrize(("schedules", "changes", "verdict", "words", "command"), CASES)
def test_every_format_prints_the_verdict(schedules, changes, verdict, words, command):
    status = status_of(*schedules, **changes)
    document = status.document()
    code = ["ok", "warning", "critical", "unknown"].index(verdict)
    assert document.verdict == verdict
    assert dict(status.lines())["status"] == verdict.upper()
    assert nagios(status).code == code
    assert bool(status.error) == (verdict == "critical")
    assert f'etcd_backup_status{{cluster="prod-1"}} {code}\n' in prometheus_metrics(status)
    if words:
        assert words in str(status.lines())
        assert command in document.problems[0].next
    if command == CHECK:
        assert {problem.next for problem in document.problems} - {""} == {f"{CHECK} -i c.yml"}


@pytest.mark.parametrize(("age_s", "code"), [(HOUR, 0), (3 * HOUR, 1), (5 * HOUR, 2)])
def test_nagios_adds_the_age_of_the_backup_that_latest_chooses(age_s, code):
    status = status_of(master_schedule(good_s=NOW_S - age_s))
    limited = replace(status, verdict=with_age_limit(status.state, status.verdict, 4 * HOUR))
    assert bool(limited.error) == (code == 2)
    result = nagios(status)
    assert result.code == code
    assert f" - newest good backup is {age_s // HOUR}h old; " in result.line
    assert result.line.endswith(f" | age={age_s}s;7200;14400")


@pytest.mark.parametrize(
    ("history", "chosen"),
    [("1- 2+ 1-", 1), ("2+ 1- 1-", 2), ("1- 1+ 2+ 1-", 3), ("1- 2+ 2- 1-", 2), ("1+ 1-", 1), ("1- 2-", 1)],
)
def test_latest_passes_over_a_backup_without_a_quorum_only_for_later_writes(history, chosen):
    """Each word has a master's number, and whether it had a quorum."""
    backups = [
        backup(90_000 + index, f"master-{word[0]}", has_quorum=word[1] == "+")
        for index, word in enumerate(history.split())
    ]
    assert status_of(ONE, TWO, backups=backups).state.latest == backups[chosen]
    assert bool(describe_lacking_quorum(backups, backups[chosen])) == ("+" in history)
    assert require_newest_good(backups, "prod-1", "", None, NOW_S) == backups[-1]


def test_master_whose_newest_backup_is_set_aside_takes_another():
    stray = backup(90_000, "master-2", kube_system_uid="new")
    status = status_of(ONE, replace(TWO, name=stray.name), backups=[backup(10), stray, backup()])
    move, start = status.document().problems[0].next.split(" && ssh ")
    assert move.split()[2] in start.split()
    assert BACK_UP in start


@pytest.mark.parametrize("seed", range(12))
def test_renewal_has_the_installed_options(seed):
    choose = random.Random(seed).choice
    keys = choose([(), ("age1a", "ssh-ed25519 AAAA")])
    settings = ScheduleSettings(
        period_s=choose([60, 900, 2700, 5400, 6 * HOUR, 24 * HOUR]),
        master_count=choose([1, 2, 3]),
        directory=choose([DIRECTORY, "/mnt/nas"]),
        keep=choose([1, 28]),
        keep_days=choose([None, 14]),
        on_failure=choose(["", "alert@.service"]),
        encrypt_to=keys,
        verify_s=0 if keys else choose([0, 7 * 24 * HOUR]),
        wal=choose([False, True]),
        upload=choose(["", """store "$FILE" 'a b' $NAME"""]),
        with_secrets=bool(keys),
    )
    files = schedule_files(settings)[f"master-{settings.master_count}"]
    assert read_settings(files) == settings
    assert read_settings({path: text for path, text in files.items() if path.endswith(".json")}) == settings
    problems = status_of(master_schedule(files=files, active=False)).document().problems
    (problem,) = (problem for problem in problems if problem.what == "a timer is not running")
    assert {settings.upload, *keys} - {""} <= set(shlex.split(problem.next))
    assert ("--unencrypted" in problem.next) == settings.uploads_plaintext


@pytest.mark.parametrize("release", RELEASES)
def test_each_releases_schedule_has_its_settings_read(release):
    settings = read_settings(json.loads(written_by(release, "host.json")))
    masters = 2 if age_order(release) >= [0, 12] else 1  # before format 5, the first master's files show only itself
    assert (settings.period_s, settings.keep, settings.master_count) == (6 * HOUR, 28, masters)
    assert settings.directory.startswith("/")
