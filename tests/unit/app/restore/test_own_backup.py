"""A snapshot and the operator's own copy of `pki` stand in for a secrets archive."""

import hashlib
import io
import json
import os
import tarfile
from base64 import b64encode
from functools import cache

import pytest
import yaml
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness.certificates import CertificateAuthority
from harness.kubernetes_objects import configmap_bytes
from harness.wal import base_buckets, snapshot_bytes
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.stores.pki_copy import read_copy
from orchestrator.app.put_back.command import plan_put_back
from orchestrator.app.rebuild.derived_archive import derive_archive, open_planned_archive
from orchestrator.app.rebuild.move import examine_lost_cluster
from orchestrator.app.session.authorities import compare_ca
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.sources.pki_copies import find_copies
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.checks import blockers
from orchestrator.core.hosts.host_facts import ApiServerFacts, HostFacts, MemberFacts
from orchestrator.core.hosts.join.kubeadm import SHARED_FILES
from orchestrator.core.hosts.trust import Trust
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.rebuild import Rebuild
from orchestrator.core.plans.rebuild.move import MovePlanner
from orchestrator.core.plans.rebuild.successors import choose_successors
from orchestrator.distros import KUBEADM
from orchestrator.distros.rebuild.kubeadm_archive import adapt_files
from orchestrator.errors import RefusedError
from orchestrator.kubernetes.mirror_pods import MIRROR_ANNOTATION
from orchestrator.kubernetes.outline_store import OutlineStore
from tests.support import builders, lost_masters
from tests.support.logins import connections
from tests.support.lost_masters import PKI, static_pod

OLD = CertificateAuthority.new("kubernetes")
NEW = CertificateAuthority.new("kubernetes")
CONFIGURATION = """
apiVersion: kubeadm.k8s.io/v1beta4
kubernetesVersion: v1.34.3
controlPlaneEndpoint: cp.example:6443
apiServer: {certSANs: [declared.example]}
"""


@pytest.fixture
def tmp_path(tmp_path):
    """Keep other tests' copies out of the search's reach."""
    folder = tmp_path / "home/backups/snapshots"
    folder.mkdir(parents=True)
    return folder


def cluster(**remotes):
    inventory = builders.inventory().model_copy(update={"distribution": "kubeadm"})
    return Cluster(inventory, KUBEADM, builders.scripts(), connections(remotes), SystemClock(), Session().reporter)


def pki(prefix="pki/", authority=OLD):
    files = dict.fromkeys(SHARED_FILES, b"shared")
    files["ca.crt"] = authority.pem
    files["ca.key"] = authority.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    files["apiserver.crt"] = authority.new_pair("api", "old-1", "10.0.0.1", "added.example").certificate
    return {prefix + name: content for name, content in files.items()}


def write_tar(path, files):
    path.parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(path, "w:gz") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            entry.mode = 0o4777
            tar.addfile(entry, io.BytesIO(content))
    return path


@cache
def mirror_pods(node, extra):
    texts = list(FileTree(lost_masters.archive()[node]).glob("/etc/kubernetes/manifests/*").values())
    texts += [static_pod(name, PKI) for name in ("kube-scheduler", "kube-controller-manager")]
    texts.append(static_pod(extra, "/etc/kubernetes/vip.conf"))
    pods = {}
    for pod in map(yaml.safe_load, texts):
        name = f"{pod['metadata']['name']}-{node}"
        pod["spec"]["containers"][0].setdefault("command", [pod["metadata"]["name"]])
        pod["metadata"] |= {"name": name, "namespace": "kube-system", "annotations": {MIRROR_ANNOTATION: "hash"}}
        pod["spec"]["nodeName"] = node
        pods[f"pods/kube-system/{name}"] = json.dumps(pod).encode()
    return pods


async def derive(folder, extra_pod="kube-vip"):
    configmaps = {
        "kube-root-ca.crt": {"ca.crt": OLD.pem.decode()},
        "kubelet-config": {"kubelet": "maxPods: 7"},
        "kubeadm-config": {"ClusterConfiguration": CONFIGURATION},
    }
    values = {}
    for name, data in configmaps.items():
        values[f"configmaps/kube-system/{name}"] = configmap_bytes("kube-system", name, "uid", data)
    for number in (1, 2, 3):
        values[f"minions/old-{number}"] = json.dumps(lost_masters.node(number)).encode()
        values.update(mirror_pods(f"old-{number}", extra_pod))
    path = folder / "etcd-20260302.db"
    path.write_bytes(snapshot_bytes(base_buckets((f"/registry/{key}".encode(), values[key]) for key in values)))
    return await derive_archive(cluster(), ReadableSnapshot(path, str(path)), frozenset({"unhashed"}))


@pytest.mark.parametrize("prefix", ["./", "pki/", "kubernetes/pki/", "/etc/kubernetes/pki/"])
def test_a_tar_may_start_at_any_directory(tmp_path, prefix):
    copy = read_copy(write_tar(tmp_path / "copy", pki(prefix)))
    assert copy.ca == OLD.pem
    assert not copy.lacking


def test_a_directory_is_read_without_its_links(tmp_path):
    (tmp_path / "pki").mkdir()
    (tmp_path / "pki/ca.crt").write_bytes(OLD.pem)
    (tmp_path / "pki/link").symlink_to(__file__)
    assert [file.path for file in read_copy(tmp_path).tree.files] == [f"{PKI}/ca.crt"]


async def test_one_masters_copy_gives_each_master_its_own_settings_and_certificates(tmp_path):
    write_tar(tmp_path / "pki.tgz", pki())
    archive, scan, findings = await derive(tmp_path)
    assert not blockers(tuple(findings))
    lost, _ = await examine_lost_cluster(cluster(), archive, scan)
    machines = lost_masters.empty_machines({f"old-{number}": f"10.0.0.{number}" for number in (1, 2, 3)})
    move = choose_successors(lost, machines, cluster().inventory)
    assert not move.gone_nodes

    files, issued = adapt_files(archive.files, move)
    second = FileTree(files["old-2"])
    assert "--name=old-2" in second.text("/etc/kubernetes/manifests/etcd.yaml")
    assert "--node-ip=10.0.0.2" in second.text("/var/lib/kubelet/kubeadm-flags.env")
    assert "maxPods: 7" in second.text("/var/lib/kubelet/config.yaml")
    assert not any(path in second for path in issued["old-2"])
    _, shared = yaml.safe_load_all(MovePlanner(lost, move).configuration(move.successors[1]))
    assert set(shared["apiServer"]["certSANs"]) == {"cp.example", "10.0.0.2", "added.example", "declared.example"}


async def test_only_pki_and_what_the_pods_open_is_taken_from_the_copy(tmp_path):
    others = dict.fromkeys(("vip.conf", "notes", "manifests/etcd.yaml", "pki/../../cron.d/job"), b"copied")
    write_tar(tmp_path / "all.tgz", pki() | others)
    archive, _, _ = await derive(tmp_path)
    files = {file.path: file for file in archive.files["old-1"]}
    copied = {path: file.mode for path, file in files.items() if file.content == b"copied"}
    assert copied == {"/etc/kubernetes/vip.conf": 0o755}
    assert files[f"{PKI}/ca.key"].mode == 0o600


async def test_a_mirror_pods_name_cannot_choose_a_path(tmp_path):
    write_tar(tmp_path / "pki.tgz", pki())
    with pytest.raises(RefusedError, match="no valid name"):
        await derive(tmp_path, "..")


async def test_the_closest_copy_with_the_snapshots_ca_is_used(tmp_path):
    write_tar(tmp_path / "pki-20260302.tgz", pki(authority=NEW))
    _, _, findings = await derive(tmp_path)
    assert [finding.name for finding in blockers(tuple(findings))] == ["other-ca"]
    closest = write_tar(tmp_path / "pki-20260301.tgz", pki())
    write_tar(tmp_path / "pki-20250101.tgz", pki())
    archive, _, _ = await derive(tmp_path)
    assert archive.address == str(closest)


@pytest.mark.parametrize("place", ["certs/a.tgz", "../a.tgz", "../pki/2026-03-02/a.tgz", "../../certs/old-1/a.tgz"])
async def test_a_copy_in_a_neighbouring_folder_outranks_new_cas(tmp_path, place):
    write_tar(tmp_path / "new-pki.tar", pki(authority=NEW) | {"keys.yml": b"kind: EncryptionConfiguration"})
    copy = write_tar((tmp_path / place).resolve(), pki())
    archive, _, findings = await derive(tmp_path)
    assert archive.address == str(copy)
    assert not blockers(tuple(findings))


@pytest.mark.parametrize("prefix", ["", "pki/", "etc/kubernetes/pki/"])
async def test_a_neighbouring_directory_is_used_whole(tmp_path, prefix):
    folder = tmp_path.parent / "pki/2026-03-02"
    for name, content in pki(prefix).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)
    archive, _, _ = await derive(tmp_path)
    assert archive.address == str(folder)


@pytest.mark.parametrize(
    ("place", "certificate"),
    [("../a.tgz", NEW.pem), ("../a.tgz", NEW.pem + OLD.pem), ("a.tgz", OLD.pem), ("a.tgz", b"nonsense")],
    ids=["another cluster", "bundle", "only the certificate", "unreadable"],
)
async def test_a_copy_without_the_cas_key_is_listed_but_not_used(tmp_path, place, certificate):
    write_tar(tmp_path / place, pki(authority=NEW) | {"pki/ca.crt": certificate})
    with pytest.raises(RefusedError, match=r"a\.tgz is a copy of pki, but lacks") as refusal:
        await derive(tmp_path)
    assert refusal.value.next_step.command == "check"


@pytest.mark.parametrize(
    ("snapshot", "closest", "other"),
    [
        ("etcd_20260302.db", "k8s-cert_20260302.tar", "k8s-cert_20260301.tar"),
        ("etcd3-20260301.db", "10.0.0.1-2026-02-28.tar", "10.0.0.1-2026-03-09.tar"),
        ("etcd_2026-03-02_14:00:01.db", "k8s_20260302135958.tar", "k8s_20260302145900.tar"),
        ("etcd-02-03-2026.db", "k8s-02-03-2026.tar", "k8s-01-03-2026.tar"),
        ("etcd-20260302.db", "2026/03/02.tar", "k8s-20261939.tar"),
    ],
)
def test_only_the_date_in_a_name_orders_the_copies(tmp_path, snapshot, closest, other):
    os.utime(write_tar(tmp_path / closest, pki()), (0, 0))
    write_tar(tmp_path / other, pki())
    (tmp_path / snapshot).touch()
    assert next(find_copies(str(tmp_path / snapshot))).address == str(tmp_path / closest)


async def test_a_resumed_run_derives_the_same_files(tmp_path):
    write_tar(tmp_path / "pki.tgz", pki())
    archive, scan, _ = await derive(tmp_path)
    rebuild = Rebuild(archive=archive.address, taken_at_utc="", is_derived=True)
    changes = {"rebuild": rebuild, "snapshot": scan.facts, "snapshot_path": str(tmp_path / "etcd-20260302.db")}
    assert await open_planned_archive(cluster(), builders.plan().model_copy(update=changes), None) == archive


@pytest.mark.parametrize(("files", "reason"), [({}, "no readable copy"), ({"pki/ca.crt": b"x"}, "lacks ca.key")])
async def test_without_the_keys_the_refusal_says_what_can_be_saved(tmp_path, files, reason):
    write_tar(tmp_path / "pki.tgz", files)
    with pytest.raises(RefusedError, match=reason) as refusal:
        await derive(tmp_path)
    assert "saves every object" in refusal.value.message
    assert "new-pki.tar" in refusal.value.new_pki.command
    assert refusal.value.next_step.command == "check"


async def test_put_back_leads_to_the_rebuild(tmp_path):
    with pytest.raises(RefusedError, match="your own copy of pki") as refusal:
        await plan_put_back(cluster(), str(write_tar(tmp_path / "pki.tar.gz", pki())))
    assert refusal.value.next_step.options == {"snapshot": f"{tmp_path}/"}


class MasterWith:
    def __init__(self, certificates):
        self.certificates = certificates

    async def query(self, _command):
        return Output(0, self.certificates)


@pytest.mark.parametrize(
    ("published", "own", "warns"),
    [
        pytest.param(OLD.pem, NEW.pem, True, id="second init"),
        pytest.param(OLD.pem, OLD.pem, False, id="same"),
        pytest.param(OLD.pem, NEW.pem + OLD.pem, False, id="rotation begun"),
        pytest.param(OLD.pem + NEW.pem, NEW.pem, False, id="rotation ended"),
        pytest.param(OLD.pem, NEW.pem + OLD.new_pair("api").certificate, False, id="separate client CA"),
        pytest.param(b"nonsense", NEW.pem, False, id="unreadable"),
    ],
)
async def test_another_ca_in_the_data_is_a_warning(published, own, warns):
    data = {"kubeconfig": f"certificate-authority-data: {b64encode(published).decode()}"}
    objects = OutlineStore(b"/registry/")
    objects.put("ConfigMap", "kube-public/cluster-info", configmap_bytes("kube-public", "cluster-info", "uid", data))
    trust = Trust(files={"/ca.crt": hashlib.sha256(own).hexdigest()})
    facts = HostFacts("master-1", api=ApiServerFacts(client_ca="/ca.crt"), member=MemberFacts(trust=trust))
    findings = await compare_ca(cluster(**{"master-1": MasterWith(own)}), objects, {"master-1": facts})
    assert bool(findings) is warns
    assert not blockers(findings)
