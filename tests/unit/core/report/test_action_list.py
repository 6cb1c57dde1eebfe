"""What `changes` lists for the writes of Helm, kubectl and controllers, and which undo it prints."""

import gzip
import json
from base64 import b64encode

import pytest

from harness.next_steps import render_after
from orchestrator.core.changes.actions import ActionFinder, listed_edits
from orchestrator.core.changes.changes import ChangeFilter, ChangeVerb
from orchestrator.core.changes.edits import ObjectReader, find_edits
from orchestrator.core.changes.inference import LoggedWrite
from orchestrator.core.report.changes.action_lines import contrast_values, list_lines
from orchestrator.core.report.changes.actions import ActionFormat
from orchestrator.core.text import format_utc
from orchestrator.kubernetes.schema import Schema

READER = ObjectReader(Schema({}, {}))
RECORD = "secrets/pay/sh.helm.release.v1.web"


class Log:
    """Writes with exact times. An object is older than the WAL unless it is written with ``is_new``."""

    def __init__(self):
        self.writes = []
        self.time_s = 1_900_000_000

    def put(self, path, manager="kubectl", spec=None, *, is_new=False, data=None, **metadata):
        fields = {"f:spec": {f"f:{name}": {} for name in spec or ()}}
        managers = [{"manager": manager, "time": format_utc(self.time_s), "fieldsV1": fields}] if manager else []
        metadata |= {"uid": path, "managedFields": managers}
        value = {"apiVersion": "v1", "kind": "Any", "metadata": metadata, "spec": spec, "data": data}
        self._write(path, json.dumps(value).encode(), is_new)

    def delete(self, path):
        self._write(path, None, False)

    def _write(self, path, value, is_new):
        key = f"/registry/{path}".encode()
        self.writes.append(LoggedWrite(key, len(self.writes) + 1, True, value, is_new, self.time_s, False, self.time_s))

    def actions(self, kinds="", **filters):
        wanted = ChangeFilter(kinds.split(",") if kinds else (), **filters)
        found = ActionFinder(wanted).add_all(find_edits(self.writes, b"/registry/", READER, {}))
        style = ActionFormat(READER, render_after("changes"), is_brief=True, wanted=wanted, kinds=kinds)
        return [style.entry(action, edits) for action in found.actions if (edits := listed_edits(action, wanted))]

    def revisions(self):
        return [[change.revision for change in action.changes] for action in self.actions()]

    def lines(self):
        return list(list_lines(self.actions(), folds_periodic=True))


def test_uninstall_of_an_old_release_has_its_hooks_but_no_other_deletion():
    release = {
        "manifest": "---\nkind: NetworkPolicy\nmetadata:\n  labels:\n    app/name: other\n  name: 'web'\n",
        "hooks": [{"manifest": "kind: Job\nmetadata: {name: drain}"}],
    }
    data = {"release": b64encode(b64encode(gzip.compress(json.dumps(release).encode()))).decode()}
    log = Log()
    log.delete("jobs/pay/drain")
    log.put(f"{RECORD}.v2", "Helm", data=data, labels={"status": "uninstalling"})
    log.put("jobs/pay/drain", "helm", is_new=True, annotations={"helm.sh/hook": "pre-delete"})
    log.time_s += 60
    log.put(f"{RECORD}.v2", "Helm", data=data, labels={"status": "uninstalling", "modifiedAt": "1"})
    for path in ("networkpolicies/pay/other", "networkpolicies/pay/web", f"{RECORD}.v1", f"{RECORD}.v2"):
        log.delete(path)
    assert list(map(sorted, log.revisions())) == [[1, 2, 3, 4, 6, 7, 8], [5]]
    assert log.lines()[1].endswith("revisions 1-8, helm uninstall pay/web")
    assert log.lines()[5].startswith("  Helm's records: 2 deleted")


@pytest.mark.parametrize(("manager", "revisions"), [("kubectl-replace", [[1, 2]]), ("kubectl-create", [[1], [2]])])
def test_forced_replacement_is_one_action(manager, revisions):
    log = Log()
    log.delete("deployments/pay/web")
    log.time_s += 30
    log.put("deployments/pay/web", manager, is_new=True)
    assert log.revisions() == revisions


def test_quick_commands_do_not_overlap():
    log = Log()
    log.put("configmaps/pay/a", is_new=True)
    log.delete("configmaps/pay/a")
    log.put("configmaps/pay/b", is_new=True)
    assert log.revisions() == [[1], [2], [3]]


def test_change_of_an_atomic_map_has_an_author_although_its_time_stays():
    log = Log()
    for app in ("web", "api"):
        log.put("services/specs/pay/web", spec={"selector": {"app": app}})
    assert [action.author for action in log.actions()] == ["kubectl", "kubectl"]


def test_deletion_of_an_owned_secret_is_listed_unless_its_owner_is_gone():
    log = Log()
    owners = {"pods/pay/a": "lives", "secrets/pay/of-pod": "pods/pay/a", "secrets/pay/tls": "lives"}
    for path, owner in owners.items():
        log.put(path, "operator", is_new=True, ownerReferences=[{"uid": owner, "controller": True}])
    for path in owners:
        log.delete(path)
    assert log.revisions() == [[6]]


def test_unconditional_write_of_a_new_object_is_a_creation():
    log = Log()
    for age_s in (0, 60):
        log.put(f"configmaps/pay/{age_s}", creationTimestamp=format_utc(log.time_s - age_s))
    assert [change.verb for change in log.actions()[0].changes] == [ChangeVerb.CREATED, ChangeVerb.UPDATED]


@pytest.mark.parametrize(("taint", "revisions"), [("node.kubernetes.io/not-ready", []), ("dedicated", [[3]])])
def test_kubernetes_own_controllers_are_not_listed(taint, revisions):
    log = Log()
    log.put("clusterroles/admin", "clusterrole-aggregation-controller")
    log.put("minions/worker", "kubelet", {"taints": [{"key": taint}]})
    log.put("minions/worker", "")
    assert log.revisions() == revisions


@pytest.mark.parametrize(
    ("filters", "words"),
    [
        ({"namespace": "pay"}, "-n pay"),
        ({"kinds": "configmaps", "name": "a"}, "configmaps/a"),
        ({"kinds": "namespaces"}, "-n shop"),  # with its contents
    ],
)
def test_undo_is_narrowed_like_the_list(filters, words):
    log = Log()
    log.delete("configmaps/pay/a")
    log.put("namespaces/shop", deletionTimestamp=format_utc(log.time_s))
    log.delete("configmaps/shop/b")
    assert [action.undo for action in log.actions(**filters)] == [f"orchestrator recover {words} --undo 1-2"]


@pytest.mark.parametrize(
    ("manager", "pauses_s", "is_folded"),
    [
        ("autoscaler", [10] * 6, True),
        ("autoscaler", [1] * 30, True),
        ("argocd-controller", [10, 900, 40, 300, 2000, 70], False),
        ("kubectl-patch", [10] * 6, False),
    ],
)
def test_periodic_writer_takes_one_line(manager, pauses_s, is_folded):
    log = Log()
    for pause_s in pauses_s:
        log.time_s += pause_s
        log.put("configmaps/pay/state", manager, {"at": log.time_s})
    assert (log.lines()[2:] == [f"  ~ configmap pay/state  {len(pauses_s)} updates, by {manager}"]) is is_folded


@pytest.mark.parametrize("length", [0, 40, 41, 65, 500])
def test_long_values_show_their_difference_in_80_columns(length):
    log = Log()
    for middle in ("OLD", "NEW"):
        log.put("configmaps/pay/conf", spec={"text": f"{'x' * length}{middle}\n{'y' * 99}"})
    *_, old, new, _ = log.lines()
    assert "OLD" in old and "NEW" in new
    assert max(map(len, log.lines())) <= 80


@pytest.mark.parametrize(("changed", "shown"), [(6, 6), (20, 20), (21, 10)])
def test_only_a_long_list_of_fields_is_cut(changed, shown):
    log = Log()
    for value in ("old", "new"):
        log.put("configmaps/pay/conf", spec={f"field{number}": value for number in range(changed)})
    assert sum("old -> new" in line for line in log.lines()) == shown


def test_number_and_text_do_not_read_the_same():
    assert contrast_values(80, "80") == ("80", '"80"')
