"""`rehearse` with a real API server: it lists every object of a real cluster's snapshot, encrypted ones too."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from harness import snapshots
from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import MANIFESTS, ControlPlane
from orchestrator.core.rehearsal.api import LIST_PAGE_SIZE
from tests.support.laptop_home import environment, leftover_files
from tests.support.watching import is_running, started, wait_until

pytestmark = pytest.mark.full

PROGRAMS = build_kubernetes(Versions())
SECRET = "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="
OTHER_SECRET = "YWJjZGVmZ2hpamtsbW5vcHFyc3R1dnd4eXphYmNkZWY="
GADGET = "{apiVersion: example.com/v1alpha1, kind: Gadget, metadata: {name: gadget-%d}}\n"
BETA_OBJECT = """apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: {name: beta}
spec: {policyName: none}
"""
GADGETS = LIST_PAGE_SIZE + 1
CONFIGURATION = """\
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - aescbc: {keys: [{name: key1, secret: %s}]}
"""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with the `snapshot.db` and `encryption.yml` of a cluster with encrypted Secrets and a CRD.

    The cluster uses a non-default etcd prefix, and one kind is not in the preferred version of its group. `beta.db` has
    one more object, which needs a beta API.
    """
    folder = tmp_path_factory.mktemp("plane")
    (folder / "encryption.yml").write_text(CONFIGURATION % SECRET)
    options = (f"--encryption-provider-config={folder}/encryption.yml", "--etcd-prefix=/other")
    options += (
        "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
        "--feature-gates=MutatingAdmissionPolicy=true",
    )
    (folder / "gadgets.yml").write_text("---\n".join(GADGET % number for number in range(GADGETS)))
    with ControlPlane(folder, PROGRAMS, *options) as plane:
        plane.kubectl("apply", "--server-side", "--force-conflicts", f"--filename={MANIFESTS}/shop.yml")
        plane.kubectl("apply", f"--filename={MANIFESTS}/gadgets.yml")
        plane.kubectl("wait", "--for=condition=Established", "crd", "--all")
        plane.kubectl("create", "--validate=false", f"--filename={folder}/gadgets.yml")
        plane.kubectl("apply", f"--filename={MANIFESTS}/widget.yml")
        plane.snapshot(folder / "snapshot.db")
        plane.kubectl("create", "--filename=-", stdin=BETA_OBJECT)
        plane.snapshot(folder / "beta.db")
    return folder


def argv(folder: Path, *words: str) -> list[str]:
    programs = (f"--etcd={snapshots.BINARIES}", f"--kube-apiserver={PROGRAMS['kube-apiserver']}")
    return [sys.executable, "-m", "orchestrator", "rehearse", f"{folder}/beta.db", *programs, *words]


def rehearse(folder: Path, home: Path, *words: str) -> subprocess.CompletedProcess[str]:
    ended = subprocess.run(argv(folder, *words), env=environment(home), capture_output=True, text=True, check=False)
    assert SECRET not in ended.stdout + ended.stderr
    assert leftover_files(home) == []
    return ended


def test_every_object_is_listed(folder: Path, tmp_path: Path) -> None:
    ended = rehearse(folder, tmp_path / "home", f"--encryption-config={folder}/encryption.yml", "--json")
    assert ended.returncode == 0, ended.stderr
    result = json.loads(ended.stdout)
    assert (result["is_good"], result["api"]["faults"], result["api"]["unread"]) == (True, [], [])
    assert result["api"]["resources"] > 50
    assert result["api"]["objects"] > GADGETS + 100


def test_encrypted_objects_need_the_masters_configuration(folder: Path, tmp_path: Path) -> None:
    ended = rehearse(folder, tmp_path / "home")
    assert ended.returncode == 64
    assert "encrypted with aescbc key1: pass the masters' configuration with --encryption-config" in ended.stderr


def test_replaced_key_fails_at_once_and_works_again_if_both_are_listed(folder: Path, tmp_path: Path) -> None:
    keys = tmp_path / "keys.yml"
    keys.write_text(CONFIGURATION % OTHER_SECRET)
    ended = rehearse(folder, tmp_path / "home", f"--encryption-config={keys}", "--json")
    result = json.loads(ended.stdout)
    assert (ended.returncode, result["api"]) == (3, None)
    assert "aescbc key1" in result["findings"][0]["what"]

    keys.write_text(CONFIGURATION % f"{SECRET}}}, {{name: key1, secret: {OTHER_SECRET}")
    ended = rehearse(folder, tmp_path / "second-home", f"--encryption-config={keys}", "--json")
    assert ended.returncode == 0, ended.stderr
    assert json.loads(ended.stdout)["api"]["objects"] > GADGETS


def test_nothing_is_left_if_the_command_is_killed(folder: Path, tmp_path: Path) -> None:
    home = tmp_path / "home"
    words = argv(folder, f"--encryption-config={folder}/encryption.yml")
    with started(words, env=environment(home)) as process:
        wait_until(lambda: list(home.rglob("apiserver.crt")))
        process.kill()
    wait_until(lambda: not any(home.glob("orchestrator-*")))
    wait_until(lambda: not is_running(folder / "encryption.yml") and not is_running(home))
