"""One control plane for all tests of `recover`. After a failure, the next test gets a new one."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import MANIFESTS, ControlPlane
from tests.e2e.loopback.recover.cluster import KEY, PASSWORD, WORKFLOW, create, get
from tests.support.watching import wait_until

_ENCRYPTION = f"""
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- {{resources: [secrets], providers: [aescbc: {{keys: [{{name: one, secret: {KEY}}}]}}]}}
- {{resources: [configmaps, namespaces], providers: [secretbox: {{keys: [{{name: two, secret: {KEY}}}]}}]}}
- {{resources: [widgets.example.com], providers: [aesgcm: {{keys: [{{name: three, secret: {KEY}}}]}}]}}
"""


def _run_operator(plane: ControlPlane) -> None:
    """Create the owner chain that an operator would: database -> instance -> its Secret and its settings."""
    plane.kubectl("apply", f"--filename={MANIFESTS}/operator.yml")
    plane.kubectl("wait", "--for=condition=Established", "crd", "--all")
    database = create(plane, WORKFLOW, "database", spec={"ratio": 0.5, "text": "é"}, status={"phase": "Running"})
    instance = create(plane, "example.com/v1/Widget", "instance", database, spec={"size": 1})
    create(plane, "Secret", "sealed", instance, stringData={"password": PASSWORD})
    create(plane, "ConfigMap", "settings", instance)
    create(plane, "ServiceAccount", "builder", secrets=[{"name": "sealed"}])


class SharedPlane:
    """Starts a control plane when a test needs one, and keeps it until it is discarded."""

    def __init__(self, folders: pytest.TempPathFactory) -> None:
        self._folders = folders
        self._cleanup = ExitStack()
        self._plane: ControlPlane | None = None

    def get(self) -> ControlPlane:
        if self._plane is None:
            self._plane = self._start()
        return self._plane

    def discard(self) -> None:
        self._plane = None
        self._cleanup.close()

    def _start(self) -> ControlPlane:
        folder = self._folders.mktemp("plane")
        (folder / "encryption.yml").write_text(_ENCRYPTION)
        keys = f"--encryption-provider-config={folder}/encryption.yml"
        plane = ControlPlane(folder, build_kubernetes(Versions()), keys, "--feature-gates=CBORServingAndStorage=true")
        with ExitStack() as cleanup:
            cleanup.enter_context(plane)
            plane.create_shop()
            _run_operator(plane)
            plane.snapshot(folder / "snapshot.db")
            self._cleanup = cleanup.pop_all()
        return plane


@pytest.fixture(scope="package")
def shared_plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedPlane]:
    shared = SharedPlane(tmp_path_factory)
    yield shared
    shared.discard()


@pytest.fixture
def plane(shared_plane: SharedPlane, request: pytest.FixtureRequest) -> Iterator[ControlPlane]:
    """A cluster with the namespace `shop`, and a snapshot of it. It uses each kind of key, and stores CBOR."""
    failures_before = request.session.testsfailed
    yield shared_plane.get()
    # A test that fails has not recovered what it deleted.
    if request.session.testsfailed > failures_before:
        shared_plane.discard()


@pytest.fixture
def namespace(plane, tmp_path):
    name = tmp_path.name.replace("_", "-").lower()
    plane.kubectl("create", "namespace", name)
    wait_until(lambda: get(plane, "sa/default", name))
    return name
