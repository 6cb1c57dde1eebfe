"""The plan and its parts: phases, steps, actions and probes.

Values that are stored in files are frozen pydantic models. Values that exist only in memory are frozen dataclasses.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from enum import StrEnum
from typing import Annotated, Any, Literal, Self

from pydantic import Field, PrivateAttr

from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.call import Call, Exec, Script
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.hooks import Hook, LocalHook
from orchestrator.core.model.outcome import Command
from orchestrator.core.model.restored import RestoredState, restored_state
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.transfer.relay import Relay
from orchestrator.etcd.details import Bump
from orchestrator.etcd.ids import ClusterIds, predict_ids
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.frozen import Frozen, canonical_json
from orchestrator.kubernetes.volumes import Volume

PLAN_FORMAT = 2
"""Format 2 adds the role `skipped` and the steps `commit.disarm`, `api.wait` and `api.controllers`."""
MIGRATED_FORMAT = 0
"""The format number of a migrated plan of release e244001. It can be shown and undone, but is never run or stored."""
StrategyName = Literal["aided", "manual"]
PlanKind = Literal["restore", "workers", "join", "schedule", "put-back", "abort", "rollback", "finish", "unlock"]


# --- Actions, queries and probes -------------------------------------------------------------------------


class Push(Frozen):
    """An action that copies a file to the host, from the laptop or from another host.

    ``sha256`` is empty if it is not known at planning time. The copy is then compared with its source.
    """

    kind: Literal["push"] = "push"
    source_host: str = ""
    source_path: str = ""
    path: str
    sha256: str = ""
    size_bytes: int = 0


class Pause(Frozen):
    """An action that waits for the operator to confirm ``question``, at a prompt or with the option ``answer_flag``."""

    kind: Literal["pause"] = "pause"
    question: str
    answer_flag: str


class Reboot(Frozen):
    """An action that reboots the host. It is complete when the boot id has changed."""

    kind: Literal["reboot"] = "reboot"
    argv: tuple[str, ...] = ("systemctl", "reboot")
    timeout_s: float = 60.0


Action = Annotated[Exec | Script | Push | Pause | Hook | LocalHook | Reboot, Field(discriminator="kind")]


class Judge(StrEnum):
    """The function in ``core/proof/judges.py`` that evaluates the responses to a probe."""

    EXIT = "exit"  # every query exits with 0 for yes, or 1 for no
    MEMBER = "member"  # this member was restored: core/proof/restored.py
    AGREE = "agree"  # all members were restored and agree
    EQUAL = "equal"  # all members hold equal data, with a quorum: core/proof/agreement.py
    NODE = "node"  # the worker has restarted, and its Node is Ready with a renewed lease


class Query(Frozen):
    """A read-only command on one host."""

    host: str
    call: Call


class Probe(Frozen):
    """A condition to check: queries on hosts, and a judge that evaluates their responses.

    Attributes:
        looks: The queries.
        wait_s: How long the condition may take to become true.
        dwell_s: How long the condition must stay true.
        since: The phase from whose barrier ``dwell_s`` is counted, if the current attempt has passed that barrier.
        poll_s: The interval between checks.
        in_turn: Whether members are hashed one at a time, because hashing blocks writes (see `engine.probes`).
        expect: The values that the judge compares the responses with.
    """

    looks: tuple[Query, ...]
    judge: Judge = Judge.EXIT
    wait_s: float = 0.0
    dwell_s: float = 0.0
    since: PhaseName | None = None
    poll_s: float = 0.3
    in_turn: bool = False
    expect: dict[str, str] = Field(default_factory=dict)


class Step(Frozen):
    """One action on one host, with the probes that guard it and verify it.

    Attributes:
        id: The step's name and host, as ``phase.verb/host``.
        act: The action.
        requires: A precondition that an earlier barrier has established. It is checked again only if time has passed
            since then: in a resumed run, or after a pause.
        done_if: The probe that checks whether the step is done.
        rerunnable: Whether a later attempt may repeat the action after it died. Such an action is idempotent or writes
            to a fresh name.
        in_turn: Whether the step waits for its turn in a phase with `Order.STAGGERED`.
        repairs: Whether the step repairs the result of an earlier phase. It is skipped if no time has passed since.
        undo: How the step is undone, in words for readers of the plan.
    """

    id: str
    host: str
    title: str
    act: Action
    requires: Probe | None = None
    done_if: Probe | None = None
    rerunnable: bool = False
    in_turn: bool = False
    repairs: bool = False
    undo: str = ""

    @property
    def name(self) -> str:
        """The id without the host. It is also the name of the step's marker directory on the host."""
        return self.id.split("/", 1)[0]


class Order(StrEnum):
    """How the steps of a phase are scheduled across hosts."""

    PARALLEL = "parallel"  # all hosts at once; the steps of one host one after another
    STAGGERED = "staggered"  # ``in_turn`` steps host by host, each once the previous is done, has failed or is slow
    SEQUENCE = "sequence"  # host by host, in the order of the steps
    ROLLING = "rolling"  # batch by batch, until too many steps have failed


class Phase(Frozen):
    """A group of steps, followed by a barrier that all masters must pass before the next phase starts.

    Attributes:
        batch: The number of steps that run at once with `Order.ROLLING`.
        max_failures: The number of failed steps that `Order.ROLLING` tolerates.
        requires: A precondition that earlier phases have established. It is checked before the first step, under the
            same rules as a step's ``requires``.
        barrier: The probe that checks that every master is done.
        destructive: Whether the phase is past the point of no return.
        by_quorum: Whether a quorum may go through the phase without a late master (see `core.plans.late`).
    """

    name: PhaseName
    title: str
    steps: tuple[Step, ...] = ()
    order: Order = Order.PARALLEL
    batch: int = 1
    max_failures: int = 0
    requires: Probe | None = None
    barrier: Probe | None = None
    destructive: bool = False
    by_quorum: bool = False
    note: str = ""


class MasterFacts(Frozen):
    """The facts of one master that the plan depends on. If one of them changes, a saved plan is stale."""

    host: str
    member: str
    peer_url: str
    initial_cluster: dict[str, str]
    token: str
    data: str
    member_path: str
    manifest_sha256: str
    units_sha256: str
    etcd_version: str = ""
    cluster_id: str = ""
    members: tuple[str, ...] = ()  # peer URLs in the running cluster, also of members that have not started yet


class Estimate(Frozen):
    """The estimated bytes to upload and to keep on the hosts, and the estimated outage and total duration."""

    upload_bytes: int
    kept_bytes: int
    outage_s: int
    total_s: int


class Plan(Frozen):
    """Everything that a run will do, as data. A run executes its plan and nothing else.

    Attributes:
        undoes: The run that this plan undoes, finishes or takes over.
        token: The etcd cluster token of the manual strategy.
        bump: The revision bump of the manual strategy, if there is one.
        members: The peer URLs of the restored cluster's members, by member name.
        relay: How the masters can send files to each other, if that was examined.
        lost: What the run will lose, in words for the operator.
        volumes: The persistent volumes in the snapshot.
        files: The text of every script that the plan runs, by file name.
    """

    format: int = PLAN_FORMAT
    kind: PlanKind
    undoes: str = ""
    strategy: StrategyName = "aided"
    token: str = ""
    tool: ToolFile | None = None
    bump: Bump | None = None
    members: dict[str, str] = Field(default_factory=dict)
    relay: Relay | None = None
    run: str
    made_at_utc: str
    tool_version: str
    tool_build: str = ""
    inventory: Inventory
    snapshot: SnapshotFacts | None = None
    snapshot_path: str = ""
    inventory_path: str = ""
    facts: tuple[MasterFacts, ...] = ()
    overrides: tuple[str, ...] = ()
    host_keys: dict[str, str] = Field(default_factory=dict)
    findings: tuple[Finding, ...] = ()
    lost: tuple[str, ...] = ()
    cost: Cost | None = None
    volumes: tuple[Volume, ...] = ()
    estimate: Estimate
    files: dict[str, str]
    phases: tuple[Phase, ...]
    _stored: bytes = PrivateAttr(b"")

    @property
    def text(self) -> bytes:
        """The plan as it is stored: the bytes that it was read from, or else its canonical JSON."""
        return self._stored or canonical_json(self).encode()

    @property
    def sha256(self) -> str:
        """The sha256 of the stored plan, which identifies it."""
        return hashlib.sha256(self.text).hexdigest()

    @property
    def made_by(self) -> str:
        """The release that made the plan."""
        return f"orchestrator {self.tool_version}{f' (build {self.tool_build})' if self.tool_build else ''}"

    @property
    def can_run(self) -> bool:
        """Whether this release can run the plan's steps."""
        return self.format != MIGRATED_FORMAT

    def with_stored_bytes(self, text: bytes) -> Self:
        """Return a copy that remembers the bytes it was read from. Hosts and journals identify it by their sha256."""
        plan = self.model_copy()
        plan._stored = b"" if text == self.text else text
        return plan

    def model_copy(self, *, update: Mapping[str, Any] | None = None, deep: bool = False) -> Self:
        """Return a copy. The stored bytes do not describe a changed plan, so a copy drops them."""
        plan = super().model_copy(update=update, deep=deep)
        plan._stored = b""
        return plan

    @property
    def masters(self) -> tuple[str, ...]:
        """The names of the masters that take part in the run."""
        return tuple(host.name for host in self.inventory.masters)

    @property
    def is_undo(self) -> bool:
        """Whether the plan undoes or finishes another run. A restore that takes over from another run does neither."""
        return bool(self.undoes) and self.kind != "restore"

    @property
    def had_quorum(self) -> bool:
        """Whether the cluster had a quorum when the plan was made."""
        safeguard = self.phase(PhaseName.SAFEGUARD)
        takes_snapshot = safeguard is not None and bool(safeguard.steps)
        return takes_snapshot or any(finding.name == "quorum-healthy" for finding in self.findings)

    @property
    def predicted_ids(self) -> ClusterIds:
        """The cluster and member ids after the restore, computed from the peer URLs and the cluster token.

        The token is the run's own if it has one, and otherwise the one in the manifests.
        """
        token = self.token or next((fact.token for fact in self.facts), "")
        return predict_ids({name: urls.split(",") for name, urls in self.members.items()}, token)

    @property
    def restored(self) -> RestoredState | None:
        """The state that every member must report after the restore, or None for a plan without a snapshot."""
        if self.snapshot is None:
            return None
        return restored_state(self.snapshot, self.bump)

    def phase(self, name: PhaseName) -> Phase | None:
        """Return the phase with this name, or None if the plan has none."""
        return next((phase for phase in self.phases if phase.name is name), None)

    def command(self, call: Exec | Script | Hook) -> Command:
        """Return the command that runs ``call``. A script's text comes from this plan."""
        if isinstance(call, Script):
            return call.command(self.files[call.file])
        argv = call.command_line if isinstance(call, Hook) else call.argv
        return Command(argv, timeout_s=call.timeout_s, leaves_daemon=call.leaves_daemon)


class ToolFile(Frozen):
    """An etcd or etcdutl binary that the operator supplies. ``version`` is empty if it does not run on the laptop."""

    path: str
    sha256: str
    size_bytes: int
    version: str = ""
