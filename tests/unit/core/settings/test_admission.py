"""What admission has done to a mirror pod stays out of the manifests."""

import json
from itertools import combinations

import pytest
import yaml

from orchestrator.app.session.snapshot_settings import SettingsReader
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.settings import Origin, PlannedSettings
from orchestrator.core.report.plan.settings import settings_lines
from orchestrator.core.settings.old_manifests import Candidate
from orchestrator.distros.host_yaml import write_document
from orchestrator.distros.old_manifests import choose_manifests, derivable_manifests
from orchestrator.distros.static_pods import read_static_pod

IMAGE = "a.example/etcd:3.5.9"
LIMITS = {"limits": {"memory": "128Mi"}}
ADMITTED = {
    "resources": LIMITS,
    "imagePullPolicy": "Always",
    "image": "cache.example/etcd:3.5.9@sha256:1f",
    "env": [{"name": "HTTPS_PROXY", "value": "proxy"}],
    "volumeMounts": [{"name": "added", "mountPath": "/added"}],
    "securityContext": {"runAsNonRoot": True},
}
UPGRADED = {"image": "a.example/etcd:3.6.4", "livenessProbe": {"httpGet": {"path": "/livez"}}}


def document(**changes):
    container = {"name": "etcd", "image": IMAGE, "command": ["etcd"], "livenessProbe": {"httpGet": {"path": "/health"}}}
    metadata = {"name": "etcd", "namespace": "kube-system", "labels": {}, "annotations": {}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container | changes]}}


def manifest(**changes):
    return read_static_pod("/etcd.yaml", json.dumps(document(**changes)))


def mirror_of(pod, managed_fields=()):
    pod["metadata"] |= {"annotations": {"kubernetes.io/config.mirror": "1"}, "managedFields": managed_fields}
    pod["spec"]["nodeName"] = "a"
    pod["status"] = {"containerStatuses": [{"name": "etcd", "image": IMAGE}]}
    reader = SettingsReader()
    reader.add_value(b"/registry/pods/kube-system/etcd-a", json.dumps(pod).encode())
    return reader.result().pods["a"][0]


def choose(mirror, current, *backups):
    candidates = [Candidate(pod, Origin.KUBEADM) for pod in backups]
    return list(choose_manifests(Role.MASTER, HostFacts("a", pods=current), [mirror], candidates))


@pytest.mark.parametrize("keys", list(combinations(ADMITTED, 2)))
def test_admission_changes_no_choice(keys):
    pod = document(**{key: ADMITTED[key] for key in keys})
    pod["spec"]["containers"].insert(0, {"name": "sidecar", "image": "mesh"})
    pod["spec"]["volumes"] = [{"name": "added", "hostPath": {"path": "/added"}}]
    mirror = mirror_of(pod)
    assert choose(mirror, (manifest(),)) == []
    [(change, _)] = choose(mirror, (manifest(**UPGRADED),), manifest())
    assert change.origin is Origin.KUBEADM
    [(_, text)] = choose(mirror, (manifest(**UPGRADED),))
    assert yaml.safe_load(text) == document()
    [(_, text)] = choose(mirror, ())
    assert [word for word in ("128Mi", "Always", "proxy", "mesh", "NonRoot", "cache") if word in text] == []


def test_variable_that_kubelet_sent_is_reverted():
    own = {"name": "GOGC", "value": "50"}
    container = {"f:name": {}, "f:command": {}, "f:env": {'k:{"name":"GOGC"}': {}}}
    fields = {"f:spec": {"f:nodeName": {}, "f:containers": {'k:{"name":"etcd"}': container}}}
    mirror = mirror_of(document(env=[own, *ADMITTED["env"]]), [{"fieldsV1": fields}])
    [(_, text)] = choose(mirror, (manifest(resources=LIMITS),))
    assert yaml.safe_load(text) == document(env=[own], resources=LIMITS)


def test_plan_shows_every_edit_without_secrets():
    current = manifest(command=["etcd", "--auth-token=SECRET"], env=[{"name": "A", "value": "SECRET"}])
    [(change, _)] = choose(mirror_of(document()), (current,), manifest(resources=LIMITS))
    assert [text for _, text in settings_lines(PlannedSettings(manifests=(change,)))][1:5] == [
        "etcd.yaml on a:",
        "- remove etcd.command --auth-token: (hidden)",
        "- remove etcd.env.A.value: (hidden)",
        "- add etcd.resources.limits.memory: 128Mi",
    ]


def test_saved_plans_find_their_manifests_again():
    mirror = mirror_of(document(**ADMITTED))
    current = (manifest(**UPGRADED),)
    found = [pod.text for pod in derivable_manifests(mirror, current)]
    assert choose(mirror, current)[0][1] in found
    assert choose(mirror, ())[0][1] in found
    assert write_document(document(**ADMITTED)) in found  # as 0.5.0 has planned it
