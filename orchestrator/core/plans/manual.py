"""The manual strategy: etcdutl restores into a directory beside the live data, and two renames swap it in.

The restore itself is the slow part, and runs while the old etcd still serves. Every run has its own cluster token. If
an old member starts again, it therefore has a different cluster id, and the restored members reject it (etcd 3.5,
server/etcdserver/api/rafthttp/http.go).

Sources: the vendor's page "Manual restoration of a snapshot", and "Disaster recovery" in etcd's documentation.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from types import MappingProxyType

from orchestrator.core import timeouts
from orchestrator.core.backups.locations import OnHost
from orchestrator.core.hosts.etcd_tools import Tool, ToolPlace, best_tool
from orchestrator.core.hosts.host_facts import owner_of
from orchestrator.core.hosts.needs import full_name
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Push, Step, ToolFile
from orchestrator.core.model.restored import Restored, restored_from
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import folder_of, look, one, push_step, script_step
from orchestrator.etcd.details import Bump
from orchestrator.etcd.ids import predict_ids
from orchestrator.etcd.snapshot import SnapshotFacts


@dataclass(frozen=True, slots=True)
class Manual:
    """The ``Strategy`` that restores the snapshot with etcd's own restore tool.

    Attributes:
        tool: The etcdutl binary that the operator supplies, if any.
        origin: The location of the snapshot, if it is already on a master.
        bump: The amount by which the restore raises etcd's revision, if at all.
    """

    snapshot: SnapshotFacts
    masters: Sequence[Master]
    run: str
    tool: ToolFile | None = None
    origin: OnHost | None = None
    bump: Bump | None = None

    titles = MappingProxyType(
        {
            PhaseName.STAGE: "copy the snapshot to every master, and restore it beside the old data",
            PhaseName.COMMIT: "move the restored data into place",
        }
    )
    resolves_first = True  # before etcd 3.5.6 and 3.4.22 the tool resolves every peer's name

    @property
    def token(self) -> str:
        """The cluster token of this run."""
        return token_of(self.run)

    @property
    def initial_cluster(self) -> dict[str, str]:
        """The peer URLs by member name, for exactly the masters that are restored.

        A manifest may list more members. That is harmless, because etcd ignores `--initial-cluster` once it has a WAL
        (etcd 3.5, server/etcdserver/bootstrap.go).
        """
        return {master.etcd.member: master.etcd.peer_urls for master in self.masters}

    @property
    def expected(self) -> Restored:
        """The state that every restored member must report, including the predicted cluster id."""
        ids = predict_ids({name: urls.split(",") for name, urls in self.initial_cluster.items()}, self.token)
        return restored_from(self.snapshot, self.bump, ids.cluster)

    def stage(self, master: Master) -> Iterable[Step]:
        """Yield the steps that copy the snapshot and the restore tool, and then restore into the staging directory."""
        yield push_step(StepName.STAGE_PUSH, master, self.snapshot, "copy the snapshot", self.origin)
        yield self._tool_step(master)
        yield script_step(
            StepName.STAGE_RESTORE,
            master,
            f"restore it into {master.staged}, at low priority, while the old etcd still serves",
            self._restore_values(master),
            timeout_s=timeouts.COPY_S,
            rerunnable=True,
            undo="remove the directory",
        )

    def _tool_step(self, master: Master) -> Step:
        if self.tool:
            push = Push(path=master.tool, sha256=self.tool.sha256, size_bytes=self.tool.size_bytes)
            return Step(
                id=f"{StepName.STAGE_TOOL}/{master.name}",
                host=master.name,
                title=f"copy {self.tool.path}",
                act=push,
                rerunnable=True,
                undo="remove the copy",
            )
        tool = self._host_tool(master)
        return script_step(
            StepName.STAGE_TOOL,
            master,
            f"take {tool.words}",
            {
                "place": tool.place.value,
                "path": tool.path,
                "version": tool.version,
                **({"full_image": full_name(tool.path)} if tool.place is ToolPlace.IMAGE else {}),
                "member": master.etcd.member_path,
                "copy": master.tool,
            },
            timeout_s=timeouts.COPY_S if tool.place is ToolPlace.IMAGE else timeouts.MARK_S,
            rerunnable=True,
            undo="remove the copy",
        )

    @staticmethod
    def _host_tool(master: Master) -> Tool:
        tool = best_tool(master.view.member.tools, master.view.member.version)
        assert tool is not None  # a preflight check blocks the plan if the host has no restore tool
        return tool

    def _restore_values(self, master: Master) -> dict[str, str]:
        etcd, is_serving = master.etcd, master.view.member.has_quorum
        members = sorted(self.initial_cluster.items())
        cluster = ",".join(f"{name}={url}" for name, urls in members for url in urls.split(","))
        return client_values(etcd) | {
            "tool": master.tool,
            "snapshot": master.snapshot,
            "bump": str(self.bump.amount) if self.bump else "",
            "flag": "" if self.snapshot.hashed else "--skip-hash-check",
            "staged": master.staged,
            "staged_wal": master.staged_wal,
            "name": etcd.member,
            "cluster": cluster,
            "token": self.token,
            "peer_url": etcd.peer_urls,
            "owner": owner_of(master.view, (other.view for other in self.masters)),
            "client_url": etcd.gateway_url if is_serving else "",
        }

    def staged(self, master: Master) -> Script:
        """Return the query that checks the snapshot's hash, and that the staged data is complete."""
        values = {
            "path": master.snapshot,
            "sha256": self.snapshot.sha256,
            "state": master.state,
            "run": self.run,
            "staged": master.staged,
            "staged_wal": master.staged_wal,
        }
        question = "the snapshot is the right one, and the data restored from it is complete"
        return look("stage/is_staged.sh", values, question, timeouts.HASH_S)

    def keep(self, master: Master) -> Step:
        """Return the step that moves the old data aside."""
        return script_step(
            StepName.KEEP_ASIDE,
            master,
            f"move the old data to {master.kept_words}",
            {
                "member": master.etcd.member_path,
                "kept": master.kept,
                "wal": master.etcd.wal_dir,
                "kept_wal": master.kept_wal,
                "staged": master.staged,
                "staged_wal": master.staged_wal,
            },
            rerunnable=True,
            undo="move it back",
        )

    def commit(self, master: Master) -> Iterable[Step]:
        """Yield the step that renames the staged data into place."""
        yield script_step(
            StepName.COMMIT_PLACE,
            master,
            "move the restored data into place, by a rename",
            {
                "staged": master.staged,
                "member": master.etcd.member_path,
                "staged_wal": master.staged_wal,
                "wal": master.etcd.wal_dir,
            },
            done_if=one(master, self.in_place(master)),
            rerunnable=True,
            undo="move it aside again",
        )

    def in_place(self, master: Master) -> Script:
        """Return the query that checks that the restored data is in place, or that the hold was lifted since."""
        values = {
            "state": master.state,
            "run": self.run,
            "member": master.etcd.member_path,
            "wal": master.etcd.wal_dir,
            "lifts": folder_of(master, self.run, StepName.START_LIFT),
        }
        question = "the restored data is in its place, or this run has let the host start since"
        return look("commit/is_placed.sh", values, question)

    def committed(self, master: Master) -> Script:
        """Return ``in_place_query``, which already allows for a lifted hold."""
        return self.in_place(master)

    def proven(self, master: Master) -> Iterable[Step]:
        """Return no steps, because this strategy has nothing to clean up after the start."""
        return ()


def token_of(run: str) -> str:
    """Return the etcd cluster token that the run restores with."""
    return f"kr-{run}"
