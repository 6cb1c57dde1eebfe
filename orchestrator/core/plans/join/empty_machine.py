"""The plan of a `join` in which kubeadm sets up an empty machine.

The token's secret is generated on a healthy master, the sponsor, and reaches the machine in one file with the shared
keys. So the plan contains neither, and the keys never enter etcd, as they would with `kubeadm --upload-certs`.

A resumed run repeats `kubeadm join` on top of what the last attempt has left. It never resets the machine: its member
may already vote, and in a cluster of two the quorum depends on it.
"""

import hashlib
from collections.abc import Iterator
from dataclasses import dataclass, field

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import Distro, service_name
from orchestrator.core.hosts.join.kubeadm import SHARED_FILES, Replacement, kubectl_values
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.model.call import Exec
from orchestrator.core.model.plan import Order, Phase, Probe, Push, Step
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import PhaseName, StepName, step_name_with_part
from orchestrator.core.plans.api import ApiStartPlanner
from orchestrator.core.plans.join.webhook_pass import WebhookPass
from orchestrator.core.plans.master import Master, RunHost
from orchestrator.core.plans.safeguard import safeguard_phase
from orchestrator.core.plans.steps import (
    claim_phase,
    equal_data_probe,
    make_phase,
    probe_one,
    query_script,
    release_step,
    script_step,
)
from orchestrator.core.text import join_names, printable


@dataclass(frozen=True, slots=True)
class ReplacementPlanner:
    """The planner for one empty machine.

    Attributes:
        peers: The masters that have a quorum.
        settings: kubeadm's configuration and patches. They may hold secrets, so the plan has only their hash.
        ignores_objections: Whether kubeadm's own checks only warn.
    """

    new: Replacement
    peers: tuple[Master, ...]
    distro: Distro
    laptop: str
    settings: bytes = field(repr=False)
    ignores_objections: bool = False
    passing: WebhookPass | None = None

    def phases(self) -> tuple[Phase, ...]:
        masters = (*self.peers, self._joining)
        revoke = script_step(StepName.START_REVOKE, self._sponsor, "revoke the token", self._token, rerunnable=True)
        agreement = equal_data_probe(masters, {"cluster_id": self.new.live.cluster_id}, serving=True)
        readiness = ApiStartPlanner(self.distro, self._sponsor.run).barrier((self._joining,))
        cleanup = map(delete_credentials_step, (self._sponsor, self._joining))
        waits = []
        sweeps = []
        if self.passing:
            waits.append(self.passing.wait_step(self._joining, self._new_login, self.new.node))
            sweeps.append(self.passing.sweep_step(self._sponsor, self._kubectl, [self._joining.name]))
        title = "verify that its API server and controllers are running"
        return (
            claim_phase(masters, self.laptop),
            safeguard_phase(self.peers, self.distro),
            make_phase(PhaseName.STAGE, tuple(self._stage_steps()), title="prepare the machine", order=Order.SEQUENCE),
            Phase(
                name=PhaseName.COMMIT,
                title=f"join the machine with kubeadm, as {self.new.node} at {self.new.address}",
                steps=(*self._retire_steps(), *self._join_steps()),
                order=Order.SEQUENCE,
                destructive=True,
            ),
            make_phase(
                PhaseName.START,
                (revoke, *self._label_steps()),
                title="revoke the token, and verify that all members agree",
                barrier=agreement,
            ),
            make_phase(PhaseName.API, tuple(waits), title=title, barrier=readiness),
            make_phase(PhaseName.RELEASE, (*sweeps, *cleanup, *map(release_step, masters))),
        )

    @property
    def _sponsor(self) -> Master:
        return next(peer for peer in self.peers if peer.name == self.new.sponsor.host)

    @property
    def _joining(self) -> Master:
        return Master(self.new.host, self._sponsor.run, self.new.expected_facts, self.new.etcd)

    @property
    def _kubectl(self) -> dict[str, str]:
        return kubectl_values(self._sponsor.host, self._sponsor.facts)

    @property
    def _new_login(self) -> dict[str, str]:
        return {**self._kubectl, "kubeconfig": "/etc/kubernetes/admin.conf"}

    @property
    def _token(self) -> dict[str, str]:
        return {**self._kubectl, "token_id": hashlib.sha256(self._sponsor.run.encode()).hexdigest()[:6]}

    @property
    def _has_joined(self) -> Probe:
        """As a step's ``done_if``, this makes every attempt repeat the step until kubeadm has succeeded."""
        marker = f"{self._joining.run_dir}/joined"
        return probe_one(self._joining, Exec(argv=("test", "-e", marker), question="kubeadm has joined the machine"))

    def _token_step(self, name: StepName) -> Step:
        title = f"make the token valid for {timeouts.KUBEADM_S // 60} minutes"
        values = {**self._token, "seconds": str(timeouts.KUBEADM_S)}
        return script_step(name, self._sponsor, title, values, done_if=self._has_joined, rerunnable=True)

    def _stage_steps(self) -> Iterator[Step]:
        sponsor = self._sponsor
        joining = self._joining
        shared: ScriptValues = {"pki": self.new.cluster.pki, "files": SHARED_FILES}
        packed = "the shared keys"
        if encryption := self.new.copied_encryption:
            shared = {**shared, "encryption": encryption}
            packed += f", {printable(encryption)}"
        yield script_step(StepName.STAGE_CREDENTIALS, sponsor, f"pack {packed} and a token", shared, rerunnable=True)
        yield self._token_step(StepName.STAGE_INVITE)
        yield Step(
            id=f"{StepName.STAGE_PUSH}/{joining.name}",
            host=joining.name,
            title=f"copy the keys and the token from {sponsor.name}",
            act=Push(
                source_host=sponsor.name,
                source_path=f"{sponsor.run_dir}/credentials.tar",
                path=f"{joining.run_dir}/credentials.tar",
            ),
            rerunnable=True,
        )
        yield self._carry_step()
        yield script_step(
            StepName.STAGE_KUBEADM,
            joining,
            "install the keys, and run kubeadm's checks",
            {
                **shared,
                "endpoint": self.new.cluster.endpoint,
                "token_id": self._token["token_id"],
                "ignored": "all" if self.ignores_objections else "",
            },
            timeout_s=timeouts.COPY_S,
            rerunnable=True,
        )

    def _carry_step(self) -> Step:
        joining = self._joining
        path = f"{joining.run_dir}/credentials.settings"
        sha256 = hashlib.sha256(self.settings).hexdigest()
        is_received = query_script(
            "stage/is_received.sh", {"path": path, "sha256": sha256}, "the machine has received the settings"
        )
        return Step(
            id=f"{StepName.STAGE_CARRY}/{joining.name}",
            host=joining.name,
            title=f"copy the settings of {self._sponsor.name}, with the machine's own name and address",
            act=Push(path=path, sha256=sha256, size_bytes=len(self.settings)),
            done_if=probe_one(joining, is_received),
            rerunnable=True,
        )

    def _retire_steps(self) -> Iterator[Step]:
        """Remove members by id, so that no later attempt mistakes the new member for the old one."""
        etcd = self._sponsor.etcd
        access = {"member": etcd.member_path, "peer_ca": etcd.peer_tls.ca, **client_values(etcd)}
        for number, (key, url) in enumerate(self.new.old_members.items(), 1):
            yield script_step(
                step_name_with_part(StepName.COMMIT_RETIRE, str(number)),
                self._sponsor,
                f"remove the dead member {key}",
                {"id": self.new.live.ids[key], "peer_url": url, **access},
                rerunnable=True,
            )

    def _join_steps(self) -> Iterator[Step]:
        nodes = tuple(sorted({self.new.node, *self.new.old_nodes}))
        yield script_step(
            StepName.COMMIT_NODES,
            self._sponsor,
            f"delete the Node, if any, of {join_names(nodes)}",
            {**self._kubectl, "nodes": nodes},
            done_if=self._has_joined,
            rerunnable=True,
        )
        yield self._token_step(StepName.COMMIT_INVITE)
        join = script_step(
            StepName.COMMIT_KUBEADM,
            self._joining,
            "run kubeadm join",
            {"kubelet": service_name(self.new.host.units.kubelet)},
            timeout_s=timeouts.KUBEADM_S,
            done_if=self._has_joined,
            rerunnable=True,
        )
        yield self.passing.around(join, **self._new_login) if self.passing else join

    def _label_steps(self) -> Iterator[Step]:
        """Kubeadm sets the taints. It cannot set labels, and kubelet may not give itself those of a role."""
        if marks := self.new.marks:
            values: ScriptValues = {**self._kubectl, "node": self.new.node, "changes": marks.label_changes}
            yield script_step(StepName.START_LABEL, self._sponsor, "label the new Node", values, rerunnable=True)


def delete_credentials_step(host: RunHost, undone: str = "") -> Step:
    title = "delete the run's copy of the keys and the token"
    return script_step(StepName.RELEASE_CREDENTIALS, host, title, {"undone": undone}, rerunnable=True)


def describe_removals(new: Replacement) -> tuple[str, ...]:
    members = (f"the dead member {key} at {url}" for key, url in new.old_members.items())
    return (*members, *(f"the Node {node}, with its annotations" for node in new.old_nodes))
