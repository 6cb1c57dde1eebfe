"""`recover` against a real API server: a deleted namespace is recreated, and nothing else changes."""

import json
import re
import shlex
import ssl
import subprocess
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from harness.laptop import FinishedCommand
from harness.ports import free_ports
from harness.real.loopback import MANIFESTS, NAME, ControlPlane, master_inventory
from harness.sshd import Sshd
from orchestrator.kubernetes.fields import CBOR_PREFIX
from tests.e2e.loopback.recover.cluster import WORKFLOW, changes, create, get, orchestrator
from tests.support.watching import started, wait_until

MIN_KINDS = 30


def recover(
    plane: ControlPlane, *words: str, snapshot: str = "snapshot.db", kubeconfig: Path | None = None
) -> FinishedCommand:
    options = ("--kubeconfig", str(kubeconfig or plane.kubeconfig), "--snapshot", str(plane.folder / snapshot))
    return orchestrator(plane, "recover", *options, f"--encryption-config={plane.folder}/encryption.yml", *words)


def _has_generated_name(key: str) -> bool:
    """Return whether the object has a generated name, so that its replacement has a different one."""
    return key.startswith(("Pod/shop/", "EndpointSlice/shop/", "IPAddress/"))


def test_deleted_namespace_is_recovered(plane: ControlPlane) -> None:
    before = plane.objects()
    kinds = {key.split("/")[0] for key in before if "shop" in key.split("/")[1:]}
    assert len(kinds) >= MIN_KINDS, sorted(kinds)
    plane.kubectl("delete", "namespace", "shop", "--timeout=120s")

    refused = recover(plane, "-n", "shop")
    assert (refused.code, refused.error) == (5, "not confirmed: no terminal for a prompt")
    assert "Namespace//shop" not in plane.objects(), "recover wrote without confirmation"

    ended = recover(plane, "-n", "shop", "--confirm", NAME)
    assert ended.code == 0, ended
    plane.wait_for_shop()
    remaining = changes(before, plane.objects())
    assert {key: paths for key, paths in remaining.items() if not _has_generated_name(key)} == {}
    assert "Pod/shop/alone" not in remaining
    for dependent, owner in (("secret/sealed", "widget/instance"), ("widget/instance", "workflow/database")):
        assert get(plane, dependent)["metadata"]["ownerReferences"][0]["uid"] == get(plane, owner)["metadata"]["uid"]
    assert get(plane, "workflow/database")["status"] == {"phase": "Running"}
    assert re.search(r"pods: .*spec.volumes", ended.err), "the plan lists the fields that change"
    assert re.search(r"skipped .*the cluster will recreate\n(.*\n)*? +replicasets shop/web-", ended.err)
    changed = "{apiVersion: v1, kind: ConfigMap, metadata: {name: prices, namespace: shop}, data: {tea: '4'}}"
    plane.kubectl("apply", "--server-side", "--dry-run=server", "--filename=-", stdin=changed)  # without a conflict

    again = json.loads(recover(plane, "-n", "shop", "--confirm", NAME, "--json").out)
    assert {entry["fate"] for entry in again["objects"]} == {"same", "made again"}


def test_manifests_are_printed_for_kubectl(plane: ControlPlane) -> None:
    before = plane.objects()
    plane.kubectl("delete", "roles,networkpolicies", "--all", "--namespace=shop")
    plane.kubectl("delete", "secrets", "--field-selector=type=Opaque", "--namespace=shop")
    ended = recover(plane, "-n", "shop", "-o", "yaml")
    assert (ended.code, "omitted: add --show-secrets" in ended.err) == (0, True), ended
    assert not plane.kubectl("get", "roles", "--namespace=shop", "--output=name")
    plane.kubectl("create", "--filename=-", stdin=ended.out)
    assert {key.split("/")[0] for key in changes(before, plane.objects())} == {"Secret"}
    plane.kubectl("create", "--filename=-", stdin=recover(plane, "-n", "shop", "-o", "yaml", "--show-secrets").out)
    assert not changes(before, plane.objects())


def test_label_selector_alone_searches_all_namespaces(plane: ControlPlane) -> None:
    ended = recover(plane, "-l", "app=web", "--confirm", NAME)
    assert ended.code == 0, ended
    assert "no such object" in recover(plane, "-l", "app=mistyped").error


def test_newer_objects_are_kept_unless_replace_is_given(plane: ControlPlane) -> None:
    plane.kubectl("patch", "configmap/prices", "--namespace=shop", '--patch={"data":{"tea":"9"}}')
    plane.kubectl("delete", "secret/login", "service/web", "--namespace=shop")
    before = plane.objects()
    files = (str(plane.folder / "snapshot.db"), str(plane.snapshot(plane.folder / "now.db")))
    shown = orchestrator(
        plane, "snapshot", "diff", *files, "--values", f"--encryption-config={plane.folder}/encryption.yml"
    ).out
    assert '~ configmaps shop/prices\n    data.tea: "3" -> "9"\n' in shown

    ended = recover(plane, "-n", "shop", "-l", "app=web", "--confirm", NAME)
    assert ended.code == 0, ended
    assert changes(before, plane.objects()).keys() >= {"Secret/shop/login", "Service/shop/web"}
    assert plane.objects()["ConfigMap/shop/prices"] == before["ConfigMap/shop/prices"]

    ended = recover(plane, "cm/prices", "-n", "shop", "--replace", "--confirm", NAME)
    assert "data.tea; written at 2" in ended.err, ended
    assert plane.objects()["ConfigMap/shop/prices"]["data"]["tea"] == "3"


def test_service_gets_new_port_or_address_only_on_conflict(plane: ControlPlane) -> None:
    address = get(plane, "service/web")["spec"]["clusterIP"]
    plane.kubectl("delete", "service/web", "--namespace=shop")
    plane.kubectl("create", "service", "nodeport", "thief", "--tcp=80", "--node-port=30080")
    ended = recover(plane, "svc", "web", "-n", "shop", "--confirm", NAME)
    assert (ended.code, "node port 30080 is taken by default/thief" in ended.err) == (0, True), ended
    assert get(plane, "service/web")["spec"]["clusterIP"] == address

    plane.kubectl("delete", "service/web", "--namespace=shop")
    plane.kubectl("delete", "service/thief")
    plane.kubectl("create", "service", "clusterip", "thief", "--tcp=80", f"--clusterip={address}")
    ended = recover(plane, "svc/web", "-n", "shop", "--confirm", NAME)
    assert (ended.code, f"address {address} is taken by default/thief" in ended.err) == (0, True), ended
    assert get(plane, "service/web")["spec"]["ports"][0]["nodePort"] == 30080

    plane.kubectl("delete", "service/web", "--namespace=shop")
    plane.kubectl("delete", "service/thief")
    assert recover(plane, "svc/web", "-n", "shop", "--confirm", NAME).code == 0


def test_api_server_rejection_is_reported_and_retry_succeeds(plane: ControlPlane) -> None:
    plane.kubectl("delete", "configmap/settings", "--namespace=shop")
    create(plane, "ResourceQuota", "none", spec={"hard": {"configmaps": "0"}})
    plane.kubectl("wait", "--for=jsonpath={.status.hard.configmaps}=0", "quota/none", "--namespace=shop")
    ended = recover(plane, "cm/settings", "-n", "shop", "--confirm", NAME)
    assert ended.code == 3, ended
    assert "the API server would reject 1 object" in ended.err
    assert (ended.err + ended.out).count("exceeded quota") == 1

    plane.kubectl("delete", "quota/none", "--namespace=shop")
    assert recover(plane, "cm/settings", "-n", "shop", "--confirm", NAME).code == 0
    owner = get(plane, "widget/instance")["metadata"]["uid"]
    assert get(plane, "cm/settings")["metadata"]["ownerReferences"][0]["uid"] == owner


def test_encrypted_objects_are_read_with_their_keys(plane: ControlPlane) -> None:
    words = ("snapshot", "get", str(plane.folder / "snapshot.db"), "-n", "shop", "-o", "json", "--show-secrets")
    ended = orchestrator(plane, *words, "secret/sealed")
    assert (ended.code, "aescbc one: pass the masters' configuration" in ended.error) == (3, True), ended
    for what, part in (
        ("secret/sealed", "data"),
        ("cm/prices", "data"),
        ("widget/left", "spec"),
        ("wf/database", "spec"),
    ):
        ended = orchestrator(plane, *words, what, f"--encryption-config={plane.folder}/encryption.yml")
        assert json.loads(ended.out)[part] == get(plane, what)[part]
    assert CBOR_PREFIX + b"\xa5" in (plane.folder / "snapshot.db").read_bytes(), "the workflow is stored as CBOR"


def test_server_url_with_path_prefix_is_supported(plane: ControlPlane, tmp_path: Path) -> None:
    """`kubectl proxy` stands in for Rancher, which serves each cluster below a path."""
    plane.kubectl("delete", "configmap/prices", "--namespace=shop")
    (port,), path = free_ports(1), "/k8s/clusters/c-1"
    cluster = {"name": "downstream", "cluster": {"server": f"http://127.0.0.1:{port}{path}"}}
    context = {"name": "a", "context": {"cluster": "downstream"}}
    (tmp_path / "config").write_text(json.dumps({"clusters": [cluster], "contexts": [context], "current-context": "a"}))
    proxy = [plane.programs["kubectl"], f"--kubeconfig={plane.kubeconfig}", "proxy", f"--port={port}"]
    with started([*proxy, f"--api-prefix={path}/"], stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        ended = recover(plane, "cm/prices", "-n", "shop", "--confirm", "downstream", kubeconfig=tmp_path / "config")
        process.terminate()
    assert ended.code == 0, ended
    assert "not checked" not in ended.err
    assert "cannot check" not in ended.err
    assert get(plane, "cm/prices")


@pytest.mark.full
def test_snapshot_of_another_cluster_needs_override(plane: ControlPlane, tmp_path: Path) -> None:
    with ControlPlane(tmp_path, plane.programs, "--service-cluster-ip-range=10.200.0.0/16") as other:
        words = ("svc/web", "-n", "shop", "--confirm", NAME)
        ended = recover(plane, *words, kubeconfig=other.kubeconfig)
        assert (ended.code, "the snapshot is from another cluster" in ended.error) == (3, True), ended
        assert not get(other, "namespace/shop")
        ended = recover(plane, *words, "--override", "other-cluster", kubeconfig=other.kubeconfig)
        assert (ended.code, "out of range: a new one is allocated" in ended.err) == (0, True), ended
        assert get(other, "service/web")["spec"]["clusterIP"].startswith("10.200.")


def test_finished_workloads_are_recovered_only_by_name(plane: ControlPlane) -> None:
    for namespace in ("one", "two"):
        plane.kubectl("create", "namespace", namespace)
        create(plane, "ConfigMap", "kept", namespace=namespace)
    create(plane, WORKFLOW, "done", namespace="one", status={"phase": "Succeeded"})
    plane.snapshot(plane.folder / "work.db")
    plane.kubectl("delete", "cm/kept", "workflow/done", "--namespace=one")
    plane.kubectl("delete", "cm/kept", "--namespace=two")

    ended = recover(plane, "-n", "one", "-n", "two", "--confirm", NAME, snapshot="work.db")
    assert (ended.code, "workflows.flows.example.org one/done" in ended.err) == (0, True), ended
    assert [bool(get(plane, *target)) for target in (("cm/kept", "one"), ("cm/kept", "two"), ("wf/done", "one"))] == [
        1,
        1,
        0,
    ]
    assert recover(plane, "wf/done", "-n", "one", "--confirm", NAME, snapshot="work.db").code == 0
    assert get(plane, "wf/done", "one")
    hint = recover(plane, "crd/workflows.flows.example.org", "--dry-run", snapshot="work.db").out
    assert "orchestrator recover workflows.flows.example.org --kubeconfig" in hint


def test_namespace_object_is_compared_and_token_needs_its_service_account(plane: ControlPlane) -> None:
    plane.kubectl("create", "namespace", "meshed")
    plane.kubectl("label", "namespace/meshed", "injection=on")
    plane.kubectl("create", "serviceaccount", "ci", "--namespace=meshed")
    metadata = {"name": "ci", "namespace": "meshed", "annotations": {"kubernetes.io/service-account.name": "ci"}}
    create(plane, "Secret", "ci", metadata=metadata, type="kubernetes.io/service-account-token")
    plane.snapshot(plane.folder / "meshed.db")
    plane.kubectl("label", "namespace/meshed", "injection-")
    plane.kubectl("delete", "secret/ci", "serviceaccount/ci", "--namespace=meshed")
    words = ("-n", "meshed", "--confirm", NAME)
    assert "recover serviceaccounts/ci with it" in recover(plane, "secrets", *words, snapshot="meshed.db").out
    ended = recover(plane, *words, "--replace", snapshot="meshed.db")
    assert (ended.code, "namespaces meshed: metadata.labels.injection" in ended.err) == (0, True), ended
    assert get(plane, "namespace/meshed")["metadata"]["labels"]["injection"] == "on"


@pytest.mark.full
def test_snapshot_taken_during_deletion_is_refused(plane: ControlPlane) -> None:
    plane.kubectl("create", "namespace", "going")
    create(plane, "ConfigMap", "slow", namespace="going")
    finalizers = ("patch", "cm/slow", "--namespace=going", "--type=merge", "--patch")
    plane.kubectl(*finalizers, '{"metadata":{"finalizers":["example.com/wait"]}}')
    plane.kubectl("delete", "namespace", "going", "--wait=false")
    plane.snapshot(plane.folder / "late.db")
    plane.kubectl(*finalizers, '{"metadata":{"finalizers":null}}')
    plane.kubectl("wait", "--for=delete", "namespace/going", "--timeout=120s")
    for words in (("-n", "going"), ("cm/slow",)):
        ended = recover(plane, *words, "--confirm", NAME, snapshot="late.db")
        assert (ended.code, "use an earlier backup, from before 2" in ended.error) == (3, True), ended
    ended = recover(plane, "-n", "going", "--confirm", NAME, "--override", "being-deleted", snapshot="late.db")
    assert (ended.code, bool(get(plane, "cm/slow", "going"))) == (0, True), ended


@pytest.mark.full
def test_missing_cluster_scoped_objects_are_reported_with_recovery_command(plane: ControlPlane) -> None:
    plane.kubectl("apply", f"--filename={MANIFESTS}/needy.yml")
    plane.kubectl("wait", "--for=jsonpath={.status.phase}=Bound", "pvc/copy", "--namespace=needy", "--timeout=90s")
    plane.snapshot(plane.folder / "needy.db")
    plane.kubectl("delete", f"--filename={MANIFESTS}/needy.yml", "--timeout=120s")

    for _ in range(2):
        ended = recover(plane, "pvc/copy", "-n", "needy", "--confirm", NAME, snapshot="needy.db")
        assert (ended.code != 0, "its PV needy was deleted" in ended.err + ended.out) == (True, True), ended
    plane.kubectl("delete", "pvc/copy", "--namespace=needy")
    ended = recover(plane, "-n", "needy", "--empty-volumes", "--confirm", NAME, snapshot="needy.db")
    assert (ended.code, "missing dependencies" in ended.error) == (10, True), ended
    assert not {"dataSource", "dataSourceRef", "volumeName"} & get(plane, "pvc/copy", "needy")["spec"].keys()
    command = re.search(r"^next: orchestrator (.*)", ended.err, re.MULTILINE)[1]
    assert orchestrator(plane, *shlex.split(command), "--confirm", NAME).code == 0
    plane.kubectl("get", "priorityclass/needy", "storageclass/needy", "clusterrole/needy", "clusterrolebinding/needy")
    assert recover(plane, "-n", "needy", "--confirm", NAME, snapshot="needy.db").code == 0


class _AllowAllWebhook(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        body = json.dumps({**review, "request": None, "response": {"uid": review["request"]["uid"], "allowed": True}})
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(body.encode())


def test_object_is_retried_until_its_webhook_responds(plane: ControlPlane) -> None:
    """A loopback server stands in for the webhook's pod: it starts when its Deployment has been recovered."""
    plane.kubectl("create", "namespace", "hooked")
    plane.kubectl("create", "deployment", "hook", "--image=none", "--namespace=hooked")
    create(plane, "ConfigMap", "checked", namespace="hooked")
    plane.snapshot(plane.folder / "hooked.db")
    plane.kubectl("delete", "deployment/hook", "cm/checked", "--namespace=hooked")
    (port,), pki = free_ports(1), plane.folder / "pki"
    webhook = {
        "name": "check.example.com",
        "clientConfig": {
            "url": f"https://127.0.0.1:{port}",
            "caBundle": b64encode((pki / "ca.crt").read_bytes()).decode(),
        },
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}],
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "hooked"}},
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
    }
    create(plane, "admissionregistration.k8s.io/v1/ValidatingWebhookConfiguration", "guard", webhooks=[webhook])
    named = "the webhook check.example.com of validatingwebhookconfigurations/guard does not respond"
    words = ("-n", "hooked", "--confirm", NAME)
    wait_until(lambda: named in recover(plane, *words, "--dry-run", "--json", snapshot="hooked.db").out)

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pki / "server.crt", pki / "server.key")
    with ThreadPoolExecutor() as threads:
        running = threads.submit(recover, plane, *words, snapshot="hooked.db")
        wait_until(lambda: get(plane, "deployment/hook", "hooked"))
        with ThreadingHTTPServer(("127.0.0.1", port), _AllowAllWebhook) as server:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
            threads.submit(server.serve_forever)
            try:
                ended = running.result()
            finally:
                server.shutdown()
    plane.kubectl("delete", "validatingwebhookconfiguration/guard")
    assert (ended.code, bool(get(plane, "cm/checked", "hooked"))) == (0, True), ended


def test_recover_over_ssh_uses_api_server_of_master(plane: ControlPlane, tmp_path: Path) -> None:
    before = plane.objects()
    plane.kubectl("delete", "namespace", "shop", "--timeout=120s")
    plane.kubectl("delete", "crd/widgets.example.com")
    server = Sshd.make(tmp_path / "sshd")
    try:
        inventory = master_inventory(plane, server, tmp_path)
        words = ("recover", "-i", inventory, "--snapshot", plane.folder / "snapshot.db", "-n", "shop")
        ended = orchestrator(plane, *words, "--confirm", NAME)
        shown = orchestrator(plane, "snapshot", "get", plane.folder / "snapshot.db", "cm/prices", "-i", inventory)
    finally:
        server.stop()
    assert ended.code == 0, ended
    assert "rejected" not in ended.err
    assert (shown.code, "tea:" in shown.out) == (0, True), shown
    plane.wait_for_shop()
    remaining = changes(before, plane.objects())
    crd_objects = {"CustomResourceDefinition//widgets.example.com", "APIService//v1.example.com"}
    assert {key for key in remaining if not _has_generated_name(key)} == crd_objects, remaining
    assert all(remaining[key] == {"another object of that name"} for key in crd_objects)
