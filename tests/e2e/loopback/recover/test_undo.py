"""`changes` shows what real tools did to a real cluster, and the printed command undoes exactly that."""

import json
import random
import shlex
import subprocess

import pytest

from tests.e2e.loopback.recover.cluster import PASSWORD, changes, create, get, orchestrator
from tests.e2e.real.loopback import NAME
from tests.support.watching import wait_until
from tools.programs import provide_helm

REFUSED, PARTLY_DONE = 3, 10


@pytest.fixture
def namespace(plane, request):
    name = f"undo-{request.node.name.split('_')[1]}"
    plane.kubectl("create", "namespace", name)
    wait_until(lambda: get(plane, "configmap/kube-root-ca.crt", name) and get(plane, "sa/default", name))
    return name


def show(plane, *words):
    source = ("--wal", plane.folder / "etcd", f"--encryption-config={plane.folder}/encryption.yml")
    ended = orchestrator(plane, "changes", *source, *words)
    assert ended.code == 0, ended
    return ended.out


def actions(plane, *words):
    return json.loads(show(plane, *words, "--json"))["actions"]


def undo(plane, action, *words):
    printed = shlex.split(action["undo"])[1:]
    return orchestrator(plane, *printed, "--kubeconfig", plane.kubeconfig, "--confirm", NAME, *words)


def state(plane, namespace, kinds="configmaps,secrets,deployments,services"):
    items = get(plane, kinds, namespace)["items"]
    return {f"{item['kind']}/shop/{item['metadata']['name']}": item for item in items}


def apply(plane, namespace, *objects):
    items = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    plane.kubectl("apply", f"--namespace={namespace}", "--filename=-", stdin=items)


def settings(name, kind="ConfigMap", labels=None, **data):
    metadata = {"name": name, "labels": labels or {}}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, "stringData" if kind == "Secret" else "data": data}


def deployment(image):
    pod = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": image}]}}
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": pod}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}


def test_edit_is_shown_and_undone_except_where_someone_changed_it_again(plane, namespace):
    apply(plane, namespace, deployment("web:1.4"), settings("conf", mode="live"), settings("key", "Secret", key="old"))
    edited = deployment("web:1.5"), settings("conf", mode="test"), settings("key", "Secret", key=PASSWORD)
    apply(plane, namespace, *edited, settings("extra"))
    plane.kubectl("patch", "configmap/conf", f"--namespace={namespace}", '--patch={"data": {"later": "yes"}}')

    text = show(plane, "-n", namespace, "--since", "1h")
    assert f"~ deployment {namespace}/web\n      spec.template.spec.containers[web].image: web:1.4 -> web:1.5" in text
    assert f"~ secret {namespace}/key  data.key: changed" in text
    assert "by kubectl-client-side-apply" in text
    assert "replicaset" not in text

    ended = undo(plane, actions(plane, "-n", namespace)[-2])
    assert (ended.code, "by kubectl-patch" in ended.err) == (PARTLY_DONE, True), ended
    assert get(plane, "deployment/web", namespace)["spec"]["template"]["spec"]["containers"][0]["image"] == "web:1.4"
    assert get(plane, "secret/key", namespace)["data"] == {"key": "b2xk"}
    assert get(plane, "configmap/conf", namespace)["data"] == {"mode": "test", "later": "yes"}
    assert f"delete -n {namespace} configmaps/extra" in ended.out + ended.err
    assert "+  later: 'yes'" in orchestrator(plane, *shlex.split(ended.next_step)[1:]).out


def test_crd_comes_back_with_its_objects(plane, namespace):
    names = {"kind": "Gadget", "plural": "gadgets", "shortNames": ["gg"]}
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    spec = {"group": "undo.example.org", "scope": "Namespaced", "names": names, "versions": versions}
    create(plane, "apiextensions.k8s.io/v1/CustomResourceDefinition", "gadgets.undo.example.org", spec=spec)
    plane.kubectl("wait", "--for=condition=Established", "crd/gadgets.undo.example.org")
    for number in range(5):
        create(plane, "undo.example.org/v1/Gadget", f"g{number}", namespace=namespace, spec={"size": number})
    before = state(plane, namespace, "gadgets.undo.example.org")
    plane.kubectl("delete", "crd/gadgets.undo.example.org")

    (action,) = actions(plane, "gg", "--deleted")
    ended = undo(plane, action)
    assert ended.code == 0, ended
    assert not changes(before, state(plane, namespace, "gadgets.undo.example.org"))


@pytest.mark.full
def test_encrypted_secret_with_a_finalizer_is_read_before_its_deletion_began(plane, namespace):
    held = settings("held", "Secret", key="value")
    held["metadata"]["finalizers"] = ["example.org/hold"]
    apply(plane, namespace, held)
    plane.kubectl("delete", "secret/held", f"--namespace={namespace}", "--wait=false")
    plane.kubectl("patch", "secret/held", f"--namespace={namespace}", '--patch={"metadata": {"finalizers": null}}')

    (deletion,) = json.loads(show(plane, "secret/held", "--deleted", "--json"))["changes"]
    ended = undo(plane, deletion, "--snapshot", plane.folder / "snapshot.db")
    assert ended.code == 0, ended
    assert get(plane, "secret/held", namespace)["metadata"]["finalizers"] == ["example.org/hold"]


def _act_at_random(plane, namespace, generator, step):
    """Run one kubectl command on one group of objects, so that two commands for different groups never conflict."""
    group = f"g{step}"
    kind, scope = generator.choice(("ConfigMap", "Secret")), (f"--namespace={namespace}", f"--selector=group={group}")
    match generator.choice(("apply", "label", "annotate", "delete")):
        case "apply":
            objects = [settings(f"{group}-{n}", kind, {"group": group}, value=f"{step}") for n in range(3)]
            apply(plane, namespace, *generator.sample(objects, generator.randint(1, 3)))
        case "delete":
            plane.kubectl("delete", generator.choice((kind, "configmaps,secrets")), *scope)
        case verb:
            plane.kubectl(verb, kind, *scope, f"step={step}")


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.full) for seed in range(2, 6))])
def test_random_action_is_undone_and_no_other(plane, seed):
    generator, namespace, steps = random.Random(seed), f"undo-seed-{seed}", 6
    plane.kubectl("create", "namespace", namespace)
    names = [(f"g{step}", number) for step in range(steps) for number in range(3)]
    kinds = ("ConfigMap", "Secret")
    apply(
        plane, namespace, *(settings(f"{g}-{n}", kind, {"group": g}, value="0th") for g, n in names for kind in kinds)
    )
    states = []
    for step in range(steps):
        plane.kubectl("annotate", "namespace", namespace, f"step={step}", "--overwrite", "--field-manager=kubectl-test")
        states.append(state(plane, namespace))
        _act_at_random(plane, namespace, generator, step)
    last = state(plane, namespace)

    chosen = generator.randrange(steps)
    is_chosen = lambda key: f"/g{chosen}-" in key  # noqa: E731
    listed = actions(plane, "cm,secrets", "-n", namespace)
    action = [action for action in listed if action["changes"][0]["name"].startswith(f"g{chosen}-")][-1]
    ended = undo(plane, action)
    assert ended.code == 0, ended
    now = state(plane, namespace)
    assert changes(states[chosen], last).keys() & set(filter(is_chosen, states[chosen])), "the action changed nothing"
    assert not [key for key in changes(states[chosen], now) if is_chosen(key)]
    assert {key: now[key] for key in now if not is_chosen(key)} == {
        key: last[key] for key in last if not is_chosen(key)
    }


@pytest.mark.full
def test_helm_uninstall_is_undone_and_helm_knows_the_release_again(plane, namespace, tmp_path):
    def helm(*words):
        argv = [provide_helm(), f"--kubeconfig={plane.kubeconfig}", f"--namespace={namespace}", *words]
        return subprocess.run(argv, check=True, capture_output=True, text=True, env={"HOME": str(tmp_path)}).stdout

    helm("create", tmp_path / "web")
    helm("install", "web", tmp_path / "web")
    helm("upgrade", "web", tmp_path / "web", "--set=replicaCount=2")
    before = state(plane, namespace)
    helm("uninstall", "web")

    listed = actions(plane, "-n", namespace)
    assert [action["author"].lower() for action in listed[1:]] == ["helm"] * 3
    ended = undo(plane, listed[-1])
    assert ended.code == 0, ended
    assert not changes(before, state(plane, namespace))
    assert [entry["status"] for entry in json.loads(helm("history", "web", "--output=json"))] == [
        "superseded",
        "deployed",
    ]


@pytest.mark.full
def test_created_objects_stay_until_the_printed_command_deletes_them(plane, namespace):
    apply(plane, namespace, settings("new"))
    ended = undo(plane, actions(plane, "cm/new", "-n", namespace)[-1], "--json")
    assert (ended.code, bool(get(plane, "cm/new", namespace))) == (0, True), ended
    (command,) = json.loads(ended.out)["delete_commands"]
    subprocess.run([plane.programs["kubectl"], *shlex.split(command)[1:]], check=True)
    assert not get(plane, "cm/new", namespace)


@pytest.mark.full
def test_all_deleted_configmaps_come_back_at_once_or_as_narrowed(plane, namespace):
    apply(plane, namespace, *(settings(f"c{number}", labels={"odd": str(number % 2)}) for number in range(10)))
    before = state(plane, namespace)
    plane.kubectl("delete", "configmaps", "--all", f"--namespace={namespace}")
    (action,) = actions(plane, "--deleted", "-n", namespace)
    for words, missing in ((("cm/c0",), 9), (("-l", "odd=1"), 4), ((), 0), ((), 0)):
        ended = undo(plane, action, *words)
        assert (ended.code, len(changes(before, state(plane, namespace)))) == (0, missing), ended


@pytest.mark.full
def test_namespace_comes_back_with_its_workload(plane, namespace):
    apply(plane, namespace, deployment("web:1.4"), settings("conf", mode="live"), settings("key", "Secret", key="old"))
    plane.kubectl("scale", "deployment/web", "--replicas=3", f"--namespace={namespace}")
    before = state(plane, namespace)
    plane.kubectl("delete", "namespace", namespace, "--timeout=120s")
    *_, scaling, deletion = actions(plane, "-n", namespace)
    ended = undo(plane, scaling)
    assert (ended.code, get(plane, f"namespace/{namespace}")) == (REFUSED, None), ended

    ended = undo(plane, deletion)
    assert (ended.code, changes(before, state(plane, namespace))) == (0, {}), ended
    ended = undo(plane, scaling, "--replace")
    assert (ended.code, get(plane, "deployment/web", namespace)["spec"]["replicas"]) == (0, 1), ended
