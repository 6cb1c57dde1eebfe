"""Rejoins a failed member without a vendor's agent: remove it, set its data aside, add it, start it. Pure.

Its own configuration is not changed. Most configurations say `--initial-cluster-state=new`, or name only the members
of the day it joined. With an empty folder such a member would create a cluster of its own, and its API server would
serve that. So a separate process of etcd joins first, while the service is held down. After that there is a log, and
etcd ignores those settings if there is a log (etcd 3.5, server/etcdserver/bootstrap.go).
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
    """Plans the rejoin of ``failed``. The first of the ``others`` is asked to remove and to add it. ``brought`` is
    the operator's own etcd binary."""

    failed: Master
    others: tuple[Master, ...]
    distro: Distro
    stop_timeout_s: int
    brought: ToolFile | None = None

    @property
    def services(self) -> Services:
        return Services(self.distro, self.failed.run, self.stop_timeout_s)

    def before(self) -> tuple[Phase, ...]:
        """The phases until the member has the others' data; its service is still held down."""
        return self._stage(), self._stop(), self._down(), self._keep(), self._commit()

    def start(self, equal: Probe) -> Phase:
        """The phase that starts the member with its own configuration. ``equal``: all members agree."""
        failed = self.failed
        steps = [
            script_step(
                StepName.START_LIFT,
                failed,
                "lift the hold",
                requires=self._marked(failed, "joined"),
                rerunnable=True,
            )
        ]
        if admitted := self.distro.admit(failed.host, failed.view, failed.run):
            steps.append(call_step(StepName.START_ADMIT, failed, "move etcd's manifest back", admitted))
        start = self.distro.start(failed.host, failed.view)
        steps.append(call_step(StepName.START_SERVICES, failed, "start the member", start))
        steps += [self._promote()] if self.learns else []
        return make_phase(
            PhaseName.START,
            tuple(steps),
            title="start the member, and prove that all members agree",
            order=Order.SEQUENCE,
            barrier=equal,
        )

    @property
    def learns(self) -> bool:
        """Whether it joins as a learner, which has no vote until it is promoted: etcd has them from 3.4 on."""
        versions = [minor(other.view.member.version) for other in self.others]
        return all(version and version >= (3, 4) for version in versions)

    def _promote(self) -> Step:
        asked = self.others[0]
        values = {"peer_url": self.failed.etcd.peer_url, "member": asked.etcd.member_path, **client_values(asked.etcd)}
        title = "let the new member vote, once it has the others' data"
        return script_step(
            StepName.START_PROMOTE, asked, title, values, timeout_s=timeouts.PROVEN_WAIT_S, rerunnable=True
        )

    def api(self) -> tuple[Phase, ...]:
        """The phase of its API server and controllers, if it has any."""
        api = ApiStart(self.distro, self.failed.run)
        steps, barrier = tuple(api.steps(self.failed)), api.barrier((self.failed,))
        return (make_phase(PhaseName.API, steps, barrier=barrier),) if steps or barrier else ()

    def let_go(self) -> Iterable[Step]:
        yield from self.services.let_go(self.failed)

    # --- the phases before the start --------------------------------------------------------------------

    def _stage(self) -> Phase:
        """Copies etcd's program out of the pod's image if it is not installed on the host."""
        etcd = self.failed.etcd
        runnable = look("stage/is_runnable.sh", self._program_values(), "etcd can run outside its service")
        barrier = one(self.failed, runnable)
        if etcd.program:
            note = f"etcd's program is {etcd.program}"
            return make_phase(PhaseName.STAGE, (), title="find etcd's program", note=note, barrier=barrier)
        step = script_step(
            StepName.STAGE_ETCD,
            self.failed,
            "check that it runs here" if self.brought else f"copy etcd's program from the image {etcd.image}",
            program_values(etcd, self.failed.program, is_brought=bool(self.brought)),
            timeout_s=timeouts.COPY_S,
            rerunnable=True,
            undo="remove the copy",
        )
        return make_phase(PhaseName.STAGE, (*self._bring(), step), title="find etcd's program", barrier=barrier)

    def _bring(self) -> Iterable[Step]:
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
        # The others run, and the next phase changes their membership: so the whole dwell belongs here.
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
        return make_phase(PhaseName.KEEP, (step,), requires=self._held, barrier=barrier)

    def _commit(self) -> Phase:
        failed, asked = self.failed, self.others[0]
        rejoin = script_step(
            StepName.COMMIT_MEMBERS,
            asked,
            f"remove the member {failed.etcd.member} from the others, and add it as a new one",
            {
                "name": failed.etcd.member,
                "peer_url": failed.etcd.peer_url,
                "peer_urls": failed.etcd.peer_urls,
                "member": asked.etcd.member_path,
                "learner": "yes" if self.learns else "",
                **client_values(asked.etcd),
            },
            done_if=self._marked(asked, "members"),
            rerunnable=True,
        )
        join = script_step(
            StepName.COMMIT_JOIN,
            failed,
            "let it join and copy the others' data, with a temporary etcd outside the services",
            self._join_values(),
            timeout_s=timeouts.COPY_S,
            done_if=self._marked(failed, "joined"),
            rerunnable=True,
        )
        return Phase(
            name=PhaseName.COMMIT,
            title="remove the member, and let it rejoin the others",
            steps=(rejoin, join),
            order=Order.SEQUENCE,
            requires=self._held,
            destructive=True,
        )

    def _program_values(self) -> dict[str, str]:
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
            **self._program_values(),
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
    def _held(self) -> Probe:
        return one(self.failed, self.services.held(self.failed))

    @staticmethod
    def _marked(master: Master, name: str) -> Probe:
        """Asks whether the act that writes this marker has finished."""
        return all_of((master,), lambda it: Exec(argv=("test", "-e", f"{it.folder}/{name}")))
