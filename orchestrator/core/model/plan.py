"""The plan and its parts: phases, steps, acts and probes. Pure.

Values that are in files are frozen pydantic models; values that exist only in memory are frozen dataclasses.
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
from orchestrator.core.model.restored import Restored, restored_from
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
"""Marks a plan of release e244001 after its migration. It can be shown and undone, but not run, and is never stored."""
StrategyName = Literal["aided", "manual"]
PlanKind = Literal["restore", "workers", "join", "schedule", "put-back", "abort", "rollback", "finish", "unlock"]


# --- What a host is asked, and what it answers -----------------------------------------------------------


class Push(Frozen):
    """Copy a file to the host: the snapshot from the laptop, or a file from another host.

    ``sha256`` is empty if only the source host knows it; then the copy is compared with the source.
    """

    kind: Literal["push"] = "push"
    source_host: str = ""
    source_path: str = ""
    path: str
    sha256: str = ""
    size_bytes: int = 0


class Pause(Frozen):
    """Wait until the operator says that something outside is done."""

    kind: Literal["pause"] = "pause"
    question: str
    answer_flag: str


class Reboot(Frozen):
    """Restart the machine. The act has ended when the boot id has changed."""

    kind: Literal["reboot"] = "reboot"
    argv: tuple[str, ...] = ("systemctl", "reboot")
    timeout_s: float = 60.0


Action = Annotated[Exec | Script | Push | Pause | Hook | LocalHook | Reboot, Field(discriminator="kind")]


class Judge(StrEnum):
    """Which pure function of ``core/proof/judges.py`` reads the answers to a probe."""

    EXIT = "exit"  # every look exits 0 for yes, 1 for no
    MEMBER = "member"  # this member was restored: core/proof/restored.py
    AGREE = "agree"  # all members were restored and agree
    EQUAL = "equal"  # all members hold equal data, with a quorum: core/proof/agreement.py
    NODE = "node"  # the worker restarted and its Node is Ready by a newer lease


class Query(Frozen):
    """One question to one host."""

    host: str
    call: Call


class Probe(Frozen):
    """A question with a pure judge. It is asked every ``poll_s``, must become true within ``wait_s``, and must stay
    true for ``dwell_s``, counted from the barrier of phase ``since`` if this attempt has passed it. With ``in_turn``,
    members that serve are hashed one after another: see `engine.probes`."""

    looks: tuple[Query, ...]
    judge: Judge = Judge.EXIT
    wait_s: float = 0.0
    dwell_s: float = 0.0
    since: PhaseName | None = None
    poll_s: float = 0.3
    in_turn: bool = False
    expect: dict[str, str] = Field(default_factory=dict)


class Step(Frozen):
    """One act on one host, and the looks that show whether it is done.

    ``id`` is ``phase.verb/host``. ``requires`` must be true before the act. It is asked if time has passed since the
    barrier that showed it: in a resumed run, and after a pause. ``rerunnable``: a later attempt may run the act again
    after it died, because it writes to a fresh name or is idempotent. ``in_turn``: see `Order.STAGGERED`. ``repairs``:
    it repairs the result of an earlier phase; it is skipped if no time has passed since then. ``undo`` is for a reader.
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
        """The part of the id before the host: the name of the step's folder on its host."""
        return self.id.split("/", 1)[0]


class Order(StrEnum):
    PARALLEL = "parallel"  # all hosts at once; the steps of one host one after another
    STAGGERED = "staggered"  # steps ``in_turn`` host by host, each when the former is done, has failed or takes long
    SEQUENCE = "sequence"  # host by host, in the order of the steps
    ROLLING = "rolling"  # batch by batch, within a budget of failures


class Phase(Frozen):
    """Steps, then a barrier. The barrier opens when every master is seen to be done.

    ``requires`` is the result of earlier phases. It is asked before the first step, like a step's own ``requires``.
    ``by_quorum``: a quorum may go through it without a late master, see `core.plans.late`.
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
    """Bytes over the laptop's link, bytes kept on the hosts, seconds of outage, and seconds in total."""

    upload_bytes: int
    kept_bytes: int
    outage_s: int
    total_s: int


class Plan(Frozen):
    """All that a run will do, as data. A run carries out this and nothing else.

    ``undoes`` is the run that this plan undoes, finishes or takes over. ``volumes`` are in the snapshot. ``token`` is
    the cluster token of the manual strategy, ``bump`` its revision bump, if there is one. ``members`` are the peer URLs
    of the members that the restored cluster lists, by name. ``relay`` says how masters can send files to each other, if
    that was examined."""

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
        """The plan's name: the sha256 of its text."""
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
        """Return the plan with the bytes that it was read from. Hosts and journals know a run by their sha256."""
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
        return tuple(host.name for host in self.inventory.masters)

    @property
    def is_undo(self) -> bool:
        """Whether it undoes or finishes another run. A restore that takes over from one does neither."""
        return bool(self.undoes) and self.kind != "restore"

    @property
    def had_quorum(self) -> bool:
        """Whether a quorum answered when the plan was made."""
        safeguard = self.phase(PhaseName.SAFEGUARD)
        takes_snapshot = safeguard is not None and bool(safeguard.steps)
        return takes_snapshot or any(finding.name == "quorum-healthy" for finding in self.findings)

    @property
    def predicted_ids(self) -> ClusterIds:
        """The ids after a restore with the members' peer URLs and this run's cluster token, or the manifests' token."""
        token = self.token or next((fact.token for fact in self.facts), "")
        return predict_ids({name: urls.split(",") for name, urls in self.members.items()}, token)

    @property
    def restored(self) -> Restored | None:
        """What every member shows after the restore; None for a plan without a snapshot."""
        if self.snapshot is None:
            return None
        return restored_from(self.snapshot, self.bump)

    def phase(self, name: PhaseName) -> Phase | None:
        return next((phase for phase in self.phases if phase.name is name), None)

    def command(self, call: Exec | Script | Hook) -> Command:
        """The command of a call of this plan."""
        if isinstance(call, Script):
            return call.command(self.files[call.file])
        argv = call.command_line if isinstance(call, Hook) else call.argv
        return Command(argv, timeout_s=call.timeout_s, leaves_daemon=call.leaves_daemon)


class ToolFile(Frozen):
    """The operator's own etcdutl on the laptop that plans. ``version`` is empty if it does not run there."""

    path: str
    sha256: str
    size_bytes: int
    version: str = ""
