"""The manual strategy: etcdutl restores into a directory beside the live data, and two renames swap it in.

The strategy is fully automatic; its name comes from the documentation of the vendor whose agent `aided.py` uses. The
restored data is called "staged" until it is renamed into place. While the data is swapped, a hold keeps the stopped
services from starting.

The restore itself is the slow part, and happens while the old etcd is still running. Every run has its own cluster
token. If an old member starts again, it therefore has a different cluster id, and the restored members reject it (etcd
3.5, server/etcdserver/api/rafthttp/http.go).

Sources: that vendor's page "Manual restoration of a snapshot", and "Disaster recovery" in etcd's documentation.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation, best_tool
from orchestrator.core.hosts.host_facts import restored_data_owner
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.hosts.start_requirements import qualified_image_name
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Push, Step, ToolFile
from orchestrator.core.model.restored_state import RestoredState, restored_state, tool_bump
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import probe_one, push_step, query_script, script_step, step_dir
from orchestrator.etcd.details import Bump
from orchestrator.etcd.ids import predict_ids
from orchestrator.etcd.snapshot import SnapshotFacts


@dataclass(frozen=True, slots=True)
class ManualStrategy:
    """The ``Strategy`` that restores the snapshot with etcd's own restore tool.

    Attributes:
        tool: The etcdutl binary that the operator supplies, if any.
    """

    snapshot: SnapshotFacts
    masters: Sequence[Master]
    run: str
    tool: ToolFile | None = None
    origin: HostLocation | None = None
    bump: Bump | None = None

    titles = frozendict(
        {
            PhaseName.STAGE: "restore the snapshot beside the current data on every master",
            PhaseName.COMMIT: "move the restored data into place",
        }
    )
    needs_peer_names = True  # before etcd 3.5.6 and 3.4.22 the tool resolves every peer's name

    @property
    def token(self) -> str:
        return cluster_token(self.run)

    @property
    def initial_cluster(self) -> dict[str, str]:
        """The peer URLs by member name, for exactly the masters that are restored.

        A manifest may list more members. That is harmless, because etcd ignores `--initial-cluster` once it has a WAL
        (etcd 3.5, server/etcdserver/bootstrap.go).
        """
        return {master.etcd.member: master.etcd.peer_urls for master in self.masters}

    @property
    def expected(self) -> RestoredState:
        """The state that every restored member must report, including the predicted cluster id."""
        ids = predict_ids({name: urls.split(",") for name, urls in self.initial_cluster.items()}, self.token)
        return restored_state(self.snapshot, self.bump, ids.cluster)

    def stage_steps(self, master: Master) -> Iterable[Step]:
        """Yield the steps that copy the snapshot and the restore tool, and then restore into the staging directory."""
        yield push_step(StepName.STAGE_PUSH, master, self.snapshot, "copy the snapshot", self.origin)
        yield self._tool_step(master)
        title = f"restore it into {master.staged_path}"
        if self._may_be_serving:
            title += ", at low priority, while etcd is still running"
        yield script_step(
            StepName.STAGE_RESTORE,
            master,
            title,
            self._restore_values(master),
            timeout_s=timeouts.COPY_S,
            rerunnable=True,
            undo="remove the directory",
        )

    @property
    def _may_be_serving(self) -> bool:
        return any(master.facts.member.has_quorum or master.facts.member.refusal for master in self.masters)

    def _tool_step(self, master: Master) -> Step:
        if self.tool:
            push = Push(path=master.tool_path, sha256=self.tool.sha256, size_bytes=self.tool.size_bytes)
            return Step(
                id=f"{StepName.STAGE_TOOL}/{master.name}",
                host=master.name,
                title=f"copy {self.tool.path}",
                act=push,
                rerunnable=True,
                undo="remove the copy",
            )
        tool = self._host_tool(master)
        image = {"full_image": qualified_image_name(tool.path), "runtime": master.facts.kubelet.runtime}
        return script_step(
            StepName.STAGE_TOOL,
            master,
            f"use {tool.description}",
            {
                "place": tool.place.value,
                "path": tool.path,
                "version": tool.version,
                **(image if tool.place is ToolLocation.IMAGE else {}),
                "member": master.etcd.member_path,
                "copy": master.tool_path,
            },
            timeout_s=timeouts.COPY_S if tool.place is ToolLocation.IMAGE else timeouts.SMALL_WRITE_S,
            rerunnable=True,
            undo="remove the copy",
        )

    @staticmethod
    def _host_tool(master: Master) -> RestoreTool:
        tool = best_tool(master.facts.member.tools, master.facts.member.starting_version)
        assert tool is not None  # a preflight check blocks the plan if the host has no restore tool
        return tool

    def _restore_values(self, master: Master) -> dict[str, str]:
        etcd = master.etcd
        members = sorted(self.initial_cluster.items())
        cluster = ",".join(f"{name}={url}" for name, urls in members for url in urls.split(","))
        values = client_values(etcd) | {
            "tool": master.tool_path,
            "snapshot": master.snapshot_path,
            "staged": master.staged_path,
            "staged_wal": master.staged_wal_path,
            "name": etcd.member,
            "cluster": cluster,
            "token": self.token,
            "peer_url": etcd.peer_urls,
            "owner": restored_data_owner(master.facts, (other.facts for other in self.masters)),
        }
        values["urgent"] = "" if self._may_be_serving else "yes"
        bump = tool_bump(self.snapshot, self.bump)
        values["bump"] = str(bump.amount) if bump else ""
        values["flag"] = "" if self.snapshot.hashed else "--skip-hash-check"
        values["client_url"] = etcd.gateway_url if master.facts.member.has_quorum else ""
        return values

    def staged_query(self, master: Master) -> Script:
        """Return the query that checks the snapshot's hash, and that the staged data is complete."""
        values = {
            "path": master.snapshot_path,
            "sha256": self.snapshot.sha256,
            "state": master.state,
            "run": self.run,
            "staged": master.staged_path,
            "staged_wal": master.staged_wal_path,
        }
        question = "the snapshot is the right one, and the data restored from it is complete"
        return query_script("stage/is_staged.sh", values, question, timeouts.HASH_S)

    def keep_old_data_step(self, master: Master) -> Step:
        return script_step(
            StepName.KEEP_ASIDE,
            master,
            f"move the current data to {master.kept_description}",
            {
                "member": master.etcd.member_path,
                "kept": master.kept_path,
                "wal": master.etcd.wal_dir,
                "kept_wal": master.kept_wal_path,
                "staged": master.staged_path,
                "staged_wal": master.staged_wal_path,
            },
            rerunnable=True,
            undo="move it back",
        )

    def commit_steps(self, master: Master) -> Iterable[Step]:
        """Yield the step that renames the staged data into place."""
        yield script_step(
            StepName.COMMIT_PLACE,
            master,
            "rename the restored data into place",
            {
                "staged": master.staged_path,
                "member": master.etcd.member_path,
                "staged_wal": master.staged_wal_path,
                "wal": master.etcd.wal_dir,
            },
            done_if=probe_one(master, self.in_place_query(master)),
            rerunnable=True,
            undo="move it aside again",
        )

    def in_place_query(self, master: Master) -> Script:
        """Return the query that checks that the restored data is in place, or that the run has lifted the hold."""
        values = {
            "state": master.state,
            "run": self.run,
            "member": master.etcd.member_path,
            "wal": master.etcd.wal_dir,
            "lifts": step_dir(master, self.run, StepName.START_LIFT),
        }
        question = "the restored data is in place, or this run has already lifted the hold"
        return query_script("commit/is_placed.sh", values, question)

    def committed_query(self, master: Master) -> Script:
        """Return ``in_place_query`` unchanged, because that query also passes once the hold is lifted."""
        return self.in_place_query(master)

    def steps_after_verification(self, master: Master) -> Iterable[Step]:
        """Return no steps, because this strategy has nothing to clean up after the start."""
        return ()


def cluster_token(run: str) -> str:
    """Return the etcd cluster token for this run's restore. `kr-` is the prefix of this tool's names on hosts."""
    return f"kr-{run}"
