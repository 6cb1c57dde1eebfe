"""The pydantic models of the inventory file as the operator writes it, one for each kind of mapping.

The class docstrings and field descriptions are published in the JSON Schema and in the reference.
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import Annotated, Literal

from pydantic import BeforeValidator, Discriminator, Field, Tag

from orchestrator.core.inventory.document import as_whole_number
from orchestrator.core.inventory.values import (
    Address,
    Argv,
    Batch,
    Boolean,
    Bump,
    DistributionName,
    HostKey,
    HostPath,
    Jump,
    LaptopPath,
    Name,
    Port,
    Seconds,
    UnitName,
    UserName,
    WholeNumber,
)
from orchestrator.frozen import Frozen


class Sudo(StrEnum):
    """How to become root.

    With `auto`, a user other than root tries `sudo -n`, and then sudo with a password for that host. `password` does
    the same, but all hosts with this setting share one password. `never` does not use sudo.
    """

    AUTO = "auto"
    NEVER = "never"
    PASSWORD = "password"  # noqa: S105 - a way to become root, not a secret


class Volumes(StrEnum):
    """Whether a restore pauses for the operator to restore the persistent volumes, or leaves them unchanged."""

    PAUSE = "pause"
    NONE = "none"


class LateMaster(StrEnum):
    """Whether to wait for a master that does not start with the others, or continue if they form a quorum."""

    WAIT = "wait"
    QUORUM = "quorum"


class HookPlace(StrEnum):
    """Where a hook runs: once on the operator's laptop, or as root on every master."""

    LAPTOP = "laptop"
    MASTERS = "masters"


class Restart(StrEnum):
    """How a worker is restarted after the restore.

    `reboot` reboots the machine. `pods` restarts its services and the containers of its pods. `services` restarts only
    the services, and stops the pods that are not in the snapshot. `if-needed` does that only where kubelet is slow
    to see the restored data. `none` does not touch any worker.
    """

    REBOOT = "reboot"
    PODS = "pods"
    SERVICES = "services"
    IF_NEEDED = "if-needed"
    NONE = "none"

    @property
    def is_kubelet_only(self) -> bool:
        return self in (Restart.SERVICES, Restart.IF_NEEDED)

    @property
    def stops_pods(self) -> bool:
        return self in (Restart.PODS, Restart.REBOOT)


class Units(Frozen):
    """Names of the systemd units."""

    kublr: UnitName = Field(default="kublr", description="Kublr's agent; it starts kubelet and runtime.")
    kubelet: UnitName = Field(
        default="kubelet", description="The kubelet. Default: kubelet, or kublr-kubelet with kublr."
    )
    runtime: UnitName = Field(
        default="containerd", description="The container runtime. Default: the one that runs the host's pods."
    )
    runtime_socket: UnitName = Field(default="docker.socket", description="The socket that can start the runtime.")
    etcd: UnitName = Field(
        default="etcd", description="etcd, if it runs as a unit (distributions systemd and kubeadm)."
    )
    api_server: UnitName = Field(
        default="kube-apiserver", description="The API server (distribution systemd), if a unit runs it."
    )
    controller_manager: UnitName = Field(
        default="kube-controller-manager", description="The controller-manager (distribution systemd)."
    )
    scheduler: UnitName = Field(default="kube-scheduler", description="The scheduler (distribution systemd).")


class Paths(Frozen):
    """Paths on the hosts. Each must be absolute, without `.`, `..`, spaces or a trailing slash."""

    state: HostPath = Field(default="/var/lib/orchestrator", description="The orchestrator's state directory.")
    kublr: HostPath = Field(default="/opt/kublr/bin/kublr", description="The Kublr binary.")
    manifests: HostPath = Field(
        default="/etc/kubernetes/manifests", description="Directory of the static pod manifests."
    )
    data: HostPath | None = Field(
        default=None, description="etcd's data volume, or its directory in it. Default: found on the host."
    )
    hosts: HostPath = Field(default="/etc/hosts", description="The hosts file.")
    units: HostPath = Field(default="/etc/systemd/system", description="systemd's unit directory, for drop-ins.")
    certificates: HostPath | None = Field(
        default=None, description="Root of etcd's certificates. Default: found in the manifest."
    )
    kubeconfig: HostPath = Field(
        default="/etc/kubernetes/admin.conf",
        description="A kubeconfig with a certificate or token, used on hosts with an API server to verify the API. "
        "If the default is missing, another one on the host is used.",
    )


class Settings(Frozen):
    """How to reach a host, and the names of its units and paths.

    A host's own settings override those of its group, which override the defaults.
    """

    port: Port | None = Field(default=None, description="TCP port of sshd. Default: from ssh_config, else 22.")
    user: UserName | None = Field(
        default=None, description="Login name. Default: from ssh_config, else the laptop's user."
    )
    key: LaptopPath | None = Field(
        default=None,
        description="Private key file on the laptop, relative to this file. Keys of the ssh-agent are tried too.",
    )
    jump: Jump = Field(default=None, description="Name of the bastion to connect through, or none.")
    sudo: Sudo = Field(default=Sudo.AUTO, description="How to become root. Hosts with `password` share one password.")
    host_key: tuple[HostKey, ...] = Field(
        default=(), description="The only host keys to accept: SHA256 fingerprints or public key lines."
    )
    known_hosts: tuple[LaptopPath, ...] = Field(
        default=(), description="Additional known_hosts files on the laptop, relative to this file."
    )
    config: LaptopPath | None = Field(
        default=None, description="ssh_config file on the laptop, relative to this file, or none."
    )
    units: Units = Field(default_factory=Units, description="Names of the systemd units.")
    paths: Paths = Field(default_factory=Paths, description="Paths on the host.")


class HostDeclaration(Settings):
    """One host: its address and its own settings."""

    address: Address = Field(description="IP address or DNS name that the laptop (or bastion) connects to.")
    node: Name | None = Field(default=None, description="Name of its Kubernetes Node. Default: found on the host.")
    advertise_address: Address | None = Field(
        default=None,
        description="IP address of etcd and the API server, if `join` sets this machine up with kubeadm. "
        "Default: its old member's address, or else the one from which it reaches the other masters.",
    )


class Group(Frozen):
    """Hosts of one role, with their shared settings."""

    settings: Settings = Field(default_factory=Settings, description="Settings for all hosts of this group.")
    hosts: dict[Name, HostDeclaration] = Field(
        min_length=1,
        description="The hosts, by name.",
        json_schema_extra={"additionalProperties": False},
    )


class WorkerPolicy(Frozen):
    """How the workers are restarted after the restore."""

    batch: Batch = Field(
        default=1,
        description="Number of workers restarted at the same time, or a percentage such as 25%. "
        "Default: 1, or 10% from 20 workers if their pods keep running.",
    )
    restart: Restart = Field(
        default=Restart.IF_NEEDED,
        description="reboot, pods (restart the kubelet and every container), services (the kubelet alone), "
        "if-needed (the kubelet, if it is slow to see the restored data), or none. "
        "Default: if-needed, or services with kublr, or pods without a revision bump.",
    )
    max_failures: WholeNumber = Field(
        default=0,
        ge=0,
        description="Number of failed workers to tolerate. If more fail, no further batch starts. "
        "Default: 0, or 1 per 50 workers if their pods keep running.",
    )
    ready_timeout_s: Seconds = Field(default=600, description="Seconds that a worker may take to become Ready again.")

    def batch_size(self, workers: int) -> int:
        """Return the batch size for this number of workers. A percentage is rounded down, but never below 1."""
        if isinstance(self.batch, int):
            return self.batch
        return max(1, workers * int(self.batch.removesuffix("%")) // 100)


class PodPolicy(Frozen):
    """How pods are stopped, and how long a run waits for them."""

    grace_limit_s: Seconds = Field(
        default=600, description="Seconds after which a stopping pod is killed, even if its grace period is longer."
    )
    ready_timeout_s: Seconds = Field(
        default=120,
        description="Seconds to wait for the pods of restarted workers, before the next batch starts anyway.",
    )
    park: Boolean = Field(
        default=True,
        description="Whether a restored pod is parked (kept Pending) until its replacement pod has terminated. "
        "If false, replacement pods stop during the outage.",
    )
    stop_for_volumes: Boolean = Field(
        default=False,
        description="Whether every pod with a persistent volume stops before the volumes are restored. "
        "Default: true with a pause or a hook.",
    )


class VolumesHook(Frozen):
    """A program that restores the persistent volumes while all masters are down, and one that undoes it."""

    hook: Argv = Field(
        description="Program and arguments, without a shell. The plan shows them, so do not put a secret here."
    )
    on: HookPlace = Field(
        description="laptop: once, on the laptop. masters: on every master at the same time, as root."
    )
    undo: Argv | None = Field(
        default=None,
        description="Program that undoes the hook in an abort or a rollback. Default: you are asked to undo it.",
    )
    timeout_s: Seconds = Field(default=3600, description="Seconds after which the hook or its undo is killed.")
    rerunnable: Boolean = Field(
        default=False, description="Whether the hook or its undo may run again if its result is unknown."
    )


def _volumes_kind(value: object) -> str:
    """Return the tag that tells pydantic whether `policies.volumes` is a hook or a single word such as `pause`."""
    return "[hook]" if isinstance(value, Mapping | VolumesHook) else "[word]"


def _none_if_empty(value: object) -> object:
    """Accept null, which an earlier release's plan has if its inventory lacked the key."""
    return Volumes.NONE if value is None else value


class Policies(Frozen):
    """Decisions that the operator makes in advance."""

    volumes: Annotated[
        Annotated[Volumes, Tag("[word]")] | Annotated[VolumesHook, Tag("[hook]")],
        Discriminator(_volumes_kind),
        BeforeValidator(_none_if_empty),
    ] = Field(default=Volumes.NONE, description="What to do with persistent volumes: pause, none, or a hook.")
    stop_timeout: Seconds = Field(
        default=3,
        description="Seconds after which a hanging API server or controller gets SIGTERM again, then SIGKILL.",
    )
    workers: WorkerPolicy = Field(default_factory=WorkerPolicy, description="How to restart the workers.")
    pods: PodPolicy = Field(default_factory=PodPolicy, description="How to stop pods, and wait for them.")
    late_master: LateMaster = Field(
        default=LateMaster.WAIT,
        description="What the manual strategy does if a master is unreachable during the outage: wait for it, or "
        "continue if the others form a quorum. `resume` restores that master later.",
    )
    notify: Argv | None = Field(
        default=None,
        description="Program on your laptop that runs after each attempt of a run. ORCHESTRATOR_REPORT is the "
        "path of the report (JSON).",
    )
    bump_revision: Bump = Field(
        default="auto",
        description="How much a restore raises the revision, so that clients relist: a number, or off. "
        "auto: 1000000000, or past an earlier bump.",
    )


class InventoryDocument(Frozen):
    """A cluster and the hosts on which its etcd is restored."""

    format: Annotated[Literal[1], BeforeValidator(as_whole_number)] = Field(
        description="Version of this file's format: 1."
    )
    cluster: Name = Field(description="Name of the cluster. You type it to confirm a restore.")
    distribution: DistributionName = Field(description="What runs etcd on the masters.")
    policies: Policies = Field(default_factory=Policies, description="Decisions that a run needs.")
    defaults: Settings = Field(default_factory=Settings, description="Settings for all hosts.")
    masters: Group = Field(description="Every host with an etcd member.")
    workers: Group | None = Field(default=None, description="The other nodes of the cluster.")
    bastions: Group | None = Field(default=None, description="Hosts to connect through (SSH jump hosts).")
    api_servers: Group | None = Field(
        default=None, description="Hosts with an API server but no etcd member. Not allowed with kublr."
    )
