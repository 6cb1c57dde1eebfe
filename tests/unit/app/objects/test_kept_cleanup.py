"""`recover` never deletes a kept snapshot that may be the only copy, or that is not its own."""

from types import SimpleNamespace

import pytest

from orchestrator.app.objects.kept_cleanup import clean_up
from orchestrator.app.objects.kept_snapshot import KeptSnapshot, kept_path
from orchestrator.app.objects.recovery_source import RecoveryRequest
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem, RecoveryOutcome, RecoveryPlan
from orchestrator.core.objects.unrecovered import Unrecovered
from orchestrator.core.report.objects.recovery import RecoveryResult
from orchestrator.kubernetes.registry import ObjectKey

SECRET = ObjectKey("secrets", "shop", "password")


@pytest.fixture
def kept(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    kept = KeptSnapshot(kept_path("prod-1", "[7]", b""))
    kept.path.parent.mkdir(parents=True)
    kept.path.touch()
    kept.write_record(Unrecovered(frozenset([SECRET])))
    return kept


def recover_from(path, cluster_check=""):
    source = SimpleNamespace(kept=KeptSnapshot.named(str(path)), perishable=None, selection=RecoveryRequest())
    plan = RecoveryPlan((RecoveryItem(SECRET, RecoveryAction.CREATE),), {}, cluster_check=cluster_check)
    clean_up(source, RecoveryResult(str(path), "prod-1", plan, RecoveryOutcome({})), None, dry_run=False)


@pytest.mark.parametrize("cluster_check", ["another cluster", "not checked"])
def test_only_a_recovery_into_its_own_cluster_counts(kept, cluster_check):
    recover_from(kept.path, cluster_check)
    assert kept.path.exists()
    assert kept.read_record().objects == {SECRET}

    recover_from(kept.path)
    assert not list(kept.path.parent.iterdir())


@pytest.mark.parametrize("suffix", [".bak", ".db.bak", ".copy.db", ""])
def test_operators_copy_beside_it_stays(kept, suffix):
    copy = kept.path.with_suffix(suffix)
    copy.touch()

    recover_from(copy)

    assert copy.exists()
    assert kept.path.exists()
