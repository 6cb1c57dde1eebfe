"""Which masters get the archive's files, and which CA they may end up with."""

import pytest

from orchestrator.core.backups.host_changes import FileState
from orchestrator.core.checks import blockers
from orchestrator.core.checks.rebuild.hosts import check_kept_ca, check_pki_copy, needs_rebuilding
from orchestrator.core.hosts.trust import Trust
from tests.support.builders import altered, inventory, masters

MASTER = masters()["master-1"]


def blocked(findings):
    return [finding.name for finding in blockers(list(findings))]


@pytest.mark.parametrize(("missing", "is_rebuilt"), [(["/a"], False), (["/a", "/b"], True)])
def test_master_that_can_start_is_rebuilt_only_if_it_lacks_most_files(missing, is_rebuilt):
    states = {"/newer": FileState.DIFFERENT} | dict.fromkeys(missing, FileState.MISSING)
    assert needs_rebuilding(inventory().masters[0], MASTER, states) is is_rebuilt


def test_copy_with_another_ca_blocks():
    assert blocked(check_pki_copy("pki", has_snapshots_ca=False)) == ["other-ca"]
    assert not blocked(check_pki_copy("pki", has_snapshots_ca=True))


def test_master_that_keeps_another_ca_blocks():
    master = altered(MASTER, client_ca="/ca.crt", trust=Trust(files={"/ca.crt": "own"}))
    assert blocked(check_kept_ca(master, ["other"])) == ["other-ca"]
    assert not blocked(check_kept_ca(master, ["own"]))
