"""`changes` shows what real tools did to a real cluster, and the printed command undoes exactly that."""

import json
import random
import shlex
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache

import pytest

from harness.programs import provide_from_conda
from harness.real.loopback import NAME
from harness.snapshots import ETCDCTL
from orchestrator.core.objects.sanitize import LAST_APPLIED_ANNOTATION
from tests.e2e.loopback.recover.cluster import PASSWORD, changes, create, get, orchestrator
from tests.e2e.loopback.recover.concurrent_edits import DEFINITIONS, SUBJECTS
from tests.support.watching import wait_until

REFUSED, PARTLY_DONE = 3, 10


@pytest.fixture
def namespace(plane, request):
    name = f"undo-{request.node.name.split('_')[1]}"
    plane.kubectl("create", "namespace", name)
    wait_until(lambda: get(plane, "configmap/kube-root-ca.crt", name) and get(plane, "sa/default", name))
    return name


def show(plane, *words, wal="etcd"):
    source = ("--wal", plane.folder / wal, f"--encryption-config={plane.folder}/encryption.yml")
    ended = orchestrator(plane, "changes", *source, *words)
    assert ended.code == 0, ended
    return ended.out


def actions(plane, *words, wal="etcd"):
    return json.loads(show(plane, *words, "--json", wal=wal))["actions"]


def undo(plane, action, *words):
    printed = shlex.split(action["undo"])[1:]
    return orchestrator(plane, *printed, "--kubeconfig", plane.kubeconfig, "--confirm", NAME, *words)


def state(plane, namespace, kinds="configmaps,secrets,deployments,services"):
    items = get(plane, kinds, namespace)["items"]
    return {f"{item['kind']}/shop/{item['metadata']['name']}": item for item in items}


def apply(plane, namespace, *objects, command="apply"):
    items = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    plane.kubectl(*command.split(), f"--namespace={namespace}", "--filename=-", stdin=items)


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
    plane.kubectl("patch", "configmap/conf", f"--namespace={namespace}", '--patch={"data": {"mode": "later"}}')

    text = show(plane, "-n", namespace, "--since", "1h")
    assert f"~ deployment {namespace}/web\n      spec.template.spec.containers[web].image: web:1.4 -> web:1.5" in text
    assert f"~ secret {namespace}/key  data.key: changed" in text
    assert "by kubectl-client-side-apply" in text
    assert "replicaset" not in text

    ended = undo(plane, actions(plane, "-n", namespace)[-2])
    assert (ended.code, "kubectl-patch" in ended.err) == (PARTLY_DONE, True), ended
    assert get(plane, "deployment/web", namespace)["spec"]["template"]["spec"]["containers"][0]["image"] == "web:1.4"
    assert get(plane, "secret/key", namespace)["data"] == {"key": "b2xk"}
    assert get(plane, "configmap/conf", namespace)["data"] == {"mode": "later"}
    assert f"delete -n {namespace} configmaps/extra" in ended.out + ended.err
    assert "+  mode: later" in orchestrator(plane, *shlex.split(ended.next_step)[1:]).out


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


def service(app):
    spec = {"selector": {"app": app}, "ports": [{"port": 80}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": spec}


def application(version):
    key = settings("key", "Secret", key=f"{PASSWORD}{version}")
    return deployment(f"web:{version}"), service(f"web-{version}"), settings("conf", mode=f"v{version}"), key


def etcdctl(plane, *words, stdin=""):
    argv = [ETCDCTL, f"--endpoints=http://127.0.0.1:{plane.etcd_port}", *words]
    return subprocess.run(argv, input=stdin, check=True, capture_output=True, text=True).stdout


def revision(plane):
    return json.loads(etcdctl(plane, "get", "/", "--write-out=json"))["header"]["revision"]


def grow_old(plane, name):
    """Take a backup, and return a WAL that begins after it, as if etcd had purged the earlier segments."""
    etcdctl(plane, "compact", str(revision(plane)))
    backup = plane.snapshot(plane.folder / f"{name}.db")
    segments = plane.folder / "etcd/member/wal"
    last = max(segments.glob("*.wal"))
    while max(segments.glob("*.wal")) == last:  # a failed transaction fills the WAL, but not the database
        etcdctl(plane, "txn", stdin=f'version("/filler") = "1"\n\nput /filler {"x" * 1_400_000}\n\n\n')
    last = max(segments.glob("*.wal"))
    (plane.folder / name / "member/wal").mkdir(parents=True)
    (plane.folder / name / "member/wal" / last.name).hardlink_to(last)
    start = revision(plane)
    wait_until(lambda: revision(plane) >= start + 2)  # renewed leases tell a WAL's times and revisions
    return backup, name


@contextmanager
def status_writes(plane, namespace):
    """Stand in for a rollout, which a cluster without nodes cannot have."""
    is_done = threading.Event()

    def write():
        for count in range(1000):
            patch = {"status": {"conditions": [{"type": "Busy", "status": "True", "message": str(count)}]}}
            plane.kubectl("patch", "deploy/web", "-n", namespace, "--subresource=status", "-p", json.dumps(patch))
            if is_done.wait(0.1):
                break

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            is_done.set()
    writer.result()


def dump(plane, namespace):
    """Return every field that kubectl shows, by its path, except those that the cluster assigns."""
    assigned = {"status", "uid", "resourceVersion", "generation", "creationTimestamp", "clusterIP", "clusterIPs"}

    def leaves(value, path):
        if not isinstance(value, dict | list):
            yield path, value
            return
        for name, part in value.items() if isinstance(value, dict) else enumerate(value):
            if name not in assigned and name != "deployment.kubernetes.io/revision":
                yield from leaves(part, (*path, name))

    return dict(leaves(state(plane, namespace), ()))


def differing(one, other):
    return {path for path in one.keys() | other.keys() if one.get(path) != other.get(path)}


MISTAKES = (
    "apply --server-side",
    "delete secrets --all",
    "apply",
    "replace --force",
    "set image deploy/web web=web:2",
    "set env deploy/web MODE=test",
    "delete service/web configmap/conf",
    "label deploy,secrets --all tier=test",
)
SEEDS = [0, 1, *(pytest.param(seed, marks=pytest.mark.full) for seed in range(2, 12))]


@pytest.fixture
def old_cluster(plane, request):
    """A backup and a WAL, which are both younger than the application of each seed that runs."""
    tests = [item for item in request.session.items if "old_cluster" in item.fixturenames]
    return deploy_and_grow_old(plane, tuple(test.callspec.params["seed"] for test in tests))


@cache  # once for each control plane
def deploy_and_grow_old(plane, seeds):
    for seed in seeds:
        namespace = f"undo-seed-{seed}"
        mistake = MISTAKES[seed % len(MISTAKES)]
        plane.kubectl("create", "namespace", namespace)
        apply(plane, namespace, *application(1), command=mistake if "apply" in mistake else "apply")
        create(plane, "Secret", "owned", get(plane, "deploy/web", namespace), namespace, stringData={"key": PASSWORD})
    wait_until(lambda: get(plane, "deploy/web", namespace)["status"].get("replicas"))
    return grow_old(plane, "old")


@pytest.mark.parametrize("seed", SEEDS)
def test_action_in_an_old_and_busy_cluster_is_undone_and_nothing_else(plane, old_cluster, seed):
    generator = random.Random(seed)
    namespace = f"undo-seed-{seed}"
    backup, wal = old_cluster
    mistake = MISTAKES[seed % len(MISTAKES)]
    before = dump(plane, namespace)
    start = revision(plane)
    if mistake.startswith(("apply", "replace")):
        apply(plane, namespace, *generator.sample(application(2), 4), command=mistake)
    else:
        plane.kubectl(*mistake.split(), "-n", namespace)
    end = revision(plane)
    apply(plane, "default", settings(namespace))  # a second person, with the same tool
    after = dump(plane, namespace)
    changed = differing(before, after)
    assert changed

    autoscaler = ("--subresource=scale", "--field-manager=kube-controller-manager")  # a stand-in: there are no metrics
    scale = json.dumps({"spec": {"replicas": generator.randint(2, 5)}})
    plane.kubectl("patch", "deploy/web", "-n", namespace, *autoscaler, "-p", scale)
    plane.kubectl("annotate", generator.choice(("deploy", "deploy,services")), "--all", "-n", namespace, "seen=yes")
    if seed >= len(MISTAKES):
        plane.kubectl("set", "image", "deploy/web", "web=web:3", "-n", namespace)
    etcdctl(plane, "compact", str(revision(plane)))
    last = dump(plane, namespace)
    conflicts = changed & differing(after, last)
    if conflicts:  # the Deployment is not written, and keeps kubectl's copy
        conflicts.add(("Deployment/shop/web", "metadata", "annotations", LAST_APPLIED_ANNOTATION))

    listed = actions(plane, "-n", namespace, "--snapshot", backup, wal=wal)
    chosen = [action for action in listed if any(start < change["revision"] <= end for change in action["changes"])]
    with status_writes(plane, namespace):
        results = [undo(plane, action, "--override=unproven-value") for action in reversed(chosen)]
    expected = last | {path: before.get(path) for path in changed - conflicts}
    assert not differing(expected, dump(plane, namespace)), results
    assert any(ended.code for ended in results) == bool(conflicts), results
    assert not [ended for ended in results if "delete -n default" in ended.out]
    if conflicts:
        assert any("changed again:" in ended.out + ended.err for ended in results)
        assert [undo(plane, action, "--override=unproven-value", "--replace").code for action in chosen] == [0]
        assert not differing(last | {path: before.get(path) for path in changed}, dump(plane, namespace))
    elif "apply" in mistake:
        apply(plane, namespace, *application(4), command=mistake)  # the undo has not taken over the fields


def edit_twice(plane, namespace, before, after, later):
    """Write three versions of some objects, and return the action that wrote the second."""
    apply(plane, namespace, *before, command="create")
    start = revision(plane)
    apply(plane, namespace, *after, command="replace --field-manager=first")
    end = revision(plane)
    apply(plane, namespace, *later, command="replace --field-manager=second")
    source = f"--wal {plane.folder}/etcd --encryption-config={plane.folder}/encryption.yml"
    return {"undo": f"orchestrator recover {source} -n {namespace} --undo {start + 1}-{end}"}


@pytest.mark.parametrize("seed", SEEDS[1:5])
def test_second_persons_edits_of_the_same_objects_never_lead_to_an_invented_value(plane, seed):
    generator = random.Random(seed)
    namespace = f"undo-rivals-{seed}"
    plane.kubectl("create", "namespace", namespace)
    apply(plane, namespace, *DEFINITIONS)
    plane.kubectl("wait", "--for=condition=Established", *(f"crd/{one['metadata']['name']}" for one in DEFINITIONS))
    subjects = {f"o{number}": subject for number, subject in enumerate(SUBJECTS * 6)}
    versions = {name: subject.versions(generator) for name, subject in subjects.items()}
    manifests = [[subjects[name].manifest(name, versions[name][age]) for name in subjects] for age in range(3)]
    action = edit_twice(plane, namespace, *manifests)

    def read():
        items = get(plane, ",".join(subject.resource for subject in SUBJECTS), namespace)["items"]
        by_name = {item["metadata"]["name"]: item for item in items}
        return {name: subject.read(by_name[name]) for name, subject in subjects.items()}

    reverted = {}
    untouched = {}
    for name, (before, after, later) in versions.items():
        changed = differing(before, after)
        reverted[name] = later | {path: before[path] for path in changed}
        if any(later[path] not in (before[path], after[path]) for path in changed):
            untouched[name] = later
    ended = undo(plane, action, "--json")
    assert read() == reverted | untouched, ended
    assert ended.code == PARTLY_DONE, ended
    announced = {entry["name"] for entry in json.loads(ended.out)["objects"] if "a new mix" in entry["why"]}
    assert announced == {name for name in reverted.keys() - untouched.keys() if reverted[name] not in versions[name]}

    ended = undo(plane, action, "--replace")
    assert read() == reverted, ended
    assert ended.code == 0, ended


@pytest.mark.full
def test_invalid_merge_is_a_conflict_that_replace_resolves(plane, namespace):
    def sized(request, limit, image):
        value = deployment(image)
        container(value)["resources"] = {"requests": {"cpu": request}, "limits": {"cpu": limit}}
        return [value]

    def container(value):
        return value["spec"]["template"]["spec"]["containers"][0]

    action = edit_twice(plane, namespace, sized("1", "2", "web:1"), sized("1", "8", "web:1"), sized("4", "8", "web:2"))
    with status_writes(plane, namespace):
        ended = undo(plane, action)
        assert ended.code == REFUSED, ended
        assert "immutable" not in ended.out + ended.err
        ended = undo(plane, action, "--replace")
    assert ended.code == 0, ended
    result = container(get(plane, "deploy/web", namespace))
    assert result["resources"] == {"requests": {"cpu": "1"}, "limits": {"cpu": "2"}}
    assert result["image"] == "web:2"


@pytest.mark.full
def test_uncordon_is_undone_although_the_node_controller_removed_its_taint(plane):
    def is_tainted():
        return "node.kubernetes.io/unschedulable" in str(get(plane, "node/drained")["spec"])

    create(plane, "Node", "drained", spec={"unschedulable": True})
    wait_until(is_tainted)
    plane.kubectl("uncordon", "drained")
    wait_until(lambda: not is_tainted())
    ended = undo(plane, [action for action in actions(plane, "node/drained") if action["undo"]][-1])
    spec = get(plane, "node/drained")["spec"]
    plane.kubectl("delete", "node/drained")
    assert (ended.code, spec.get("unschedulable")) == (0, True), ended


@pytest.fixture
def helm(plane, namespace, tmp_path):
    """Runs Helm. The chart `web` has a pre-delete hook."""

    def run(*words):
        program = provide_from_conda("helm", "kubernetes-helm")
        argv = [program, f"--kubeconfig={plane.kubeconfig}", f"--namespace={namespace}", *words]
        return subprocess.run(argv, check=True, capture_output=True, text=True, env={"HOME": str(tmp_path)}).stdout

    run("create", tmp_path / "web")
    hook = settings("hook")
    hook["metadata"]["annotations"] = {"helm.sh/hook": "pre-delete", "helm.sh/hook-delete-policy": "hook-succeeded"}
    (tmp_path / "web/templates/hook.yaml").write_text(json.dumps(hook))
    return run


@pytest.mark.full
def test_old_release_fails_without_a_backup_and_comes_back_with_one(plane, namespace, helm, tmp_path):
    helm("install", "web", tmp_path / "web")
    before = dump(plane, namespace)
    backup, wal = grow_old(plane, "old-release")
    helm("uninstall", "web")
    action = actions(plane, "-n", namespace, wal=wal)[-1]
    ended = undo(plane, action)
    assert ended.code in (REFUSED, PARTLY_DONE), ended
    assert f"services {namespace}/web" in ended.err, ended
    ended = undo(plane, action, "--snapshot", backup, "--override=unproven-value")
    assert (ended.code, differing(before, dump(plane, namespace))) == (0, set()), ended
    helm("upgrade", "web", tmp_path / "web", "--set=replicaCount=2")


@pytest.mark.full
def test_used_namespace_is_not_offered_for_deletion(plane, namespace):
    (action,) = actions(plane, "-n", namespace)
    assert f"--context admin delete namespaces/{namespace}" in undo(plane, action).out
    create(plane, "ConfigMap", "theirs", namespace=namespace)
    result = json.loads(undo(plane, action, "--json").out)
    assert (result["delete_commands"], result["kept"][0]["why"]) == ([], f"it contains configmaps {namespace}/theirs")


@pytest.mark.full
def test_helm_uninstall_is_undone_and_helm_knows_the_release_again(plane, namespace, helm, tmp_path):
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
