"""The phases that rejoin a failed member without a vendor's agent.

They remove the member, set its data aside, add it again and start it. The member's configuration is not changed.

Most configurations say `--initial-cluster-state=new`, or list only the members that existed when the member first
joined. With an empty data directory, such a member would create a cluster of its own, and its API server would serve
that empty cluster. So a temporary etcd process joins first, while the real service is held down. The temporary process
leaves a WAL, and etcd ignores those settings once it has a WAL (etcd 3.5, server/etcdserver/bootstrap.go).
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import owner_of
from orchestrator.core.hosts.needs import program_values
from orchestrator.core.hosts.network import peer_address
from orchestrator.core.hosts.queries import client_values, peer_values
from orchestrator.core.model.call import Exec
from orchestrator.core.model.plan import Order, Phase, Probe, Push, Step, ToolFile
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.api import ApiStart
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.services import Services
from orchestrator.core.plans.steps import all_of, call_step, is_set_aside, look, make_phase, one, script_step
from orchestrator.etcd.versions import minor


@dataclass(frozen=True, slots=True)
class Rejoin:
    """The planner for rejoining one failed member.

    Attributes:
        failed: The master whose member rejoins.
        others: The healthy masters. The first of them runs the membership changes.
        etcd_binary: The etcd binary that the operator supplies, if any.
    """

    failed: Master
    others: tuple[Master, ...]
    distro: Distro
    stop_timeout_s: int
    brought: ToolFile | None = None

    @property
    def services(self) -> Services:
        """The planner for stopping and holding the failed master's services."""
        return Services(self.distro, self.failed.run, self.stop_timeout_s)

    def before(self) -> tuple[Phase, ...]:
        """Return the phases up to the point where the member has the cluster's data but its service is still held."""
        return self._stage(), self._stop(), self._down(), self._keep(), self._commit()

    def start(self, barrier: Probe) -> Phase:
        """Return the phase that starts the member's real service. ``barrier`` checks that all members agree."""
        failed = self.failed
        steps = [
            script_step(
                StepName.START_LIFT,
                failed,
                "lift the hold",
                requires=self._marker_probe(failed, "joined"),
                rerunnable=True,
            )
        ]
        if return_manifest := self.distro.admit(failed.host, failed.view, failed.run):
            steps.append(call_step(StepName.START_ADMIT, failed, "move etcd's manifest back", return_manifest))
        start = self.distro.start(failed.host, failed.view)
        steps.append(call_step(StepName.START_SERVICES, failed, "start the member", start))
        steps += [self._promote_step()] if self.learns else []
        return make_phase(
            PhaseName.START,
            tuple(steps),
            title="start the member, and prove that all members agree",
            order=Order.SEQUENCE,
            barrier=barrier,
        )

    @property
    def learns(self) -> bool:
        """Whether the member joins as a learner, which has no vote until it is promoted (etcd 3.4 and later)."""
        versions = [minor(other.view.member.version) for other in self.others]
        return all(version and version >= (3, 4) for version in versions)

    def _promote_step(self) -> Step:
        peer = self.others[0]
        values = {"peer_url": self.failed.etcd.peer_url, "member": peer.etcd.member_path, **client_values(peer.etcd)}
        title = "let the new member vote, once it has the others' data"
        return script_step(
            StepName.START_PROMOTE, peer, title, values, timeout_s=timeouts.PROVEN_WAIT_S, rerunnable=True
        )

    def api(self) -> tuple[Phase, ...]:
        """Return the phase that starts the master's API server and controllers, or nothing if it has none."""
        api = ApiStart(self.distro, self.failed.run)
        steps, barrier = tuple(api.steps(self.failed)), api.barrier((self.failed,))
        return (make_phase(PhaseName.API, steps, barrier=barrier),) if steps or barrier else ()

    def let_go(self) -> Iterable[Step]:
        """Yield the step that removes the hold's systemd drop-ins."""
        yield from self.services.let_go(self.failed)

    # --- the phases before the start --------------------------------------------------------------------

    def _stage(self) -> Phase:
        """Return the phase that provides an etcd binary, which is copied from the pod's image if none is installed."""
        etcd = self.failed.etcd
        runnable = look("stage/is_runnable.sh", self._binary_values(), "etcd can run outside its service")
        barrier = one(self.failed, runnable)
        if etcd.program:
            note = f"the etcd binary is {etcd.program}"
            return make_phase(PhaseName.STAGE, (), title="find the etcd binary", note=note, barrier=barrier)
        step = script_step(
            StepName.STAGE_ETCD,
            self.failed,
            "check that it runs here" if self.brought else f"copy the etcd binary from the image {etcd.image}",
            program_values(etcd, self.failed.program, is_brought=bool(self.brought)),
            timeout_s=timeouts.COPY_S,
            rerunnable=True,
            undo="remove the copy",
        )
        return make_phase(PhaseName.STAGE, (*self._upload_steps(), step), title="find the etcd binary", barrier=barrier)

    def _upload_steps(self) -> Iterable[Step]:
        if self.brought:
            host, file = self.failed.name, self.brought
            push = Push(path=self.failed.program, sha256=file.sha256, size_bytes=file.size_bytes)
            yield Step(
                id=f"{StepName.STAGE_TOOL}/{host}", host=host, title=f"copy {file.path}", act=push, rerunnable=True
            )

    def _stop(self) -> Phase:
        steps = tuple(self.services.stop_steps(self.failed))
        title = "stop that master's API server and controllers, and keep them down; the others keep serving"
        return make_phase(PhaseName.STOP, steps, title=title, barrier=self.services.all_quiet((self.failed,)))

    def _down(self) -> Phase:
        steps = tuple(self.services.down_steps(self.failed))
        title = "stop that master's etcd, and prove that nothing of its control plane is alive"
        # The other members are running, and the membership changes next. So this barrier must already see it stay down.
        return make_phase(PhaseName.DOWN, steps, title=title, barrier=self.services.still_down((self.failed,)))

    def _keep(self) -> Phase:
        failed = self.failed
        step = script_step(
            StepName.KEEP_ASIDE,
            failed,
            f"move the failed member's data to {failed.kept_words}",
            {
                "member": failed.etcd.member_path,
                "kept": failed.kept,
                "wal": failed.etcd.wal_dir,
                "kept_wal": failed.kept_wal,
            },
            rerunnable=True,
        )
        barrier = one(failed, is_set_aside(failed))
        return make_phase(PhaseName.KEEP, (step,), requires=self._held_probe, barrier=barrier)

    def _commit(self) -> Phase:
        failed, peer = self.failed, self.others[0]
        rejoin = script_step(
            StepName.COMMIT_MEMBERS,
            peer,
            f"remove the member {failed.etcd.member} from the others, and add it as a new one",
            {
                "name": failed.etcd.member,
                "peer_url": failed.etcd.peer_url,
                "peer_urls": failed.etcd.peer_urls,
                "member": peer.etcd.member_path,
                "learner": "yes" if self.learns else "",
                **client_values(peer.etcd),
            },
            done_if=self._marker_probe(peer, "members"),
            rerunnable=True,
        )
        join = script_step(
            StepName.COMMIT_JOIN,
            failed,
            "let it join and copy the others' data, with a temporary etcd outside the services",
            self._join_values(),
            timeout_s=timeouts.COPY_S,
            done_if=self._marker_probe(failed, "joined"),
            rerunnable=True,
        )
        return Phase(
            name=PhaseName.COMMIT,
            title="remove the member, and let it rejoin the others",
            steps=(rejoin, join),
            order=Order.SEQUENCE,
            requires=self._held_probe,
            destructive=True,
        )

    def _binary_values(self) -> dict[str, str]:
        failed = self.failed
        return {
            "program": failed.program,
            "owner": owner_of(failed.view, (other.view for other in self.others)),
            "runs_as": failed.etcd.owner,
            "peer_key": failed.etcd.peer_tls.key,
        }

    def _join_values(self) -> dict[str, str | tuple[str, ...]]:
        failed = self.failed
        etcd = failed.etcd
        newest = max(other.view.member.revision for other in self.others)
        others = (f"{other.etcd.peer_url}={peer_address(other.host, other.view)}" for other in self.others)
        return {
            **peer_values(etcd),
            **self._binary_values(),
            "member": etcd.member_path,
            "wal": etcd.wal_dir,
            "staged_wal": failed.staged_wal,
            "name": etcd.member,
            "revision": str(newest),
            "others": " ".join(others),
            "peer_urls": etcd.peer_urls,
            "flags": etcd.join_flags,
        }

    @property
    def _held_probe(self) -> Probe:
        return one(self.failed, self.services.held(self.failed))

    @staticmethod
    def _marker_probe(master: Master, name: str) -> Probe:
        """Return the probe that checks for a file which an action writes to the run's directory when it finishes."""
        return all_of((master,), lambda host: Exec(argv=("test", "-e", f"{host.folder}/{name}")))
