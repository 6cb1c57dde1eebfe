"""Build the writes of a cluster, and read them as actions."""

import json

from harness.next_steps import render_after
from harness.wal import ApiServer
from orchestrator.core.changes.actions import ActionFinder, listed_edits
from orchestrator.core.changes.changes import ChangeFilter
from orchestrator.core.changes.edits import ObjectReader, find_edits
from orchestrator.core.changes.revisions import RevisionRange
from orchestrator.core.changes.undo import plan_undo
from orchestrator.core.report.changes.action_lines import action_lines
from orchestrator.core.report.changes.actions import ActionFormat
from orchestrator.kubernetes.schema import Schema

READER = ObjectReader(Schema({}, {}))
APPLY, CONTROLLERS = "kubectl-client-side-apply", "kube-controller-manager"


class Cluster(ApiServer):
    """An API server that stores JSON. The writer of an object owns its data and its labels."""

    def __init__(self, values=()):
        super().__init__(values)
        self.seconds = 0
        self.pause()

    def pause(self, seconds=4):
        for self.seconds in range(self.seconds + 2, self.seconds + seconds + 1, 2):  # noqa: B020
            self.renew(self.seconds)

    def put(self, path, manager=APPLY, data=None, owner="", **metadata):
        fields = {"f:data": {f"f:{name}": {} for name in data or ()}, "f:metadata": {"f:labels": {"f:status": {}}}}
        metadata |= {"name": path.rpartition("/")[2], "uid": path}
        metadata["managedFields"] = [{"manager": manager, "fieldsV1": fields}]
        metadata["ownerReferences"] = [{"uid": owner, "controller": True}] if owner else []
        value = {"apiVersion": "v1", "kind": "Any", "metadata": metadata, "data": data or {}}
        return self.write(path, json.dumps(value).encode())

    def record(self, status, version=1):
        labels = {"owner": "helm", "name": "web", "status": status}
        return self.put(f"secrets/pay/sh.helm.release.v1.web.v{version}", "Helm", labels=labels)

    def found(self, first=0):
        self.pause()
        return ActionFinder(first=first).add_all(find_edits(self.infer().writes(), b"/registry/", READER, {}, first))

    def lines(self, **style):
        entries = [
            ActionFormat(READER, render_after("changes"), **style).entry(one, listed_edits(one, ChangeFilter()))
            for one in self.found().actions
        ]
        return [list(action_lines(entry)) for entry in entries]

    def undo(self, first, last):
        self.pause()
        edits = list(find_edits(self.infer().writes(), b"/registry/", READER, {}))
        return plan_undo(edits, RevisionRange(first, last), self.infer(), READER)

    def undo_last(self):
        return self.undo(*(edit.revision for edit in self.found().actions[-1].span))
