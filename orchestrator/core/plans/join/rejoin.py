"""The phases that rejoin a failed etcd member where no agent can do so.

The phases remove the member, set its data aside, add it again and start it. The member's configuration is not changed.
Meanwhile a hold keeps the master's services from starting.

Most configurations say `--initial-cluster-state=new`, or list only the members that existed when the member first
joined. With an empty data directory, such a member would create a cluster of its own, and its API server would serve
that empty cluster. So a temporary etcd process joins first, while the real service is held down. The temporary process
leaves a WAL, and etcd ignores those settings once it has a WAL (etcd 3.5, server/etcdserver/bootstrap.go).
"""

from collections.abc import Iterable
from copy import replace
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import restored_data_owner
from orchestrator.core.hosts.hostsfile import can_remove_hosts_block, missing_names, peer_names
from orchestrator.core.hosts.network import peer_address
from orchestrator.core.hosts.queries import client_values, peer_values
from orchestrator.core.hosts.start_requirements import etcd_binary_values
from orchestrator.core.model.call import Exec
from orchestrator.core.model.plan import Evaluator, Order, Phase, Probe, Push, Step, ToolFile
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.api import ApiStartPlanner
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.resolve import remove_names_step, resolve_phase
from orchestrator.core.plans.services import ServicePlanner
from orchestrator.core.plans.steps import (
    call_step,
    equal_data_probe,
    make_phase,
    probe_all,
    probe_one,
    query_script,
    script_step,
    set_aside_query,
)
from orchestrator.etcd.legacy import has_learners


@dataclass(frozen=True, slots=True)
class RejoinPlanner:
    """The planner for rejoining one failed member.

    Attributes:
        others: The healthy masters. The first of them makes the membership changes.
        stop_timeout_s: How long a process gets to exit before it is signalled again.
        etcd_binary: The etcd binary that the operator supplies, if any.
    """

    failed: Master
    others: tuple[Master, ...]
    distro: Distro
    stop_timeout_s: int
    etcd_binary: ToolFile | None = None

    @property
    def services(self) -> ServicePlanner:
        return ServicePlanner(self.distro, self.failed.run, self.stop_timeout_s)

    def phases_before_start(self) -> tuple[Phase, ...]:
        """Return the phases up to the point where the member has the cluster's data but its service is still held."""
        return *self._resolve(), self._stage(), self._stop(), self._down(), self._keep(), self._commit()

    def start_phase(self, barrier: Probe) -> Phase:
        """Return the phase that starts the member's real service. ``barrier`` checks that all members agree."""
        failed = self.failed
        steps = [
            script_step(
                StepName.START_LIFT,
                failed,
                "lift the hold, so that the services can start",
                requires=self._marker_probe(failed, "joined"),
                rerunnable=True,
            )
        ]
        if return_manifest := self.distro.restore_etcd_manifest(failed.host, failed.facts, failed.run):
            steps.append(call_step(StepName.START_ADMIT, failed, "move etcd's manifest back", return_manifest))
        start = self.distro.etcd.start_etcd(failed.host, failed.facts)
        start_step = call_step(StepName.START_SERVICES, failed, "start the member", start)
        # The promotion runs on another host, where it would not see why the member has exited.
        responds = Probe(
            looks=equal_data_probe((failed,), {}, serving=True).looks,
            judge=Evaluator.STARTED,
            wait_s=timeouts.VERIFICATION_WAIT_S,
        )
        steps.append(replace(start_step, done_if=responds))
        steps += [self._promote_step()] if self.joins_as_learner else []
        return make_phase(
            PhaseName.START,
            tuple(steps),
            title="start the member, and verify that all members agree",
            order=Order.SEQUENCE,
            barrier=barrier,
        )

    @property
    def joins_as_learner(self) -> bool:
        """Whether the member joins as a learner, which has no vote until it is promoted."""
        return all(has_learners(other.facts.member.version) for other in self.others)

    def _promote_step(self) -> Step:
        peer = self.others[0]
        values = {"peer_url": self.failed.etcd.peer_url, "member": peer.etcd.member_path, **client_values(peer.etcd)}
        values["peer_address"] = peer_address(self.failed.host, self.failed.facts)
        values["peer_ca"] = peer.etcd.peer_tls.ca
        title = "promote the learner to a voting member once it has caught up"
        return script_step(
            StepName.START_PROMOTE, peer, title, values, timeout_s=timeouts.VERIFICATION_WAIT_S, rerunnable=True
        )

    def api_phases(self) -> tuple[Phase, ...]:
        """Return the phase that starts the master's API server and controllers, or nothing if the master has none."""
        api = ApiStartPlanner(self.distro, self.failed.run)
        steps = tuple(api.steps(self.failed))
        barrier = api.barrier((self.failed,))
        return (make_phase(PhaseName.API, steps, barrier=barrier),) if steps or barrier else ()

    def release_steps(self) -> Iterable[Step]:
        missing = missing_names(self.failed.facts, self._peer_names)
        if missing and can_remove_hosts_block(self.failed.facts, missing):
            yield remove_names_step(self.failed)
        yield from self.services.unhold_steps(self.failed)

    # --- the phases before the start --------------------------------------------------------------------

    @property
    def _peer_names(self) -> dict[str, str]:
        """The names that may resolve only inside the agent's pod. The temporary etcd runs outside that pod."""
        if not self.distro.etcd.aided:
            return {}
        masters = (self.failed, *self.others)
        hosts = {master.name: master.host for master in masters}
        return peer_names(hosts, {master.name: master.facts for master in masters})

    def _resolve(self) -> Iterable[Phase]:
        if missing_names(self.failed.facts, self._peer_names):
            yield resolve_phase((self.failed,), self._peer_names)

    def _stage(self) -> Phase:
        """Return the phase that provides an etcd binary: the installed one, the operator's, or one from the image."""
        etcd = self.failed.etcd
        runnable = query_script("stage/is_runnable.sh", self._binary_values(), "etcd can run outside its service")
        barrier = probe_one(self.failed, runnable)
        if etcd.program:
            note = f"the etcd binary is {etcd.program}"
            return make_phase(PhaseName.STAGE, (), title="find the etcd binary", note=note, barrier=barrier)
        step = script_step(
            StepName.STAGE_ETCD,
            self.failed,
            "check that the binary runs here"
            if self.etcd_binary
            else f"copy the etcd binary from the image {etcd.image}",
            etcd_binary_values(
                etcd, self.failed.facts.kubelet.runtime, self.failed.etcd_binary, is_supplied=bool(self.etcd_binary)
            ),
            timeout_s=timeouts.COPY_S,
            rerunnable=True,
            undo="remove the copy",
        )
        return make_phase(PhaseName.STAGE, (*self._upload_steps(), step), title="find the etcd binary", barrier=barrier)

    def _upload_steps(self) -> Iterable[Step]:
        if self.etcd_binary:
            host = self.failed.name
            file = self.etcd_binary
            push = Push(path=self.failed.etcd_binary, sha256=file.sha256, size_bytes=file.size_bytes)
            yield Step(
                id=f"{StepName.STAGE_TOOL}/{host}", host=host, title=f"copy {file.path}", act=push, rerunnable=True
            )

    def _stop(self) -> Phase:
        steps = tuple(self.services.stop_steps(self.failed))
        title = "stop that master's API server and controllers, and keep them down; the others keep serving"
        return make_phase(PhaseName.STOP, steps, title=title, barrier=self.services.all_quiet_probe((self.failed,)))

    def _down(self) -> Phase:
        steps = tuple(self.services.down_steps(self.failed))
        title = "stop that master's etcd, and verify that its control plane is down"
        # The next phases change the membership of a running cluster, so this barrier also checks that etcd stays down.
        return make_phase(PhaseName.DOWN, steps, title=title, barrier=self.services.still_down_probe((self.failed,)))

    def _keep(self) -> Phase:
        failed = self.failed
        step = script_step(
            StepName.KEEP_ASIDE,
            failed,
            f"move the failed member's data to {failed.kept_description}",
            {
                "member": failed.etcd.member_path,
                "kept": failed.kept_path,
                "wal": failed.etcd.wal_dir,
                "kept_wal": failed.kept_wal_path,
            },
            rerunnable=True,
        )
        barrier = probe_one(failed, set_aside_query(failed))
        return make_phase(PhaseName.KEEP, (step,), requires=self._held_probe, barrier=barrier)

    def _commit(self) -> Phase:
        failed = self.failed
        peer = self.others[0]
        rejoin = script_step(
            StepName.COMMIT_MEMBERS,
            peer,
            f"remove the member {failed.etcd.member} from the cluster, and add it as a new member",
            {
                "name": failed.etcd.member,
                "peer_url": failed.etcd.peer_url,
                "peer_urls": failed.etcd.peer_urls,
                "member": peer.etcd.member_path,
                "learner": "yes" if self.joins_as_learner else "",
                **client_values(peer.etcd),
            },
            done_if=self._marker_probe(peer, "members"),
            rerunnable=True,
        )
        join = script_step(
            StepName.COMMIT_JOIN,
            failed,
            "join the cluster and replicate its data, using a temporary etcd process",
            self._join_values(),
            timeout_s=timeouts.COPY_S,
            done_if=self._marker_probe(failed, "joined"),
            rerunnable=True,
        )
        return Phase(
            name=PhaseName.COMMIT,
            title="remove the member, and rejoin it to the cluster",
            steps=(rejoin, join),
            order=Order.SEQUENCE,
            requires=self._held_probe,
            destructive=True,
        )

    def _binary_values(self) -> dict[str, str]:
        failed = self.failed
        return {
            "program": failed.etcd_binary,
            "owner": restored_data_owner(failed.facts, (other.facts for other in self.others)),
            "runs_as": failed.etcd.owner,
            "peer_key": failed.etcd.peer_tls.key,
        }

    def _join_values(self) -> dict[str, str | tuple[str, ...]]:
        failed = self.failed
        etcd = failed.etcd
        newest = max(other.facts.member.revision for other in self.others)
        others = (f"{other.etcd.peer_url}={peer_address(other.host, other.facts)}" for other in self.others)
        return {
            **peer_values(etcd),
            **self._binary_values(),
            "member": etcd.member_path,
            "wal": etcd.wal_dir,
            "staged_wal": failed.staged_wal_path,
            "name": etcd.member,
            "revision": str(newest),
            "others": " ".join(others),
            "peer_urls": etcd.peer_urls,
            "flags": etcd.join_flags,
        }

    @property
    def _held_probe(self) -> Probe:
        return probe_one(self.failed, self.services.held_query(self.failed))

    @staticmethod
    def _marker_probe(master: Master, name: str) -> Probe:
        """Return the probe that checks that the file ``name`` exists, which a step writes when it has finished."""
        return probe_all((master,), lambda host: Exec(argv=("test", "-e", f"{host.run_dir}/{name}")))
