"""The plan and its parts: phases, steps, actions and probes.

Values that are stored in files are frozen pydantic models. Values that exist only in memory are frozen dataclasses.
"""

import hashlib
from collections.abc import Mapping
from copy import replace
from enum import StrEnum
from functools import cached_property
from posixpath import dirname
from typing import Annotated, Any, Literal, Self, override

from pydantic import Field, GetCoreSchemaHandler, computed_field
from pydantic_core import CoreSchema, core_schema

from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.applications import Applications, MovedDisk, Protection, ProtectiveWrite, needs_copy
from orchestrator.core.model.baseline import Baseline
from orchestrator.core.model.call import Call, Exec, Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.copy_edits import ordered_writes
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.frozen_text import LEFT_OUT_WARNINGS
from orchestrator.core.model.hooks import PLAN_PATH_ENV, WHOLE_PLAN_FILE, Hook, LocalHook, command_line
from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.core.model.leaders import Leader
from orchestrator.core.model.losses import LossReason, PlannedLoss
from orchestrator.core.model.new_master import NewMasterSettings
from orchestrator.core.model.outcome import Command
from orchestrator.core.model.packed_plan import (
    MAX_PLAIN_HOSTS,
    MAX_PLAN_BYTES,
    PACKED_KEY,
    check_readable_parts,
    collapse,
    decompress,
    expand,
    is_credible,
    is_expanded,
    pack,
    unpack,
    with_whole_plan,
)
from orchestrator.core.model.parking import Parking
from orchestrator.core.model.placement import Placement
from orchestrator.core.model.rebuild import Rebuild, RebuiltHost
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.core.model.restored_state import RestoredState, restored_state, tool_bump
from orchestrator.core.model.settings import ManifestChange, PlannedSettings
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.text import format_size, pluralize
from orchestrator.core.transfer.relay import Relay
from orchestrator.etcd.details import Bump
from orchestrator.etcd.ids import ClusterIds, predict_ids
from orchestrator.etcd.snapshot import SnapshotFacts, migrate_secret_keys
from orchestrator.formats import FormatError, load_stored, validate_stored
from orchestrator.frozen import Frozen, canonical_json, canonical_text
from orchestrator.kubernetes.volumes import Volume
from orchestrator.parse_limit import estimate_model_memory, longest_text_within

PLAN_FORMAT = 20
"""The format number of the plans that this release writes.

Format 2 adds the host role `skipped` and the steps `commit.disarm`, `api.wait` and `api.controllers`.
Format 3 adds ``replay`` and ``wal_hint``; older plans need no migration.
Format 4 adds ``settings``, ``newcomer`` and the step `api.leases`. An older release that undid such a run would leave
the manifests behind.
Format 5 adds ``applications``, ``protection`` and ``rebuild``.
Format 6 adds ``parking``, ``copied_from``, and more kinds of effects and writes. An older release that resumed such a
run would leave the pods parked.
Format 7 adds ``host_volumes``, and packs the plan of a large cluster (see `core.model.packed_plan`).
Format 8 adds to ``rebuild`` how load balancers, kubeconfigs and kubelet's settings are adapted, and which static pods
must run. An older release would derive other files from the archive. It also adds ``identity_path``.
Format 9 adds the applications' leaders, with their effects and writes. An older release would not check them again.
It also saves a packed plan in its expanded form, and identifies the plan by the hash of that form.
Format 10 adds ``default_writes``, and ``addresses`` and ``keeps_status`` in ``parking``. An older release could not
repeat the copy of the snapshot.
Format 11 adds the effect `resize-reverted`, and an effect's ``pods``.
Format 12 adds the applications' moved disks, with the write `renew-attachment` and the effect `disk-orphaned`.
Format 13 lets a rollback have a ``snapshot``. An older release would take it for one that leaves no quorum.
Format 14 adds ``keeps_gates`` in ``parking``. An older release could not repeat the copy of the snapshot.
Format 15 adds ``placement``, and ``nodes_since`` in ``parking``. An older release could not repeat the copy either.
Format 16 adds more kinds of writes and facts to ``placement``.
Format 17 has all protective writes in ``protection``, and drops ``default_writes``, ``keeps_status`` and
``keeps_gates``. It adds the applications' ``restored``, and ``jobs_since`` and ``volumes_since`` in ``parking``.
Format 18 drops ``secret_keys`` from ``snapshot`` and ``copied_from``.
Format 19 adds ``baseline``, the claim phase's ``queries``, a pause's ``is_recorded``, the estimate's ``copy_s``,
the protection's ``keys``, the applications' evidence about Jobs and webhooks, and more kinds of writes.
Format 20 adds the reasons of effects and losses, the narrow roles of CronJobs, and more facts about a skipped run.
"""
_FIRST_PACKED_FORMAT = 7
_FIRST_EXPANDED_FORMAT = 9
_MAX_OLDER_LOSSES = 10_000
"""Migrating more would take memory that `estimate_plan_memory` does not count."""
ALL_HOST_VOLUMES = "*"
"""As a script's value `host_volumes`, this stands for the plan's ``host_volumes``."""
MIGRATED_FORMAT = 0
"""The format number of a plan that was converted from the layout of the first release.

Such a plan can be shown and its run can be undone, but the plan is never executed or stored.
"""
StrategyName = Literal["aided", "manual"]
"""Who restores the snapshot: the distribution's agent (`aided`), or this tool with etcdutl (`manual`)."""
_ARGUMENT_NAMES = {
    "keep.sh": ("member", "kept"),
    "aside.sh": ("member", "kept"),
    "swap.sh": ("data", "member", "kept", "aside"),
    "hosts.sh": ("verb", "hosts"),
}
"""The names for each script's positional arguments in the first release. Only those that are still read are named."""


class PlanKind(StrEnum):
    """The command for which a plan was made."""

    RESTORE = "restore"
    WORKERS = "workers"  # `restart-workers`
    JOIN = "join"
    SCHEDULE = "schedule"  # `backup schedule`
    PUT_BACK = "put-back"
    ABORT = "abort"
    ROLLBACK = "rollback"
    FINISH = "finish"
    UNLOCK = "unlock"

    @property
    def can_roll_back(self) -> bool:
        """Whether `abort` and `rollback` apply to such a run."""
        return self in (PlanKind.RESTORE, PlanKind.PUT_BACK)

    @property
    def reverts_a_run(self) -> bool:
        return self in (PlanKind.ABORT, PlanKind.ROLLBACK)

    @property
    def keeps_data(self) -> bool:
        """Whether such a run may leave old data or files on the masters, until `finish` deletes them."""
        return self.can_roll_back or self.reverts_a_run or self is PlanKind.JOIN

    @property
    def replaces_data(self) -> bool:
        """Whether such a run replaces the data of every etcd member."""
        return self in (PlanKind.RESTORE, PlanKind.ROLLBACK)

    @property
    def restarts_cluster(self) -> bool:
        """Whether the whole control plane may be down until such a run has started it."""
        return self is PlanKind.RESTORE or self.reverts_a_run

    @classmethod
    def __get_pydantic_core_schema__(cls, source: type, handler: GetCoreSchemaHandler) -> CoreSchema:
        # The published schemas list the values in place. Pydantic would move an enum to a definition of its own.
        values = core_schema.literal_schema([kind.value for kind in cls])
        return core_schema.no_info_after_validator_function(cls, values)


# --- Actions, queries and probes -------------------------------------------------------------------------


class Push(Frozen):
    """An action that copies a file to the host, from the laptop or from another host.

    Attributes:
        source_host: The host that has the file, or empty if the file is on the laptop.
        source_path: The path of the file on ``source_host``.
        path: The destination on the step's host.
        sha256: The file's hash, or empty if that is unknown at planning time. The copy is then compared with its
            source.
    """

    kind: Literal["push"] = "push"
    source_host: str = ""
    source_path: str = ""
    path: str
    sha256: str = ""
    size_bytes: int = 0


class Pause(Frozen):
    """An action that waits for the operator to confirm ``question``, at a prompt or with the option ``answer_flag``.

    Attributes:
        is_recorded: Whether the masters record that the run has reached the pause. False before format 19.
    """

    kind: Literal["pause"] = "pause"
    question: str
    answer_flag: str
    is_recorded: bool = False


class Reboot(Frozen):
    """An action that reboots the host. It is complete when the boot id has changed.

    Attributes:
        script: Stops the host's pods, and then reboots it. Only a plan without this script runs ``argv`` directly.
    """

    kind: Literal["reboot"] = "reboot"
    script: Script | None = None
    argv: tuple[str, ...] = ("systemctl", "reboot")
    timeout_s: float = 60.0

    @property
    def call(self) -> Exec | Script:
        return self.script or Exec(argv=self.argv, timeout_s=self.timeout_s)


Action = Annotated[Exec | Script | Push | Pause | Hook | LocalHook | Reboot, Field(discriminator="kind")]


class Evaluator(StrEnum):
    """The function in ``core/verification/evaluators.py`` that evaluates the responses to a probe."""

    EXIT = "exit"  # every query exits with 0 for yes, or 1 for no
    STARTED = "started"  # this member responds on its peer port
    MEMBER = "member"  # this member was restored: core/verification/restored.py
    AGREE = "agree"  # all members were restored and agree
    EQUAL = "equal"  # all members hold equal data, with a quorum: core/verification/agreement.py
    NODE = "node"  # the worker has restarted, and its Node is Ready with a renewed lease


class Query(Frozen):
    """A read-only command on one host."""

    host: str
    call: Call


class Probe(Frozen):
    """A condition to check: queries on hosts, and the evaluator (``judge``) of their responses.

    Attributes:
        looks: The queries.
        wait_s: How long the condition may take to become true.
        dwell_s: How long the condition must stay true.
        since: If set, ``dwell_s`` is counted from the barrier of this earlier phase, provided that the current attempt
            has passed that barrier itself.
        poll_s: The interval between checks.
        in_turn: Whether etcd members are hashed one at a time, because hashing blocks writes (see `engine.probes`).
        expect: The values that the evaluator compares the responses with.
    """

    looks: tuple[Query, ...]
    judge: Evaluator = Evaluator.EXIT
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
        title: What the step does, in words for the operator.
        act: The action.
        requires: A precondition that an earlier barrier has established. It is checked again only if it may have
            changed since then, as in a resumed run or after a wait for the operator. With `Order.ROLLING`, it is always
            checked, just before the step's batch.
        done_if: The probe that checks whether the step is done.
        awaits: With `Order.ROLLING`, what the next batch waits for. It starts anyway when the probe times out.
        rerunnable: Whether a later attempt may repeat the action if it failed or was interrupted. Such an action is
            idempotent or writes to a fresh name.
        in_turn: Whether the step waits for its turn in a phase with `Order.STAGGERED`.
        repairs: Whether the step only repairs the result of an earlier phase. Like the check of ``requires``, it is
            skipped unless the hosts may have changed since that phase.
        undo: How the step is undone, in words for readers of the plan.
    """

    id: str
    host: str
    title: str
    act: Action
    requires: Probe | None = None
    done_if: Probe | None = None
    awaits: Probe | None = None
    rerunnable: bool = False
    in_turn: bool = False
    repairs: bool = False
    undo: str = ""

    @property
    def name(self) -> str:
        """The id without the host. The host records the step's start and result in a directory with this name."""
        return self.id.split("/", 1)[0]


class Order(StrEnum):
    """How the steps of a phase are scheduled across hosts."""

    PARALLEL = "parallel"  # all hosts at once; the steps of one host one after another
    STAGGERED = "staggered"  # ``in_turn`` steps go host by host; a host that fails or is slow does not block the next
    SEQUENCE = "sequence"  # host by host, in the order of the steps
    ROLLING = "rolling"  # batch by batch, until too many steps have failed


class Phase(Frozen):
    """A group of steps, followed by a barrier that all masters must pass before the next phase starts.

    Attributes:
        pod_steps: The steps that stop pods and release kubelets. They run beside ``steps``, and an unreachable host
            is reported but does not halt the run (see `engine.pod_steps`).
        queries: In the claim phase, the calls that check that the plan is still safe. In the api phase, those that
            watch and release parked pods; the engine adds the pods that each concerns (see `engine.parked_pods`).
        batch: The number of steps that run at once with `Order.ROLLING`.
        max_failures: The number of failed steps that `Order.ROLLING` tolerates.
        requires: A precondition that earlier phases have established. It is checked before the first step, under the
            same rules as a step's ``requires``.
        barrier: The probe that checks that every master is done.
        destructive: Whether the phase is past the point of no return, after which only a rollback undoes the run.
        by_quorum: Whether a quorum may go through the phase without a master that is unreachable, fails or is too slow
            (see `core.plans.late`).
        note: A remark for readers of the plan, such as why the phase has no steps.
    """

    name: PhaseName
    title: str
    steps: tuple[Step, ...] = ()
    pod_steps: tuple[Step, ...] = ()
    queries: tuple[Query, ...] = ()
    order: Order = Order.PARALLEL
    batch: int = 1
    max_failures: int = 0
    requires: Probe | None = None
    barrier: Probe | None = None
    destructive: bool = False
    by_quorum: bool = False
    note: str = ""

    @property
    def all_steps(self) -> tuple[Step, ...]:
        return (*self.steps, *self.pod_steps)


class MasterFacts(Frozen):
    """The facts of one master on which the plan depends. If one of them changes, a saved plan is stale.

    Attributes:
        member: The name of the etcd member.
        initial_cluster: The peer URLs that etcd's configuration lists, by member name.
        token: The cluster token in etcd's configuration.
        data: The directory or volume that contains etcd's data.
        member_path: The path of etcd's `member` directory.
        manifest_sha256: The hash of etcd's manifest or configuration.
        units_sha256: The hash of the host's relevant systemd unit files.
        cluster_id: The id of the cluster before the run, or empty if it is unknown.
        members: The peer URLs in the running cluster, including those of members that have not started yet.
    """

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
    members: tuple[str, ...] = ()


class Estimate(Frozen):
    """The estimated size and duration of a run.

    Attributes:
        upload_bytes: How much the laptop uploads.
        kept_bytes: The size of the old data that stays on the masters for a rollback.
        outage_s: How long the control plane is down.
        total_s: How long the whole run takes.
        pods_s: The part of the outage in which pods stop, if they use their whole grace periods.
        restart_s: How long one worker takes to restart, or 0 if none restarts or that is unknown.
        copy_s: How long a rollback's copy takes over the measured link. 0 if it is urgent, and before format 19.
    """

    upload_bytes: int
    kept_bytes: int
    outage_s: int
    total_s: int
    pods_s: int = 0
    restart_s: int = 0
    copy_s: int = 0


class Plan(Frozen):
    """Everything that a run will do, as data. A run executes its plan and nothing else.

    Attributes:
        undoes: The id of the run that this plan undoes, cleans up after, or takes over from.
        token: The etcd cluster token of the manual strategy.
        tool: The etcd or etcdutl binary that the operator supplies, if any.
        bump: How far the restore raises etcd's revision, by the restore tool or in the copy of the snapshot.
        members: The peer URLs of the restored cluster's members, by member name.
        relay: How the masters can send files to each other, or None if that was not examined.
        run: The id of the run that executes this plan.
        tool_version: The version of `orchestrator` that made the plan. It is unrelated to ``tool``.
        tool_build: The digest of that version's source code and templates.
        snapshot: The file that the masters get.
        copied_from: If that file is a copy with writes or a revision bump, the snapshot without them.
        snapshot_path: The stored form of ``snapshot_address``, ``archive_address`` and ``returns_to_outage``.
        identity_path: The laptop's file from `--identity`, for the restore that an undo suggests.
        replay: How the snapshot was rolled forward with `--at`, if it was.
        wal_hint: Without `--at`: what `--at end` would save, if the masters' WALs reach past the snapshot.
        settings: How the hosts' settings differ from the snapshot's, and which manifests the restore reverts.
        rebuild: What `--with-secrets` installs, or None without that option.
        newcomer: How the empty machine of a `join` gets its settings.
        facts: The facts of each master on which the plan depends.
        baseline: The data on which the plan is based. Null before format 19, and if the run does not check it again.
        overrides: The names of the preflight checks that the operator has overridden.
        host_keys: The SSH host key of each host at planning time.
        key_fingerprints: The encryption keys of each host at planning time, with which a rollback compares its keys.
        authorities: The cluster's CA bundles, by which a run recognizes a worker that it reaches later.
        findings: The results of the preflight checks.
        losses: What the run will lose, such as data or redundancy.
        cost: The changes to Kubernetes objects since the snapshot, which the restore reverts.
        applications: What the restore does to the applications.
        protection: The writes that protect databases, PVs, disks, Jobs and CronJobs.
        placement: The Nodes and pods that stay where they are, or None if the restore reverts them too.
        parking: Which pods are parked. Without it, every worker stops its newer pods during the outage.
        volumes: The persistent volumes in the snapshot.
        host_volumes: `NAME=PATH` for each volume of the type hostPath. A script whose value `host_volumes` is `*` gets
            all of them.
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
    copied_from: SnapshotFacts | None = None
    snapshot_path: str = ""
    identity_path: str = ""
    replay: ReplayFacts | None = None
    wal_hint: str = ""
    settings: PlannedSettings | None = None
    rebuild: Rebuild | None = None
    newcomer: NewMasterSettings | None = None
    inventory_path: str = ""
    facts: tuple[MasterFacts, ...] = ()
    baseline: Baseline | None = None
    overrides: tuple[str, ...] = ()
    host_keys: dict[str, str] = Field(default_factory=dict)
    key_fingerprints: dict[str, tuple[KeyFingerprint, ...]] = Field(default_factory=dict)
    authorities: tuple[str, ...] = ()
    findings: tuple[Finding, ...] = ()
    losses: tuple[PlannedLoss, ...] = ()
    cost: Cost | None = None
    applications: Applications | None = None
    protection: Protection | None = None
    placement: Placement | None = None
    parking: Parking | None = None
    volumes: tuple[Volume, ...] = ()
    host_volumes: str = ""
    estimate: Estimate
    files: dict[str, str]
    phases: tuple[Phase, ...]

    @computed_field  # type: ignore[prop-decorator]
    @property
    def lost(self) -> tuple[str, ...]:
        """The losses in sentences for the operator."""
        return tuple(loss.describe() for loss in self.losses)

    @cached_property
    def text(self) -> bytes:
        """The plan on the hosts: the bytes that it was read from, or else its canonical JSON, plain or packed."""
        document = self.model_dump(mode="json")
        whole = canonical_text(document).encode()
        if not self.may_be_packed:
            return whole
        packed = canonical_text(pack(document, whole)).encode()
        # A plan of an older format may compress so well that a reader would reject it as a decompression bomb.
        return packed if is_credible(whole, len(packed)) else whole

    @property
    def may_be_packed(self) -> bool:
        return self.format >= _FIRST_PACKED_FORMAT and len(self.inventory.hosts) > MAX_PLAIN_HOSTS

    @property
    def whole_text(self) -> bytes:
        """The plan's JSON with every key in place."""
        return canonical_json(self).encode() if self.may_be_packed else self.text

    @cached_property
    def saved_text(self) -> bytes:
        """The plan in a file on the laptop, where scripts read it."""
        if self.may_be_packed and self.format >= _FIRST_EXPANDED_FORMAT:
            return expand(self.text)
        return self.text

    @cached_property
    def sha256(self) -> str:
        """The hash that identifies the plan. It is that of the saved file, so that a reviewer can compute it."""
        return hashlib.sha256(self.saved_text).hexdigest()

    @property
    def stored_sha256(self) -> str:
        """The hash of the file on the hosts."""
        return hashlib.sha256(self.text).hexdigest()

    @property
    def made_by(self) -> str:
        return f"orchestrator {self.tool_version}{f' (build {self.tool_build})' if self.tool_build else ''}"

    @property
    def can_run(self) -> bool:
        """Whether this release can run the plan's steps."""
        return self.format != MIGRATED_FORMAT

    def with_stored_bytes(self, text: bytes) -> Self:
        """Return a copy that remembers ``text``, the bytes from which the plan was read.

        Hosts and journals identify a plan by the sha256 of those bytes.
        """
        plan = self.model_copy()
        vars(plan)["text"] = text
        return plan

    @override
    def model_copy(self, *, update: Mapping[str, Any] | None = None, deep: bool = False) -> Self:
        """Return a copy without the stored bytes, because those bytes would not describe a changed plan."""
        plan = super().model_copy(update=update, deep=deep)
        for cached in ("text", "saved_text", "sha256", "_steps_by_name"):
            vars(plan).pop(cached, None)
        return plan

    @property
    def masters(self) -> tuple[str, ...]:
        """The names of the masters that take part in the run."""
        return tuple(host.name for host in self.inventory.masters)

    @property
    def manifests(self) -> tuple[ManifestChange, ...]:
        """The manifests that the run replaces with those from the time of the snapshot."""
        if self.settings is None or self.is_undo:
            return ()
        hosts = {host.name for host in self.inventory.hosts_to_stop}
        return tuple(change for change in self.settings.manifests if change.host in hosts)

    @property
    def rebuilt_hosts(self) -> dict[str, RebuiltHost]:
        """The hosts on which this run installs archived files."""
        if self.rebuild is None or self.is_undo:
            return {}
        hosts = {host.name for host in self.inventory.hosts_to_stop}
        return {name: host for name, host in self.rebuild.hosts.items() if name in hosts}

    @property
    def rebuilds_quorum(self) -> bool:
        """Whether the masters that keep their files are too few for a quorum."""
        if not self.rebuilt_hosts:
            return False
        others = set(self.masters) - set(self.rebuilt_hosts)
        return not self.inventory.is_majority(len(others))

    def pushed_manifest(self, push: Push) -> ManifestChange | None:
        return next((change for change in self.manifests if change.sha256 == push.sha256), None)

    @property
    def is_undo(self) -> bool:
        """Whether the plan undoes or finishes another run. A restore that takes over from another run does neither."""
        return bool(self.undoes) and self.kind is not PlanKind.RESTORE

    @property
    def is_optional_copy(self) -> bool:
        """Whether no disk, primary or PV depends on this rollback's copy, so that a plain rollback would do."""
        return self.is_edited_rollback and not needs_copy(self.protective_writes)

    @property
    def is_edited_rollback(self) -> bool:
        """Whether this rollback restores an edited copy of the set-aside data, instead of renaming that data."""
        return self.kind is PlanKind.ROLLBACK and self.snapshot is not None

    @property
    def restores_snapshot(self) -> bool:
        return self.kind is PlanKind.RESTORE or self.is_edited_rollback

    @property
    def snapshot_address(self) -> str:
        """Where the snapshot, or the base of its replay, was read. An undo may have that of the undone restore."""
        return "" if self.kind is PlanKind.PUT_BACK else self.snapshot_path

    @property
    def archive_address(self) -> str:
        """Where the secrets archive of a `put-back` or a rebuild was read."""
        if self.kind is PlanKind.PUT_BACK:
            return self.snapshot_path
        return self.rebuild.archive if self.rebuild else ""

    @property
    def returns_to_outage(self) -> bool:
        """Whether this undoes a restore that the cluster still needs. Only then does an undo remember the snapshot."""
        return self.kind.reverts_a_run and bool(self.snapshot_path) and not self.is_edited_rollback

    @property
    def leaves_no_quorum(self) -> bool:
        """Whether this is an abort or a rollback after which no API server can become ready."""
        if not self.kind.reverts_a_run:
            return False
        if self.returns_to_outage or self.inventory.has_too_few_masters:
            return True
        # The rebuilt masters lose their files again. The others may be too few, as after `rollback --without`.
        if self.kind is PlanKind.ROLLBACK and self.rebuild:
            return not self.inventory.is_majority(len(set(self.masters) - set(self.rebuild.hosts)))
        return False

    def steps_named(self, *names: str) -> list[Step]:
        """Return the steps with these names from all phases, pod steps included."""
        numbered = [*self._steps_by_name.get(name, ()) for name in set(names)]
        return [step for _, step in sorted(numbered)]

    @cached_property
    def _steps_by_name(self) -> Mapping[str, list[tuple[int, Step]]]:
        """The steps of each name, with their positions in the plan."""
        steps: dict[str, list[tuple[int, Step]]] = {}
        for position, step in enumerate(step for phase in self.phases for step in phase.all_steps):
            steps.setdefault(step.name, []).append((position, step))
        return steps

    def steps_in(self, name: PhaseName) -> tuple[Step, ...]:
        """Return the steps of a phase, which the plan may lack."""
        phase = self.phase(name)
        return phase.steps if phase else ()

    @property
    def had_quorum(self) -> bool:
        """Whether the cluster had a quorum when the plan was made."""
        takes_snapshot = bool(self.steps_in(PhaseName.SAFEGUARD))
        return takes_snapshot or any(finding.name == Check.QUORUM_HEALTHY for finding in self.findings)

    @property
    def loses_savable_writes(self) -> bool:
        """Whether to recommend `--at end`.

        Not if the cluster has a quorum, or may have had one before the run that this plan takes over: then the restore
        is meant to undo something, and the end of the WAL contains it.
        """
        return bool(self.wal_hint) and not self.had_quorum and not self.undoes

    @property
    def predicted_ids(self) -> ClusterIds:
        """The cluster and member ids after the restore, computed from the peer URLs and the cluster token.

        The token is the plan's ``token`` if that is set, and otherwise the token in etcd's configuration.
        """
        token = self.token or next((fact.token for fact in self.facts), "")
        return predict_ids({name: urls.split(",") for name, urls in self.members.items()}, token)

    @property
    def restored(self) -> RestoredState | None:
        """The state that every member must report after the restore, or None for a plan without a snapshot."""
        if self.snapshot is None:
            return None
        return restored_state(self.snapshot, self.bump)

    @property
    def writes(self) -> tuple[ProtectiveWrite, ...]:
        """The changes to objects in the copy of the snapshot, in order."""
        parking = self.parking if self.snapshot else None  # a plain rollback only releases pods
        return ordered_writes(self.placement, self.protective_writes, parking)

    @property
    def protective_writes(self) -> tuple[ProtectiveWrite, ...]:
        return self.protection.writes if self.protection else ()

    @property
    def leaders(self) -> tuple[Leader, ...]:
        if self.applications is None:
            return ()
        return self.applications.leaders or ()

    @property
    def moved_disks(self) -> tuple[MovedDisk, ...]:
        return self.applications.moved_disks if self.applications else ()

    @property
    def is_bump_in_copy(self) -> bool:
        if self.snapshot is None or self.copied_from is None or self.bump is None:
            return False
        return tool_bump(self.snapshot, self.bump) is None

    @property
    def has_copy(self) -> bool:
        """Whether the masters get a copy of the snapshot, with writes or a revision bump."""
        return self.copied_from is not None

    @property
    def original_snapshot(self) -> SnapshotFacts | None:
        """The snapshot that the operator chose, without what the copy adds."""
        return self.copied_from or self.snapshot

    def phase(self, name: PhaseName) -> Phase | None:
        return next((phase for phase in self.phases if phase.name is name), None)

    def command(self, call: Exec | Script | Hook) -> Command:
        """Return the command that runs ``call``. A script's text comes from this plan."""
        if isinstance(call, Script):
            return self._with_host_volumes(call).command(self.files[call.file])
        if isinstance(call, Hook):
            argv = self._hook_argv(call)
            return Command(argv, timeout_s=call.timeout_s, leaves_daemon=call.leaves_daemon, is_hook=True)
        return Command(call.argv, timeout_s=call.timeout_s, leaves_daemon=call.leaves_daemon)

    def _with_host_volumes(self, script: Script) -> Script:
        if script.values.get("host_volumes") != ALL_HOST_VOLUMES:
            return script
        return replace(script, values={**script.values, "host_volumes": self.host_volumes})

    def _hook_argv(self, hook: Hook) -> tuple[str, ...]:
        """Return the command line of a hook on a master. A hook reads the same keys in a cluster of any size."""
        if not self.may_be_packed or PLAN_PATH_ENV not in hook.env:
            return hook.command_line
        path = hook.env[PLAN_PATH_ENV]
        whole_path = f"{dirname(path)}/{WHOLE_PLAN_FILE}"
        return with_whole_plan(path, whole_path, command_line(hook.argv, hook.env | {PLAN_PATH_ENV: whole_path}))


class ToolFile(Frozen):
    """An etcd or etcdutl binary that the operator supplies. ``version`` is empty if the laptop cannot run it."""

    path: str
    sha256: str
    size_bytes: int
    version: str = ""


def describe_additions(writes: int, *, has_bump: bool) -> str:
    """Describe what was added to the copy of a snapshot, such as `the revision bump and 3 writes`."""
    additions = ["the revision bump"] if has_bump else []
    if writes:
        additions.append(pluralize(writes, "write"))
    return " and ".join(additions)


def parse_plan(text: bytes) -> Plan:
    """Parse a stored plan. The result remembers the original bytes, whose hash identifies it. Raises FormatError."""
    document = load_stored(text, PLAN_FORMAT)
    if PACKED_KEY in document:
        packed = document
        document = load_stored(unpack(packed, len(text)), PLAN_FORMAT)
        check_readable_parts(packed, document, Plan.model_fields)
        if is_expanded(packed):
            text = collapse(packed, document)
    try:
        if document["format"] == 1 and "members" not in document:  # the first release's format 1 had no `members`
            _migrate(document)
        _migrate_protection(document)
        _migrate_losses(document)
        migrate_secret_keys(document.get("snapshot"))
        migrate_secret_keys(document.get("copied_from"))
    except (KeyError, TypeError, AttributeError) as error:
        raise FormatError("damaged: a part of the plan is missing or has the wrong type") from error
    return validate_stored(Plan, document).with_stored_bytes(text.strip())


def fits_in_memory(text: bytes, max_bytes: int) -> bool:
    """Return whether a stored plan can be parsed with this much memory. Raises FormatError."""
    if estimate_model_memory(text) > max_bytes:
        return False
    return estimate_plan_memory(text, longest_text_within(max_bytes)) <= max_bytes


def estimate_plan_memory(text: bytes, max_whole_bytes: int = MAX_PLAN_BYTES) -> int:
    """Estimate the memory needed to parse a stored plan, which is unpacked up to a limit. Raises FormatError."""
    document = load_stored(text, PLAN_FORMAT)
    whole = b""
    if PACKED_KEY in document:
        whole, _ = decompress(document, max_whole_bytes)
    return estimate_model_memory(text) + estimate_model_memory(whole)


def read_back_fault(plan: Plan, max_bytes: int = MAX_PLAN_BYTES) -> str | None:
    """Return why the stored plan could not be read again, as the rest of "it would be ...", or None if it could."""
    if len(plan.saved_text) > max_bytes:
        return f"too large: {format_size(len(plan.saved_text))}, and the limit is {format_size(max_bytes)}"
    try:
        parse_plan(plan.text)
    except FormatError as error:
        return str(error)
    return None


def _migrate_protection(plan: dict[str, Any]) -> None:
    """Convert the edits of a plan before format 17 in place.

    This tests the shape, because `resume --without` stores an older plan under the newest number.
    """
    snapshot = plan.get("snapshot")
    protection = plan.get("protection")
    if snapshot is None:
        plan["protection"] = None  # an undo had that of the restore which it undid
    elif writes := plan.get("default_writes"):
        plan["protection"] = {"base_sha256": plan["copied_from"]["sha256"], "writes": writes}
    elif protection and protection["writes"] and not plan.get("copied_from"):  # format 5 described only the copy
        plan["copied_from"] = snapshot | {"sha256": protection["base_sha256"], "revision": snapshot["revision"] - 1}


def _migrate_losses(plan: dict[str, Any]) -> None:
    """Convert the sentences of a plan before format 20 in place. `resume --without` replaces the exclusions."""
    if "losses" in plan:
        return
    sentences = plan.get("lost", [])
    if len(sentences) > _MAX_OLDER_LOSSES:
        raise FormatError(f"damaged: it has more than {_MAX_OLDER_LOSSES:,} losses")
    plan["losses"] = []
    for sentence in sentences:
        is_exclusion = any(part in sentence for part in LEFT_OUT_WARNINGS)
        plan["losses"].append({"reason": LossReason.EXCLUDED_MASTERS if is_exclusion else None, "what": sentence})


def _migrate(plan: dict[str, Any]) -> None:
    """Convert a plan of the first release in place, far enough that the plan can be shown and its changes undone.

    That release is named after its commit. No other release's plans have a different layout.
    """
    steps = [*phase["steps"] for phase in plan["phases"]]
    for action in (step["act"] for step in steps if step["act"]["kind"] == "script"):
        action["values"] = dict(zip(_ARGUMENT_NAMES.get(action["file"], ()), action["args"], strict=False))
    member_paths = {
        step["host"]: step["act"]["values"]["member"] for step in steps if "member" in step["act"].get("values", ())
    }
    masters = plan["facts"]
    for master in masters:
        master["member_path"] = member_paths.get(master["host"], f"{master['data']}/member")
    listed = {name: url for master in masters for name, url in master["initial_cluster"].items()}
    plan["members"] = listed | {master["member"]: master["peer_url"] for master in masters}
    plan["kind"] = "join" if plan["kind"] == "reinit" else plan["kind"]
    plan["format"] = MIGRATED_FORMAT
