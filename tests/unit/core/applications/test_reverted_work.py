"""A run since the backup is repeated, named or skipped by what the restore reverts."""

import json
import re
import shlex
from base64 import b64encode
from itertools import product

import pytest

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.core.applications.later_work import changed_work, later_jobs
from orchestrator.core.applications.writes import new_values
from orchestrator.core.health.result import ApplicationHealth
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.report.plan.applications import release_lines
from orchestrator.core.report.plan.protection import protection_lines
from orchestrator.core.report.plan.summary import summary_lines
from orchestrator.core.report.runs.held_back import held_back_lines
from orchestrator.kubernetes.declared import WITHOUT_STATUS
from tests.unit.core.applications.objects import NOW_S, forecast_input, plan_of, protect, store, stored

RUN_S = int(NOW_S - 3630)
RUN = f"shop/night-{RUN_S // 60}"
TEMPLATE = {"template": {"spec": {"serviceAccountName": "bot"}}}
BOT = {"kind": "ServiceAccount", "name": "bot", "namespace": "shop"}
EDIT = [
    {"apiGroups": [""], "resources": ["secrets", "configmaps", "pods", "endpoints", "events"], "verbs": ["*"]},
    {"apiGroups": ["apps"], "resources": ["deployments", "replicasets"], "verbs": ["create", "patch", "delete"]},
    {"apiGroups": ["batch"], "resources": ["jobs", "cronjobs"], "verbs": ["*"]},
    {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["*"]},
    {"apiGroups": ["example.com"], "resources": ["widgets"], "verbs": ["*"]},
]
NARROW = [{"apiGroups": [""], "resources": ["secrets"], "verbs": ["*"]}]
STATUSES = {
    "succeeded": {"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]},
    "failed": {"failed": 1, "conditions": [{"type": "Failed", "status": "True"}]},
    "running": {"active": 1},
    "no pod": {},
    "no pod in time": {"conditions": [{"type": "Failed", "status": "True", "reason": "DeadlineExceeded"}]},
}
SEALED = b"k8s:enc:kms:v2:key:"


def role(rules=NARROW, subject=BOT, binding="shop/bot"):
    kind = "RoleBinding" if "/" in binding else "ClusterRoleBinding"
    return [
        ("ClusterRole", "role", {"rules": rules}),
        (kind, binding, {"subjects": [subject], "roleRef": {"kind": "ClusterRole", "name": "role"}}),
    ]


def cron_job(day, status=None, **spec):
    spec = {"schedule": "0 2 * * *", "suspend": False, "jobTemplate": {"spec": TEMPLATE}, **spec}
    return stored("CronJob", "shop/night", spec, {"lastScheduleTime": f"2030-01-0{day}T02:00:00Z", **(status or {})})


def run(state="succeeded", **spec):
    return stored("Job", RUN, spec, STATUSES[state], owner="CronJob night")


def secret(token, name="shop/token", **metadata):
    return "Secret", name, {"metadata": {"uid": "1", **metadata}, "data": {"token": b64encode(token).decode()}}


def web(replicas, ready=0, name="shop/web"):
    return stored("Deployment", name, {"replicas": replicas}, {"readyReplicas": ready})


def widget(size, **status):
    return stored("widgets.example.com", "shop/w", {"size": size}, status)


def leader(holder):
    return stored("ConfigMap", "shop/lock", annotations={"control-plane.alpha.kubernetes.io/leader": holder})


RENEWALS = {
    "another value": ([secret(b"a")], [secret(b"b")]),
    "a new Secret": ([], [secret(b"b")]),
    "a recreated Secret": ([secret(b"a")], [secret(b"b", uid="2")]),
    "no key": ([("Secret", "shop/token", SEALED + b"1")], [("Secret", "shop/token", SEALED + b"2")]),
}
OTHER_WORK = {
    "Deployment shop/web": ([web(0)], [web(3)]),
    "ConfigMap shop/new": ([], [stored("ConfigMap", "shop/new")]),
    "Secret shop/old": ([secret(b"a", "shop/old")], []),
    "Secret shop/sh.helm.release.v1.a.v2": ([], [secret(b"a", "shop/sh.helm.release.v1.a.v2")]),
    "widgets.example.com shop/w": ([widget(1)], [widget(2)]),
}
NOISE = [
    ([web(1, 0, "shop/api")], [web(1, 1, "shop/api")]),
    ([secret(b"a", "shop/same")], [secret(b"a", "shop/same", annotations={"seen": "again"})]),
    ([("Secret", "shop/sealed", SEALED)], [("Secret", "shop/sealed", SEALED)]),
    ([secret(b"a", "bank/token")], [secret(b"b", "bank/token")]),
    ([stored("widgets.example.com", "shop/x", {}, {"a": 1})], [stored("widgets.example.com", "shop/x", {}, {"a": 2})]),
    ([leader("a")], [leader("b")]),
    ([stored("Lease", "shop/l", {"holderIdentity": "a"})], [stored("Lease", "shop/l", {"holderIdentity": "b"})]),
    ([], [stored("Endpoints", "shop/web"), stored("ReplicaSet", "shop/web-2"), stored("Service", "shop/unnamed")]),
]


def decide(before, after, rbac=None, **fields):
    """Return what happens to the run of `shop/night`, and the result's lines."""
    rbac = role(EDIT) if rbac is None else rbac
    live = None if after is None else [*after, *rbac]
    forecast, copy = protect(forecast_input([cron_job(1), *before, *rbac], live, **fields))
    assert not forecast.errors
    is_repeated = copy.get("CronJob", "shop/night").status.lastScheduleTime.seconds < RUN_S
    lines = held_back_lines(plan_of(forecast), IN_RUNBOOK, None, lists_all=False)
    return is_repeated, "\n".join(text for _, text in lines)


@pytest.mark.parametrize("change", [*RENEWALS, *OTHER_WORK, None])
def test_only_what_the_restore_reverts_counts_as_work(change):
    changes = [*NOISE, (RENEWALS | OTHER_WORK).get(change, ([], []))]
    before = [*old for old, _ in changes]
    after = [cron_job(2), run(), *(item for _, new in changes for item in new)]

    is_repeated, text = decide(before, after)

    assert not is_repeated
    assert decide(before, after, role())[0] is (change in RENEWALS)
    named = "Secret shop/token" if change in RENEWALS else change
    assert re.findall("may have written (.*), which", text) == ([named] if named else [])


def test_a_long_list_of_objects_is_cut_once():
    _, text = decide([], [cron_job(2), run(), secret(b"a"), *(web(1, name=f"shop/w{number}") for number in range(25))])

    assert "written Secret shop/token, Deployment shop/w0, Deployment shop/w1 and 23 more, which" in text


@pytest.mark.parametrize(
    ("created", "token", "is_started"),
    [
        pytest.param("2030-01-02T02:30:00Z", b"a", False, id="after the run"),
        pytest.param("2030-01-02T02:30:00Z", b"b", True, id="after a renewal"),
        pytest.param("2030-01-02T01:00:00Z", b"a", True, id="before a run that is still to come"),
    ],
)
def test_a_recreated_cron_job_has_no_record_of_its_last_run(created, token, is_started):
    successor = stored("CronJob", "shop/night", {"schedule": "0 2 * * *"}, uid="2", creationTimestamp=created)

    assert decide([secret(b"a")], [successor, secret(token)], role())[0] is is_started


def role_binding(name):
    return [("RoleBinding", f"shop/{name}", {"subjects": [BOT], "roleRef": {"kind": "ClusterRole", "name": name}})]


def rule(group, resource, verb, *names):
    return [{"apiGroups": [group], "resources": [resource], "verbs": [verb], "resourceNames": list(names)}]


@pytest.mark.parametrize(
    ("rbac", "is_renewed"),
    [
        (role(rule("", "secrets", "patch")), True),
        (role(rule("*", "secrets", "*")), True),
        (role(rule("", "secrets", "update", "token")), True),
        (role(rule("", "secrets", "update", "other")), False),
        (role(rule("", "secrets", "get")), False),
        (role(rule("", "secrets", "create")), False),
        (role(rule("", "secrets", "delete")), False),
        (role(rule("*", "*", "*")), False),
        (role(rule("example.com", "secrets", "patch")), False),
        ([*role(), ("ClusterRole", "x", SEALED), *role_binding("x")], False),
        ([*role(), *role_binding("missing")], True),
        (role(binding="bank/bot"), False),
        (role(binding="everywhere"), True),
        (role(subject={"kind": "User", "name": "system:serviceaccount:shop:bot"}), True),
        (role(subject={"kind": "Group", "name": "system:serviceaccounts:shop"}), True),
        (role(subject={"kind": "User", "name": "bot"}), False),
        (role(subject=BOT | {"namespace": "bank"}), False),
    ],
)
def test_only_what_a_role_allows_counts(rbac, is_renewed):
    assert decide([secret(b"a")], [secret(b"b"), cron_job(2), run()], rbac)[0] is is_renewed


def test_a_token_in_the_namespace_of_another_binding_is_renewed():
    after = [secret(b"b", "bank/token"), cron_job(2), run()]

    assert decide([secret(b"a", "bank/token")], after, role(binding="bank/bot"))[0]


@pytest.mark.parametrize(("resource", "is_named"), [("deployments/scale", True), ("deployments/status", False)])
def test_scaling_is_the_only_subresource_that_counts(resource, is_named):
    _, text = decide([web(0)], [web(3), cron_job(2), run()], role(rule("apps", resource, "patch")))

    assert ("Deployment shop/web" in text) is is_named


@pytest.mark.parametrize(("resource", "is_renewed"), [("secrets", True), ("configmaps", False), ("*", False)])
def test_without_live_objects_the_role_decides(resource, is_renewed):
    assert decide([], None, role(rule("", resource, "patch")))[0] is is_renewed


@pytest.mark.parametrize(
    ("spec", "is_renewed"),
    [
        pytest.param({}, False, id="someone has deleted it"),
        pytest.param({"failedJobsHistoryLimit": 0}, True, id="a limit may have deleted it"),
    ],
)
def test_a_run_without_a_job_renews_its_token_unless_someone_has_deleted_it(spec, is_renewed):
    assert decide([cron_job(1, **spec), secret(b"a")], [cron_job(2, **spec), secret(b"b")], role())[0] is is_renewed


@pytest.mark.parametrize(
    "snapshot",
    [
        pytest.param([cron_job(1)], id="a later run"),
        pytest.param([cron_job(1, startingDeadlineSeconds=60)], id="past its deadline"),
        pytest.param(
            [
                cron_job(2),
                stored("Job", RUN, {}, {"active": 1}, owner="CronJob night", creationTimestamp="2030-01-02T02:00:01Z"),
            ],
            id="a run in the snapshot",
        ),
    ],
)
@pytest.mark.parametrize(
    ("live", "is_named"),
    [
        pytest.param([cron_job(2), secret(b"b")], True, id="renewed"),
        pytest.param([cron_job(2), secret(b"a")], False, id="the same token"),
        pytest.param([cron_job(2, suspend=True), secret(b"b")], True, id="a suspended CronJob"),
    ],
)
def test_the_plan_names_a_token_that_a_deleted_run_does_not_renew(snapshot, live, is_named):
    forecast, _ = protect(forecast_input([*snapshot, secret(b"a"), *role()], [*live, *role()], []))

    text = "\n".join(text for _, text in summary_lines(plan_of(forecast)))

    assert ("may have written Secret shop/token" in text) is is_named
    assert "create job" in text


@pytest.mark.parametrize("change", [RENEWALS["another value"], OTHER_WORK["Deployment shop/web"]])
def test_work_is_named_if_a_deadline_keeps_its_run_from_repeating(change):
    before, after = change

    _, text = decide([cron_job(1, startingDeadlineSeconds=60), *before], [cron_job(2), run(), *after])

    assert f"may have written {after[0][0]} {after[0][1]}" in text


def test_the_plan_names_the_run_and_the_object_with_the_command():
    rbac = role(EDIT)
    forecast, _ = protect(forecast_input([cron_job(1), web(0), *rbac], [cron_job(2), run(), web(3), *rbac]))

    (_, sentence), (_, command), _ = protection_lines(plan_of(forecast))

    assert "CronJob shop/night will not repeat its run of 2030-01-02T02:00:00Z" in sentence
    assert "Deployment shop/web" in sentence
    assert command.endswith(f" -n shop create job --from=cronjob/night night-{RUN_S}")


def installer(state, owner="", **spec):
    return stored("Job", "shop/install", TEMPLATE | spec, STATUSES[state], owner=owner)


@pytest.mark.parametrize(
    ("owner", "spec", "change", "kind", "awaits", "verb"),
    [
        ("", {}, NOISE[0], "finish-job", False, None),
        ("", {}, RENEWALS["a new Secret"], "suspend-job", True, "delete"),
        ("", {}, OTHER_WORK["ConfigMap shop/new"], "finish-job", False, "patch"),
        ("", {"ttlSecondsAfterFinished": 9}, OTHER_WORK["ConfigMap shop/new"], "finish-job", False, "patch"),
        ("CronJob night", {}, NOISE[0], "finish-job", False, None),
        ("CronJob night", {}, OTHER_WORK["ConfigMap shop/new"], "finish-job", False, "create"),
        ("CronJob night", {}, RENEWALS["a new Secret"], "finish-job", False, "create"),
    ],
)
def test_a_job_that_was_running_in_the_snapshot(owner, spec, change, kind, awaits, verb):
    before, after = change
    common = [cron_job(2), *role(EDIT)]
    snapshot = [*common, *before, installer("running", owner, **spec)]

    forecast, _ = protect(forecast_input(snapshot, [*common, *after, installer("succeeded", owner)]))

    assert [(write.kind, write.awaits_operator) for write in forecast.writes] == ([(kind, awaits)] if kind else [])
    releases = release_lines(plan_of(forecast), IN_RUNBOOK)
    assert [shlex.split(command)[3] for _, command in releases[:1]] == ([verb] if verb else [])
    assert all(after[0][1] in sentence for sentence, _ in releases[:1])


@pytest.mark.parametrize(
    ("owner", "live"),
    [
        ("", []),
        ("", [installer("running", suspend=True)]),
        ("CronJob night", []),
        ("CronJob night", [cron_job(2)]),
        ("CronJob night", [cron_job(2, suspend=True), installer("failed")]),
        ("CronJob night", [cron_job(2, suspend=True), installer("succeeded")]),
    ],
)
def test_a_clean_up_that_was_running_and_was_withdrawn_does_not_strike_again(owner, live):
    snapshot = [cron_job(2), installer("running", owner), web(1), secret(b"a"), *role()]
    if owner:
        snapshot[1][2]["metadata"]["creationTimestamp"] = "2030-01-02T02:00:01Z"

    forecast, _ = protect(forecast_input(snapshot, [*live, secret(b"b"), *role()], []))

    assert "shop/install" not in forecast.applications.restored.jobs
    assert release_lines(plan_of(forecast), IN_RUNBOOK)


@pytest.mark.parametrize("state", ["succeeded", "failed"])
def test_a_renewal_that_was_running_in_the_snapshot_is_repeated(state):
    common = [cron_job(2), *role()]
    snapshot = [*common, installer("running", "CronJob night")]

    forecast, _ = protect(forecast_input(snapshot, [*common, secret(b"a"), installer(state, "CronJob night")]))

    assert forecast.applications.restored.jobs == ("shop/install",)


def test_a_role_for_all_resources_does_not_suspend_a_completed_job():
    rbac = role(rule("*", "*", "*"))

    forecast, _ = protect(forecast_input([installer("running"), *rbac], [installer("succeeded"), secret(b"a"), *rbac]))

    assert [write.kind for write in forecast.writes] == ["finish-job"]


@pytest.mark.parametrize(("replicas", "keeps_ttl"), [(0, True), (3, False)])
def test_no_ttl_deletes_a_job_from_which_the_result_starts_a_copy(replicas, keeps_ttl):
    snapshot = [installer("running", ttlSecondsAfterFinished=9), web(0), *role(EDIT)]

    forecast, copy = protect(forecast_input(snapshot, [installer("succeeded"), web(replicas), *role(EDIT)]))

    assert copy.get("Job", "shop/install").spec.HasField("ttlSecondsAfterFinished") is keeps_ttl
    assert ("without its TTL" in str(release_lines(plan_of(forecast), IN_RUNBOOK))) is not keeps_ttl


@pytest.mark.parametrize(("state", "commands"), [("succeeded", 1), ("failed", 2)])
def test_a_manual_run_of_a_cron_job_that_is_always_suspended_is_not_withdrawn(state, commands):
    common = [cron_job(2, suspend=True), *role(EDIT)]
    snapshot = [*common, web(0), installer("running", "CronJob night")]

    forecast, _ = protect(forecast_input(snapshot, [*common, web(3), installer(state, "CronJob night")]))

    releases = release_lines(plan_of(forecast), IN_RUNBOOK)
    assert len(releases) == commands
    assert "may have written Deployment shop/web" in releases[0][0]


def test_a_job_whose_deadline_has_passed_without_a_pod_starts_anew():
    waiting = stored("Job", "shop/install", {}, {"startTime": "2030-01-01T00:00:00Z"})

    _, copy = protect(forecast_input([waiting], [installer("no pod in time")]))

    restored = json.loads(copy.value("Job", "shop/install"))
    assert restored["status"] == {}
    assert restored["spec"] == {}


AFTER_PLAN = {
    "nothing": ([], False, None),
    "its own status": ([b"/registry/cronjobs/shop/night"], False, None),
    "a new CronJob": ([b"/registry/cronjobs/shop/day"], False, "CronJob shop/day"),
    "a Secret": ([b"/registry/secrets/shop/token"], True, None),
    "a Secret, with a broad role": ([b"/registry/secrets/shop/token"], False, "Secret shop/token"),
    "another namespace": ([b"/registry/secrets/bank/token"], False, None),
    "a Deployment": ([b"/registry/deployments/shop/web"], False, "Deployment shop/web"),
    "an older plan": (None, True, None),
}


@pytest.mark.parametrize(("change", "has_begun"), list(product(AFTER_PLAN, (True, False))))
def test_a_run_that_ends_after_the_plan(change, has_begun):
    written, is_repeated, named = AFTER_PLAN[change]
    at_plan = [cron_job(2), run("running")] if has_begun else [cron_job(1)]
    rbac = role(NARROW if is_repeated else EDIT)
    forecast, copy = protect(forecast_input([cron_job(1), *rbac], [*at_plan, *rbac]))
    plan = plan_of(forecast)
    changes = changed_work(plan.applications.restored, store([cron_job(2), run()]), [RUN])

    work = later_jobs(plan, copy, changes, NOW_S, written)

    copy = copy.with_changes(new_values(work.writes, copy, None))
    assert (copy.get("CronJob", "shop/night").status.lastScheduleTime.seconds < RUN_S) is is_repeated
    releases = release_lines(plan, IN_RUNBOOK, ApplicationHealth(later_protections=work.writes))
    assert [named in sentence for sentence, _ in releases] == ([True] if named else [])


@pytest.mark.parametrize(
    ("recorded", "written", "is_started"),
    [
        pytest.param(run("no pod"), [], True, id="still no pod"),
        pytest.param(run("running"), [], False, id="a pod"),
        pytest.param(run("running"), [b"/registry/secrets/shop/token"], True, id="a pod, and a new token"),
        pytest.param(("Job", f"shop/night-{RUN_S}", run("running")[2]), [], True, id="a manual run"),
        pytest.param(stored("Job", RUN, {}, STATUSES["running"]), [], True, id="a Job of no CronJob"),
    ],
)
def test_a_run_that_has_no_pod_at_the_plan(recorded, written, is_started):
    forecast, copy = protect(forecast_input([cron_job(1), *role()], [cron_job(2), run("no pod"), *role()]))
    plan = plan_of(forecast)
    changes = changed_work(plan.applications.restored, store([recorded]), [RUN])

    work = later_jobs(plan, copy, changes, NOW_S, written)

    copy = copy.with_changes(new_values(work.writes, copy, None))
    assert (copy.get("CronJob", "shop/night").status.lastScheduleTime.seconds < RUN_S) is is_started


def test_a_renewal_whose_job_is_unchanged_since_the_plan_does_not_count_as_deleted():
    forecast, copy = protect(forecast_input([cron_job(1), *role()], [cron_job(2), run(), secret(b"a"), *role()]))
    plan = plan_of(forecast)
    changes = changed_work(plan.applications.restored, store([cron_job(2)]), [RUN])

    assert not later_jobs(plan, copy, changes, NOW_S, []).writes


def test_the_kinds_without_a_status_are_those_of_the_schema():
    schema = read_schema()
    for type_name, struct in schema._kinds.items():
        third = schema.fields(struct).get(3)
        kind = type_name.rpartition(" ")[2]
        if third and third.name == "status":
            assert kind not in WITHOUT_STATUS
        elif third and kind not in ("ControllerRevision", "Event", "EndpointSlice", "RangeAllocation"):
            assert kind in WITHOUT_STATUS
