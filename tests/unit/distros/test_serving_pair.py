"""A certificate that kubelet's settings name, when kubeadm issues new credentials."""

import pytest

from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.hosts.trust import Certificate
from orchestrator.core.plans.rebuild.move import MovePlanner
from orchestrator.core.plans.rebuild.successors import choose_successors
from orchestrator.distros.rebuild.archived_kubelet import read_kubelet
from orchestrator.distros.rebuild.kubeadm_archive import adapt_files
from orchestrator.distros.rebuild.serving_pair import choose_serving_pair
from tests.support.builders import inventory
from tests.support.lost_masters import archive, empty_machines, lost_cluster, with_texts

PAIR = ("/var/lib/kubelet/pki/kubelet.crt", "/var/lib/kubelet/pki/kubelet.key")
FLAGS = f'--tls-cert-file={PAIR[0]} --tls-private-key-file "{PAIR[1]}"'
SETTINGS = {
    "configuration": {"/var/lib/kubelet/config.yaml": f"tlsCertFile: {PAIR[0]}\ntlsPrivateKeyFile: pki/kubelet.key\n"},
    "flags": {"/etc/default/kubelet": f"KUBELET_EXTRA_ARGS={FLAGS}\n"},
    "drop-in": {
        "/etc/default/kubelet": "KUBELET_EXTRA_ARGS=--config-dir=/etc/kubelet.d\n",
        "/etc/kubelet.d/tls.conf": f'{{"tlsCertFile": "{PAIR[0]}", "tlsPrivateKeyFile": "{PAIR[1]}"}}',
    },
}


@pytest.mark.parametrize("where", SETTINGS)
@pytest.mark.parametrize(
    ("names", "state", "is_kept"),
    [
        ("old-1 10.0.0.1", "", False),
        ("a 10.0.0.1", "", False),
        ("old-1 a 10.0.0.1 10.1.0.1", "", True),
        ("a 10.1.0.1", "expired", False),
    ],
)
def test_kubelet_keeps_a_pair_that_fits_and_names_no_other(where, names, state, is_kept):
    archived = {"old-1": with_texts(archive()["old-1"], {PAIR[1]: "key", **SETTINGS[where]})}
    lost = lost_cluster(archived)
    move = choose_successors(lost, empty_machines({"a": "10.1.0.1"}), inventory())
    certificate = Certificate(PAIR[0], state, "", frozenset(names.split()))
    successor = choose_serving_pair(move.successors[0], archived["old-1"], lambda *_: certificate)
    move = move.model_copy(update={"successors": (successor,)})

    tree = FileTree(adapt_files(archived, move)[0]["a"])
    assert read_kubelet(tree).serving_pair == (PAIR if is_kept else ("", ""))
    assert [path in tree for path in PAIR] == [is_kept, is_kept]
    expected = "on a, kubelet will keep" if is_kept else "on a, kubelet will generate its own"
    assert expected in " ".join(MovePlanner(lost, move).describe())
