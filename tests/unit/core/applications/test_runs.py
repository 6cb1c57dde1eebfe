"""The rule for runs. A model has what has really happened to each run, and the restore sees only a part of it."""

import re
import zoneinfo
from base64 import b64encode
from copy import replace
from dataclasses import dataclass
from random import Random

import pytest

from orchestrator.core.applications.cron import Timetable, latest_slot
from orchestrator.core.applications.forecast import forecast_applications, no_forecast
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.report.plan.applications import check_lines, release_lines
from orchestrator.core.report.plan.protection import protection_lines
from orchestrator.core.report.plan.summary import summary_lines
from orchestrator.core.report.runs.held_back import held_back_lines
from orchestrator.core.report.runs.waiting import waiting_error
from orchestrator.core.text import format_utc
from tests.unit.core.applications.objects import (
    NOW_S,
    forecast_input,
    plan_of,
    protect,
    protected,
    running,
    stored,
)

SNAPSHOT_S = int(NOW_S) - 10 * 3600
STOPPED_S = int(NOW_S) - 2 * 3600
SCHEDULES = ("0 22 * * *", "0 22 * * 2", "0 22 1 * *", "30 * * * *", "*/5 * * * *", "0 2 * * *")
"""The last one falls due only after etcd has stopped."""
ROLES = {
    "none": [],
    "one Secret": ["secrets"],
    "narrow": ["secrets", "serviceaccounts", "serviceaccounts/token", "events", "leases", "tokenreviews"],
    "pods": ["secrets", "pods"],
    "exec": ["secrets", "pods/exec"],
    "jobs": ["secrets", "jobs"],
    "edit": ["secrets", "configmaps", "deployments"],
    "all": ["*"],
    "all, and Secrets": ["secrets", "*"],
}
STATUSES = {
    "succeeded": {"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]},
    "failed": {"failed": 1, "conditions": [{"type": "Failed", "status": "True"}]},
    "running": {"active": 1},
    "no pod": {},
}
WITHDRAWALS = ("suspends the CronJob", "deletes the CronJob", "deletes the Job", "suspends the Job")


def cron_job(name, schedule, last_s=None, **spec):
    status = {"lastScheduleTime": format_utc(last_s)} if last_s else {}
    created = format_utc(last_s - 86400 if last_s else SNAPSHOT_S)
    return stored("CronJob", name, {"schedule": schedule, **spec}, status, creationTimestamp=created)


def token(namespace, value):
    return "Secret", f"{namespace}/token", {"metadata": {}, "data": {"token": b64encode(value).decode()}}


def rbac(namespace, role):
    names = ["token"] if role == "one Secret" else []
    rules = [{"apiGroups": ["*"], "resources": ROLES[role], "verbs": ["*"], "resourceNames": names}]
    binding = {"subjects": [{"kind": "ServiceAccount", "name": "default"}], "roleRef": {"kind": "Role", "name": "bot"}}
    return [("Role", f"{namespace}/bot", {"rules": rules}), ("RoleBinding", f"{namespace}/bot", binding)]


@dataclass
class Team:
    """A namespace with one CronJob. Its last run was at ``run_s``, if it has run since the snapshot."""

    namespace: str
    schedule: str
    role: str
    state: str
    action: str | None
    has_log: bool
    run_s: int | None

    @classmethod
    def choose(cls, random, namespace, until_s):
        schedule = random.choice(SCHEDULES)
        action = random.choice((None, None, None, "deletes the namespace", *WITHDRAWALS))
        state = "running" if action == "suspends the Job" else random.choice(list(STATUSES))
        has_log = state != "no pod" and action is None and random.random() < 0.5
        run_s = latest_slot(schedule, "UTC", SNAPSHOT_S, until_s)
        return cls(namespace, schedule, random.choice(list(ROLES)), state, action, has_log, run_s)

    @property
    def name(self):
        return f"{self.namespace}/night"

    @property
    def has_renewed(self):
        return self.run_s and self.state == "succeeded" and self.role != "none"

    def cron_job(self, last_s=None, **spec):
        last_s = last_s or latest_slot(self.schedule, "UTC", 0, SNAPSHOT_S)
        return cron_job(self.name, self.schedule, last_s, timeZone="UTC", **spec)

    def _surroundings(self, secret):
        return [stored("Namespace", self.namespace), token(self.namespace, secret), *rbac(self.namespace, self.role)]

    def snapshot(self):
        return [self.cron_job(), *self._surroundings(b"old")]

    def live(self):
        if self.action == "deletes the namespace":
            return []
        objects = self._surroundings(b"new" if self.has_renewed else b"old")
        if self.action == "deletes the CronJob":
            return objects
        objects.append(self.cron_job(self.run_s, suspend=self.action == "suspends the CronJob"))
        if self.run_s and self.action != "deletes the Job":
            spec = {"suspend": self.action == "suspends the Job"}
            objects.append(stored("Job", f"{self.name}-{self.run_s // 60}", spec, STATUSES[self.state]))
        return objects

    def logs(self):
        if not (self.run_s and self.has_log):
            return []
        return [replace(running(f"night-{self.run_s // 60}-bbbbb"), namespace=self.namespace, containers=())]


def restore(teams, evidence):
    snapshot = [*team.snapshot() for team in teams]
    live = [*team.live() for team in teams]
    logs = [*team.logs() for team in teams]
    inputs = {
        "a quorum": forecast_input(snapshot, live, logs, None),
        "a majority's disks": forecast_input(snapshot, live, logs, STOPPED_S, live_note="no quorum"),
        "a member that was cut off": forecast_input(snapshot, snapshot, logs, live_note="no quorum"),
        "that member's whole WAL": forecast_input(snapshot, snapshot, logs, lacks_majority=True),
        "damaged disks": forecast_input(snapshot, None, logs, STOPPED_S),
        "no masters": forecast_input(snapshot, None, logs),
    }
    return protect(inputs[evidence])


def text_of(lines):
    return "\n".join(text for _, text in lines)


def counted(text):
    return sum(map(int, re.findall(r"(\d+) (?:more whose|uncertain)", text)))


@pytest.mark.parametrize(
    "evidence",
    [
        "a quorum",
        "a majority's disks",
        "a member that was cut off",
        "that member's whole WAL",
        "damaged disks",
        "no masters",
    ],
)
@pytest.mark.parametrize("seed", range(6))
def test_no_run_happens_twice_or_is_skipped_in_silence(evidence, seed):
    random = Random(f"{evidence} {seed}")
    sees_objects = evidence in ("a quorum", "a majority's disks")
    until_s = NOW_S if evidence == "a quorum" else STOPPED_S
    teams = [Team.choose(random, f"team{number}", until_s) for number in range(random.choice((5, 40)))]

    forecast, copy = restore(teams, evidence)

    assert not forecast.errors
    plan = plan_of(forecast)
    assert waiting_error(plan, None, IN_RUNBOOK) is None
    report = str(release_lines(plan, IN_RUNBOOK))
    skipped = []
    for team in teams:
        restored = copy.get("CronJob", team.name)
        next_run_s = latest_slot(team.schedule, "UTC", restored.status.lastScheduleTime.seconds, NOW_S)
        is_withdrawn = sees_objects and team.action in WITHDRAWALS
        may_renew = team.role in ("one Secret", "narrow") and not is_withdrawn
        if team.run_s is None:
            if evidence in ("a majority's disks", "damaged disks") and not is_withdrawn:
                assert next_run_s, team  # it fell due after etcd's last write
        elif next_run_s == team.run_s and not restored.spec.suspend:
            assert may_renew or (team.state == "no pod" and not is_withdrawn), team
            assert team.state == "no pod" or f"{team.name} " in text_of(check_lines(plan, lists_all=True)), team
        elif may_renew and team.has_renewed:
            assert next_run_s, team
        elif team.state != "succeeded" or team.has_renewed:
            is_replaced = next_run_s and (may_renew or team.state == "no pod")
            if not is_replaced:
                assert f"-n {team.namespace} create job" in report, team
                skipped.append(team)
        if sees_objects and team in skipped and team.has_renewed:
            assert f"Secret {team.namespace}/token" in report, team
    for text in (text_of(protection_lines(plan)), text_of(held_back_lines(plan, IN_RUNBOOK, None, lists_all=False))):
        named = text.count("create job")
        assert named <= 10
        assert named + counted(text) == report.count("create job") >= len(skipped)


@pytest.mark.parametrize("role", ["narrow", "edit"])
@pytest.mark.parametrize("action", [None, "deletes the namespace", *WITHDRAWALS[:3]])
@pytest.mark.parametrize("state", ["succeeded", "failed"])
@pytest.mark.parametrize("sees_objects", [True, False])
def test_the_same_holds_for_a_run_that_the_snapshot_has_caught(role, action, state, sees_objects):
    run_s = latest_slot("0 22 * * *", "UTC", 0, NOW_S)
    team = Team("bank", "0 22 * * *", role, state, action, has_log=False, run_s=run_s)
    job = f"{team.name}-{run_s // 60}"
    caught = [team.cron_job(run_s), stored("Job", job, owner="CronJob night", creationTimestamp=format_utc(run_s))]

    forecast, _ = protect(forecast_input([*team.snapshot(), *caught], team.live() if sees_objects else None, []))

    may_have_renewed = team.has_renewed or action == "deletes the namespace" or not sees_objects
    is_withdrawn = sees_objects and action in WITHDRAWALS
    is_repeated = job in forecast.applications.restored.jobs
    assert is_repeated == (role == "narrow" and may_have_renewed and not is_withdrawn)
    assert (
        f"Job {job} " in text_of(held_back_lines(plan_of(forecast), IN_RUNBOOK, None, lists_all=False))
    ) != is_repeated


def screens(snapshot, live=None, **fields):
    """Return the plan's and the result's lines about the runs."""
    plan = plan_of(protect(forecast_input(snapshot, live, [], **fields))[0])
    return text_of(protection_lines(plan)), text_of(held_back_lines(plan, IN_RUNBOOK, None, lists_all=False))


def ran_before(name, schedule, **spec):
    return cron_job(name, schedule, latest_slot(schedule, "UTC", 0, SNAPSHOT_S), **spec)


def test_the_runs_with_the_longest_wait_are_named_and_frequent_uncertain_ones_are_counted():
    daily = [ran_before(f"shop/a{number}", "0 22 * * *") for number in range(12)]
    frequent = [ran_before(f"shop/b{number}", "*/10 * * * *") for number in range(30)]
    rare = [ran_before("shop/weekly", "0 22 * * 2"), ran_before("shop/payroll", "0 22 1 * *")]

    for text in screens([*daily, *frequent, *rare]):
        assert re.findall(r"CronJob shop/(\w+)", text)[:3] == ["payroll", "weekly", "a0"]
        assert "shop/b" not in text
        assert "and 4 more" in text
        assert "30 uncertain runs" in text
        assert "may have run" in text
        assert "will not repeat" not in text


def test_the_repeated_runs_with_the_longest_wait_come_first():
    snapshot = [ran_before("shop/daily", "0 22 * * *"), ran_before("shop/monthly", "0 22 1 * *")]

    effects = forecast_applications(forecast_input(snapshot)).applications.effects

    assert [effect.subject for effect in effects] == ["CronJob shop/monthly", "CronJob shop/daily"]


@pytest.mark.parametrize(
    ("action", "words"),
    [
        ("deletes the CronJob", "deleted its CronJob"),
        ("suspends the CronJob", "suspended its CronJob"),
        ("deletes the Job", "deleted its Job"),
        ("suspends the Job", "suspended its Job"),
        ("deletes the namespace", "namespace was deleted"),
    ],
)
def test_the_screens_say_what_the_operator_has_done(action, words):
    team = Team("bank", "0 22 * * *", "edit", "running", action, has_log=False, run_s=int(NOW_S) - 5 * 3600 - 30)

    for text in screens(team.snapshot(), team.live(), stopped_s=None):
        assert words in text
        assert "create job" in text


@pytest.mark.parametrize(
    "namespace",
    [[], [stored("Namespace", "bank", deletionTimestamp=format_utc(NOW_S))], [stored("Namespace", "bank", uid="2")]],
)
def test_a_deleted_namespace_gets_a_new_token(namespace):
    team = Team("bank", "0 22 * * *", "one Secret", "succeeded", None, has_log=False, run_s=None)

    forecast, _ = protect(forecast_input(team.snapshot(), namespace, [], None))

    assert not forecast.writes
    assert "may have renewed Secret bank/token" in text_of(summary_lines(plan_of(forecast)))


def test_a_new_cron_job_is_not_said_to_have_run_at_a_time_of_another_zone():
    for text in screens([cron_job("shop/new", "0 12 * * *")]):
        assert "may have been due" in text
        assert "2030-" not in text


@pytest.mark.parametrize(
    ("role", "state", "words"),
    [("none", "failed", "which has failed"), ("narrow", None, "deleted its Job"), ("none", "succeeded", "may have")],
)
def test_a_run_that_is_due_only_in_another_zone_hides_no_real_one(role, state, words):
    office_hours = "0 9-17 * * *"
    ran_s = latest_slot(office_hours, "UTC", 0, STOPPED_S)
    snapshot = [cron_job("shop/night", office_hours, ran_s - 3600), *rbac("shop", role)]
    live = [cron_job("shop/night", office_hours, ran_s), *rbac("shop", role)]
    if state:
        live.append(stored("Job", f"shop/night-{ran_s // 60}", {}, STATUSES[state]))

    forecast, copy = protect(forecast_input(snapshot, live, [], STOPPED_S, live_note="no quorum"))

    assert words in text_of(protection_lines(plan_of(forecast)))
    assert copy.get("CronJob", "shop/night").status.lastScheduleTime.seconds == STOPPED_S


def test_an_old_name_of_a_time_zone_needs_no_system_database():
    zoneinfo.reset_tzpath(())
    try:
        assert Timetable("0 2 * * *", "US/Eastern").is_readable
    finally:
        zoneinfo.reset_tzpath()


@pytest.mark.parametrize("is_seen", [True, False])
@pytest.mark.parametrize(("schedule", "zone"), [("0 22 * * *", "Mars/Olympus"), ("0 22 * * ~", "")])
def test_the_last_run_is_recorded_if_the_schedule_cannot_be_read(schedule, zone, is_seen):
    live = [cron_job("shop/night", schedule, STOPPED_S, timeZone=zone)] if is_seen else None

    _, copy = protect(
        forecast_input([cron_job("shop/night", schedule, SNAPSHOT_S, timeZone=zone)], live, [], STOPPED_S)
    )

    assert copy.get("CronJob", "shop/night").status.lastScheduleTime.seconds == STOPPED_S


def test_the_name_of_a_new_job_is_valid_wherever_the_cron_jobs_name_has_a_dot():
    label = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
    for length in range(45, 51):
        _, text = screens([ran_before(f"shop/{'a' * length}.b", "0 22 * * *")])

        assert re.fullmatch(rf"{label}(\.{label})*", text.split()[-1])


QUEUED = {"labels": {"kueue.x-k8s.io/queue-name": "batch"}}


@pytest.mark.parametrize("metadata", [QUEUED, {"owner": "JobSet.jobset.x-k8s.io train"}])
@pytest.mark.parametrize("was_queued", [True, False])
@pytest.mark.parametrize("live_status", [None, STATUSES["failed"]])
def test_a_job_that_its_controller_would_resume_is_not_said_to_be_held(metadata, was_queued, live_status):
    live = live_status and [stored("Job", "shop/train", {}, live_status, **metadata)]
    given = protected(forecast_input([stored("Job", "shop/train", {"suspend": was_queued}, **metadata)], live, []))

    forecast = forecast_applications(given) if live else no_forecast(given, "it timed out")

    assert not forecast.writes
    assert "Job shop/train" in forecast.gaps[0]
    assert "Job shop/train" in text_of(check_lines(plan_of(forecast)))


@pytest.mark.parametrize("metadata", [QUEUED, {"owner": "JobSet.jobset.x-k8s.io train"}])
@pytest.mark.parametrize("was_queued", [True, False])
def test_such_a_job_is_named_if_it_was_stopped_but_not_if_it_still_waits(metadata, was_queued):
    snapshot = [stored("Job", "shop/train", {"suspend": was_queued}, **metadata)]

    forecast, _ = protect(forecast_input(snapshot, [stored("Job", "shop/train", {"suspend": True}, **metadata)], []))

    assert not forecast.writes
    assert ["Job shop/train" in gap for gap in forecast.gaps] == ([] if was_queued else [True])
    assert bool(forecast.applications.effects) != was_queued


@pytest.mark.parametrize("owner", ["", "CronJob night"])
def test_a_job_whose_deletion_has_not_ended_is_not_repeated(owner):
    def objects(**metadata):
        job = stored("Job", "shop/night-1", {}, STATUSES["running"], owner=owner, **metadata)
        return [cron_job("shop/night", "0 22 * * *", int(NOW_S)), job]

    forecast, _ = protect(forecast_input(objects(), objects(deletionTimestamp=format_utc(NOW_S)), [], None))

    assert not forecast.applications.restored.jobs
    assert "Someone has deleted its Job" in str(release_lines(plan_of(forecast), IN_RUNBOOK))


@pytest.mark.parametrize(("group", "is_repeated"), [("", True), ("secretsmanager.services.k8s.aws", False)])
def test_a_custom_resource_named_like_secrets_makes_a_role_broad(group, is_repeated):
    role, binding = rbac("shop", "one Secret")
    role[2]["rules"].append({"apiGroups": [group], "resources": ["secrets"], "verbs": ["create"]})

    forecast, _ = protect(forecast_input([ran_before("shop/night", "0 22 * * *"), role, binding]))

    assert bool(forecast.writes) != is_repeated
