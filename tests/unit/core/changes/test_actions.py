"""Writes are grouped into actions, and an undo covers one whole action."""

import json
import random
from base64 import b64encode

import pytest

from orchestrator.core.changes.actions import ActionFinder
from orchestrator.core.changes.edits import find_edits
from orchestrator.core.changes.reconstruction import LOST_VALUE
from orchestrator.core.changes.revisions import parse_range
from orchestrator.core.diagnosis.evidence.changes import find_actions
from orchestrator.errors import RefusedError, UsageError
from tests.unit.core.changes.recorded_cluster import APPLY, CONTROLLERS, READER, Cluster

RELEASE = {"meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "pay"}


def names(keys):
    return sorted(key.name for key in keys)


def test_action_lists_the_authors_changes_and_counts_those_of_controllers():
    cluster = Cluster()
    cluster.put("deployments/pay/web", data={"image": "1.4"})
    cluster.pause()
    first = cluster.put("deployments/pay/web", data={"image": "1.5"})
    cluster.put("replicasets/pay/web-2", CONTROLLERS, owner="deployments/pay/web")
    cluster.put("pods/pay/web-2-a", CONTROLLERS, owner="replicasets/pay/web-2")
    last = cluster.put("configmaps/pay/conf")
    assert cluster.lines()[-1] == [
        f"2030-01-31T14:00:08Z  revisions {first}-{last}, by {APPLY}",
        "  ~ deployment pay/web  data.image: 1.4 -> 1.5",
        "  + configmap pay/conf",
        "  followed by 2 writes by controllers",
        f"  to undo  orchestrator recover --undo {first}-{last}",
    ]


def test_author_is_not_guessed():
    cluster = Cluster()
    cluster.put("configmaps/pay/conf", data={"kept": "1", "removed": "2"})
    cluster.pause()
    cluster.put("configmaps/pay/conf", data={"kept": "1"})
    cluster.pause()
    cluster.delete("configmaps/pay/conf")
    headings = [lines[0].partition(", ")[2] for lines in cluster.lines()]
    assert headings == [f"by {APPLY}", "author unknown", "author unknown (deletion)"]


@pytest.mark.parametrize("write_yaml", [None, lambda value: json.dumps(value, indent=0)])
def test_secrets_values_are_shown_only_on_request(write_yaml):
    cluster, values = Cluster(), [b64encode(text).decode() for text in (b"old-password", b"new-password")]
    for value in values:
        cluster.put("secrets/pay/db", data={"password": value, "user": "YQ=="}, annotations={"copy": value})
    cluster.delete("secrets/pay/db")
    hidden, shown = (str(cluster.lines(write_yaml=write_yaml, show_secrets=shows)) for shows in (False, True))
    assert [value in text for text in (hidden, shown) for value in values] == [False, False, True, True]
    assert "password" in hidden


def test_deletions_in_a_row_are_one_action_until_a_pause_or_another_command():
    cluster = Cluster()
    for name in "abcd":
        cluster.put(f"configmaps/pay/{name}")
    cluster.delete("configmaps/pay/a")
    cluster.put("configmaps/pay/of-an-operator", "argocd-controller")
    cluster.delete("configmaps/pay/b")
    cluster.put("configmaps/pay/typed", "kubectl-create")
    cluster.delete("configmaps/pay/c")
    cluster.pause()
    cluster.delete("configmaps/pay/d")
    assert [names(action.keys) for action in cluster.found().actions if not action.author] == [["a", "b"], ["c"], ["d"]]


@pytest.mark.parametrize("seed", range(12))
def test_undo_of_any_part_of_an_interrupted_command_reverts_or_names_all_the_rest(seed):
    generator = random.Random(seed)
    cluster = Cluster()
    paths = sorted(f"{generator.choice(('configmaps', 'secrets'))}/pay/{name}" for name in "abcdefghij")
    for path in paths:
        cluster.put(path)
    cluster.pause(20)
    applied = generator.choice((0, 4, 10))  # `delete`, `apply --prune` or `apply`
    interruptions = generator.sample(paths, 3)
    for number, path in enumerate(paths):
        if number < applied:
            cluster.put(path, data={"mode": "test"})
        else:
            cluster.delete(path)
        if path in interruptions:
            cluster.put("configmaps/pay/theirs", "kubectl-label", {"seen": path})
    for action in cluster.found().actions[1:]:
        if action.author != "kubectl-label":
            undo = cluster.undo(*(edit.revision for edit in action.span))
            named = [key for part in undo.other_parts for key in part.keys]
            assert names([*undo.targets, *named]) == list("abcdefghij")


def test_deletion_of_a_list_stays_one_action_when_a_colleague_writes():
    cluster = Cluster([(f"/registry/configmaps/pay/{name}".encode(), b"{}") for name in "abcde"])
    for name in "abcde":
        cluster.delete(f"configmaps/pay/{name}")
        if name in "cd":
            cluster.put("configmaps/pay/theirs", "kubectl-label", {"seen": name})
    assert names(cluster.found().actions[0].keys) == list("abcde")


def test_deletion_is_no_part_of_an_apply_if_it_is_undone_late_or_of_another_tools_object():
    cluster = Cluster()
    for name in ("conf", "back", "late"):
        cluster.put(f"configmaps/pay/{name}")
    cluster.put("configmaps/pay/foreign", "kubectl-create")
    for name, pause_s in (("back", 0), ("late", 20), ("foreign", 0)):
        cluster.pause(20)
        revision = cluster.put("configmaps/pay/conf", data={"mode": name})
        cluster.pause(pause_s)
        cluster.delete(f"configmaps/pay/{name}")
        cluster.put("configmaps/pay/back", "orchestrator", {"after": name})
        assert not cluster.undo(revision, revision).other_parts


def test_creation_before_a_deletion_is_not_offered_as_its_other_part():
    cluster = Cluster([(b"/registry/configmaps/pay/old", b"{}")])
    cluster.put("configmaps/pay/new")
    cluster.delete("configmaps/pay/old")
    assert not cluster.undo_last().other_parts


def test_joint_range_names_the_objects_whose_creation_it_includes():
    cluster = Cluster()
    _, second, third = [cluster.put("configmaps/pay/conf", data={"mode": mode}) for mode in "abc"]
    assert names(cluster.undo(second, second).neighbours[0].created) == ["conf"]
    assert not cluster.undo(third, third).neighbours[0].created


def test_undo_of_a_crd_has_its_objects_but_nothing_that_ran_beside_it():
    cluster, crd = Cluster(), "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com"
    for path in (crd, "example.com/widgets/pay/a", "example.com/widgets/pay/b", "configmaps/pay/conf"):
        cluster.put(path)
    cluster.pause()
    first = cluster.put(crd, deletionTimestamp="2030-01-31T14:00:08Z")
    cluster.delete("example.com/widgets/pay/a")
    cluster.put("configmaps/pay/conf", "argocd-controller", {"mode": "test"})
    cluster.pause(60)
    cluster.delete("example.com/widgets/pay/b")
    cluster.delete(crd)
    assert names(cluster.undo(first, first).targets) == ["a", "b", "widgets.example.com"]


def test_helm_uninstall_is_one_action_although_helm_waits():
    cluster = Cluster()
    cluster.record("pending-install")
    cluster.put("deployments/pay/web", "helm", annotations=RELEASE)
    cluster.record("deployed")
    cluster.record("uninstalling")
    cluster.pause(30)
    cluster.delete("deployments/pay/web")
    cluster.pause(30)
    cluster.delete("secrets/pay/sh.helm.release.v1.web.v1")
    undo = cluster.undo_last()
    assert names(undo.targets) == ["sh.helm.release.v1.web.v1", "web"]
    assert b'"deployed"' in undo.earlier[b"/registry/secrets/pay/sh.helm.release.v1.web.v1"]


def test_every_write_in_the_range_is_reverted_left_for_a_reason_or_in_doubt():
    cluster = Cluster()
    for path in ("pay/a", "pay/b", "pay/synced", "shop/gone"):
        cluster.put(f"configmaps/{path}")
    cluster.pause(90)
    first = cluster.put("configmaps/pay/a", data={"mode": "test"})
    cluster.put("configmaps/pay/synced", "argocd-controller", {"mode": "test"})
    cluster.put("pods/pay/web", CONTROLLERS, owner="replicasets/pay/web")
    cluster.delete("configmaps/shop/gone")
    undo = cluster.undo(first, cluster.put("configmaps/pay/b", data={"mode": "test"}))
    assert {key.name: bool(one.doubt) for key, one in undo.targets.items()} == {"a": False, "b": False, "gone": True}
    assert {why: names(keys) for why, keys in undo.left.items()} == {"by others": ["synced"], "by controllers": ["web"]}
    assert not undo.neighbours


@pytest.mark.parametrize(("manager", "is_needed"), [("kubectl-replace", True), (APPLY, False)])
def test_creation_after_a_deletion_offers_the_joint_range(manager, is_needed):
    cluster = Cluster()
    cluster.put("configmaps/pay/conf", data={"mode": "live"})
    cluster.pause()
    cluster.delete("configmaps/pay/conf")
    cluster.put("configmaps/pay/synced", "argocd-controller")
    last = cluster.put("configmaps/pay/conf", manager, {"mode": "test"})
    undo = cluster.undo(last, last)
    assert [(one.joint, one.is_needed) for one in undo.neighbours] == [((last - 2, last), is_needed)]
    assert names(undo.neighbours[0].between) == ["synced"]
    assert "replaces the object that was deleted" in undo.created[0].objection
    (target,) = cluster.undo(last - 2, last).targets.values()
    assert [value["data"]["mode"] for value in target.steps[0]] == ["live", "test"]


def test_hook_that_helm_ran_again_is_not_reverted():
    cluster = Cluster()
    hook = {"helm.sh/hook": "pre-upgrade"}
    cluster.put("jobs/pay/migrate", "helm", {"image": "1.4"}, annotations=hook)
    cluster.pause()
    first = cluster.record("pending-upgrade", 2)
    cluster.delete("jobs/pay/migrate")
    cluster.put("jobs/pay/migrate", "helm", {"image": "1.5"}, annotations=hook)
    undo = cluster.undo(first, cluster.record("deployed", 2))
    assert (undo.targets, list(undo.left)) == ({}, ["to Helm's hooks, which have run"])


def test_undo_tells_later_changes_created_objects_and_lost_values_apart():
    cluster = Cluster([(b"/registry/configmaps/pay/ancient", b"{}")])
    for name in ("again", "back", "once"):
        cluster.put(f"configmaps/pay/{name}", data={"mode": "live"})
    cluster.pause()
    revisions = [
        cluster.put(f"configmaps/pay/{name}", data={"mode": "test"}) for name in ("again", "back", "new", "once")
    ]
    later = cluster.put("configmaps/pay/again", "kubectl-edit", {"mode": "other"})
    for mode in ("other", "test"):
        cluster.put("configmaps/pay/back", "kubectl-edit", {"mode": mode})
    cluster.delete("configmaps/pay/ancient")
    undo = cluster.undo(revisions[0], revisions[-1])
    assert {key.name: target.later_edit for key, target in undo.targets.items()} == {
        "again": f"updated later, at revision {later} by kubectl-edit",
        "back": "",
        "once": "",
    }
    assert names(one.key for one in undo.created) == ["new"]
    assert cluster.undo_last().earlier == {b"/registry/configmaps/pay/ancient": LOST_VALUE}


@pytest.mark.parametrize(("revisions", "reason"), [((2, 3), "by controllers"), ((3, 99), "outside the WAL")])
def test_range_without_an_action_is_refused(revisions, reason):
    with pytest.raises(RefusedError, match=reason):
        Cluster().undo(*revisions)


@pytest.mark.parametrize("text", ["", "9-5", "0", "5-", "a-b", "5-6-7", "9" * 5000])
def test_invalid_range_is_refused(text):
    with pytest.raises(UsageError, match="FIRST-LAST"):
        parse_range(text)


def test_brief_action_counts_the_changes_that_it_leaves_out():
    cluster = Cluster()
    for number in range(23):
        cluster.put(f"configmaps/pay/conf-{number}")
    assert cluster.lines(is_brief=True)[0][-3:-1] == ["  + configmap pay/conf-19", "  and 3 more; --json lists them"]


def test_writes_of_one_transaction_are_one_action():
    cluster = Cluster()
    for number, name in enumerate("aba"):
        cluster.put(f"configmaps/pay/{name}", data={"number": str(number)})
    cluster.pause()
    edits = find_edits(cluster.infer().writes(), b"/registry/", READER, {})
    first, second, third = [edit for edit in edits if edit.key.resource == "configmaps"]
    assert len(ActionFinder().add_all((first, second, third)).actions) == 2
    third.write = third.write._replace(revision=second.revision)
    assert len(ActionFinder().add_all((first, second, third)).actions) == 1


@pytest.mark.parametrize(("pause_s", "count"), [(0, 1), (6, 2)])
def test_forced_apply_is_one_action(pause_s, count):
    cluster = Cluster([(b"/registry/deployments/pay/web", b"{}")])
    cluster.delete("deployments/pay/web")
    cluster.pause(pause_s)
    cluster.put("deployments/pay/web")
    assert len(cluster.found().actions) == count


def test_deletion_of_an_unknown_value_is_not_left_to_controllers_for_its_kind_alone():
    paths = ("replicasets/pay/bare", "services/endpoints/pay/db", "configmaps/pay/conf")
    cluster = Cluster([(f"/registry/{path}".encode(), b"{}") for path in paths])
    for path in paths:
        cluster.delete(path)
    targets = cluster.undo_last().targets
    assert {key.name: one.is_direct for key, one in targets.items()} == {"bare": True, "db": False, "conf": True}


def test_evidence_ranks_a_webhook_above_later_actions_and_omits_heartbeats():
    cluster = Cluster()
    for path in ("validatingwebhookconfigurations/gate", "deployments/pay/web", "clusterroles/view"):
        cluster.put(path)
        cluster.pause()
    for beat in range(6):
        cluster.put("configmaps/kube-system/status", "autoscaler", {"beat": str(beat)})
        cluster.pause()
    actions = cluster.found().actions
    leads = sorted(find_actions(actions, actions[-1].span[1].write.time_s), key=lambda lead: lead.rank)
    assert [lead.what.split()[1] for lead in leads] == ["gate", "view", "pay/web"]
    revision = actions[0].span[0].revision
    assert leads[0].undo.options == {"undo": f"{revision}-{revision}"}


def test_evidence_omits_the_creation_of_what_is_gone_again():
    cluster = Cluster()
    cluster.put("validatingwebhookconfigurations/gate")
    cluster.pause()
    cluster.write("validatingwebhookconfigurations/gate", None)
    (lead,) = find_actions(cluster.found().actions, 0)
    assert lead.what.endswith("gate was deleted")
