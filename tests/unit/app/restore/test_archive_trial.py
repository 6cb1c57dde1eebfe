"""What `rehearse` finds out about a rebuild from a backup and its archive alone."""

import shutil
from datetime import timedelta
from pathlib import Path

import pytest

from harness.certificates import CertificateAuthority
from orchestrator.adapters.stores.age import IDENTITY_FILE_VARIABLE, encrypt_bytes, read_recipients
from orchestrator.adapters.stores.archive import write_archive
from orchestrator.app.rebuild.archive_trial import try_archive
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.core.backups.host_files import ArchiveMetadata, FileKind, HostFile
from orchestrator.core.checks import blockers
from orchestrator.core.checks.rebuild.move import find_move_obstacle
from orchestrator.core.hosts.join.kubeadm import OWN_CERTIFICATES
from tests.support import builders
from tests.support.age_keys import CORPUS, make_age_key
from tests.support.lost_masters import PKI, archive, static_pod

NAME = "prod-1-20261123t030000z"
PLAIN = CORPUS.with_name("pages.db")
AUTHORITY = CertificateAuthority.new("kubernetes")
VALID = AUTHORITY.new_pair("server").certificate.decode()
EXPIRED = AUTHORITY.new_pair("server", valid=timedelta(seconds=-1)).certificate.decode()
MANIFESTS = "/etc/kubernetes/manifests"


def master_files():
    """Return the texts of a master whose member has the name that the snapshots know."""
    texts = {file.path: file.content.decode().replace("old-1", "m1") for file in archive([1])["old-1"]}
    texts |= {path: AUTHORITY.pem.decode() for path in texts if path.endswith("ca.crt")}
    texts["/etc/kubernetes/kubelet.conf"] = "clusters: []"
    for name in OWN_CERTIFICATES:
        texts |= {f"{PKI}/{name}.crt": VALID, f"{PKI}/{name}.key": "key"}
    return texts


class Backup:
    def __init__(self, folder: Path):
        self.path = folder / f"{NAME}.db"
        self.archive = folder / f"{NAME}.secrets.tar.age"
        self.identity, self.recipient = make_age_key(folder / "key.txt")
        shutil.copy(PLAIN, self.path)

    def save(self, changes=None, host="m1"):
        """Write the archive. A change to None removes that file."""
        texts = master_files() | (changes or {})
        files = [HostFile(path, FileKind.FILE, 0o600, content=text.encode()) for path, text in texts.items() if text]
        folders = {host: ("/etc", "/var")}
        about = ArchiveMetadata(cluster="prod-1", taken_at_utc="2026-11-23T03:00:00Z", folders=folders, shared_files={})
        encrypt_bytes(write_archive(about, {host: files}), self.archive, read_recipients([self.recipient]))

    async def rehearse(self, inventory=None):
        return await try_archive(
            ReadableSnapshot(self.path, str(self.path)), self.identity, Session(declared=inventory)
        )


@pytest.fixture
def backup(tmp_path, monkeypatch):
    monkeypatch.delenv(IDENTITY_FILE_VARIABLE, raising=False)
    return Backup(tmp_path)


def blocked_by(trial):
    return " ".join(f"{finding.name}: {finding.what}" for finding in blockers(trial.findings))


async def test_a_backup_without_an_archive_has_no_verdict(backup):
    assert await backup.rehearse() is None


async def test_a_whole_archive_can_rebuild_anywhere(backup):
    backup.save()
    trial = await backup.rehearse()
    assert trial.is_possible, blocked_by(trial)
    assert not trial.same_addresses_only


async def test_without_a_key_the_archive_is_unknown_and_with_another_key_it_fails(backup, tmp_path):
    backup.save()
    backup.identity = None
    trial = await backup.rehearse()
    assert trial.is_possible is None
    assert "--identity" in trial.findings[0].what
    backup.identity, _ = make_age_key(tmp_path / "other.txt")
    assert (await backup.rehearse()).is_possible is False


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({f"{MANIFESTS}/haproxy.yaml": static_pod("haproxy", "/etc/haproxy/haproxy.cfg")}, "needs /etc/haproxy"),
        ({"/var/lib/kubelet/config.yaml": "tlsCertFile: /etc/own/kubelet.crt"}, "kubelet needs /etc/own/kubelet.crt"),
        ({f"{PKI}/etcd/ca.crt": EXPIRED}, "certificate-expiry"),
        ({f"{PKI}/etcd/peer.crt": EXPIRED, f"{PKI}/etcd/ca.key": None}, "kubeadm cannot issue"),
        ({f"{PKI}/etcd/peer.crt": "damaged"}, "is not a certificate"),
    ],
)
async def test_what_would_stop_a_rebuild_fails_the_rehearsal(backup, changes, expected):
    backup.save(changes)
    trial = await backup.rehearse()
    assert trial.is_possible is False
    assert expected in blocked_by(trial)


async def test_the_archive_needs_the_keys_of_the_snapshots_secrets(backup):
    shutil.copy(CORPUS, backup.path)
    backup.save()
    assert "encryption-key" in blocked_by(await backup.rehearse())


async def test_expired_certificates_that_kubeadm_can_issue_are_a_warning(backup):
    backup.save({f"{PKI}/etcd/peer.crt": EXPIRED})
    trial = await backup.rehearse()
    assert trial.is_possible, blocked_by(trial)
    assert any(finding.name == "certificate-expiry" for finding in trial.findings)


@pytest.mark.parametrize(
    ("lacking", "reason"),
    [(f"{PKI}/ca.key", "lacks ca.key"), ("/var/lib/kubelet/kubeadm-flags.env", "kubeadm also set up etcd")],
)
async def test_masters_that_cannot_get_new_certificates_need_their_old_addresses(backup, lacking, reason):
    backup.save({lacking: None})
    trial = await backup.rehearse()
    assert trial.is_possible, blocked_by(trial)
    assert reason in trial.same_addresses_only


def test_an_unknown_version_is_not_taken_for_an_old_one():
    assert "unknown" in find_move_obstacle((), 0)


async def test_a_master_without_files_blocks_where_no_other_can_be_its_model(backup):
    backup.save(host="master-1")
    assert "has no files of master-2, master-3" in blocked_by(await backup.rehearse(builders.inventory()))
