from base64 import b64encode

import pytest

from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.model.applications import EffectKind
from tests.unit.core.applications.objects import (
    effects,
    forecast_effects,
    forecast_input,
    kinds_and_subjects,
    pod,
    protected,
    stored,
    workload,
)

OLDER = "uses Secret shop/login, which the restore reverts"


def secret(password="old", **metadata):
    kind, name, content = stored("Secret", "shop/login", **metadata)
    return kind, name, content | {"data": {"user": "YQ==", "password": b64encode(password.encode()).decode()}}


def variable(key, name="login"):
    return {"containers": [{"env": [{"valueFrom": {"secretKeyRef": {"name": name, "key": key}}}]}]}


def web(spec):
    kind, name, content = workload("Deployment", "web")
    content["spec"]["template"]["spec"] = spec
    return kind, name, content


@pytest.mark.parametrize(
    ("spec", "is_reverted"),
    [
        (variable("password"), True),
        (variable("user"), False),
        (variable("password", "another"), False),
        ({"initContainers": [{"envFrom": [{"secretRef": {"name": "login"}}]}]}, True),
        ({"containers": [{"envFrom": [{"configMapRef": {"name": "login"}}]}]}, False),
        ({"volumes": [{"secret": {"secretName": "login"}}]}, True),
        ({"volumes": [{"secret": {"secretName": "login", "items": [{"key": "user"}]}}]}, False),
        ({"volumes": [{"projected": {"sources": [{"secret": {"name": "login"}}]}}]}, True),
    ],
)
def test_only_the_keys_that_a_workload_uses_count(spec, is_reverted):
    cron_job = stored("CronJob", "shop/night", {"suspend": True, "jobTemplate": {"spec": {"template": {"spec": spec}}}})
    users = [pod("db-1", "Cluster.example.com db", **spec), cron_job, web(spec)]

    found = forecast_effects([*users, secret()], [*users, secret("new")])

    subjects = ["Cluster shop/db", "CronJob shop/night", "Deployment shop/web"] if is_reverted else []
    assert kinds_and_subjects(found) == [(EffectKind.OLDER_CONFIGURATION, subject) for subject in subjects]
    assert all("Secret shop/login" in effect.what for effect in found)


@pytest.mark.parametrize("current", [[secret(labels={"a": "b"})], [secret(uid="another")], []])
def test_a_write_that_leaves_the_data_or_a_deletion_is_no_effect(current):
    user = web(variable("password"))

    assert effects([user, secret()], [user, *current]) == []


def test_the_result_learns_of_the_doubt_but_not_of_the_data():
    user = web(variable("password"))

    applications = forecast_applications(
        protected(forecast_input([user, secret()], [user, secret("new")]))
    ).applications

    assert applications.ready[0].doubt == OLDER
    assert applications.ready_before[0].doubt is None
    assert "password" not in applications.model_dump_json()


def test_a_secret_that_cannot_be_read_may_have_changed():
    user = web(variable("password"))

    (effect,) = effects([user, ("Secret", "shop/login", b"k8s:enc:1")], [user, ("Secret", "shop/login", b"k8s:enc:2")])

    assert effect.startswith("Deployment shop/web uses Secret shop/login, which the restore may revert")


def test_a_template_may_revert_to_another_secret():
    replica = pod("web-bbbbb", "Deployment web")

    (effect,) = forecast_effects([web(variable("password", "v1")), replica], [web(variable("password", "v2")), replica])

    assert (effect.kind, effect.subject) == (EffectKind.OLDER_CONFIGURATION, "Deployment shop/web")
    assert "shop/v2 to Secret shop/v1" in effect.what
