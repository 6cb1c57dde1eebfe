"""Asks hosts a probe's question: once, or until the answer is yes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace

from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Answer, Output, ProbeVerdict
from orchestrator.core.model.plan import Plan, Probe, Query
from orchestrator.core.proof.agreement import read_answers
from orchestrator.core.proof.judges import judge
from orchestrator.core.timeouts import ASKED_WITHIN_S
from orchestrator.engine.stop import Stop
from orchestrator.ports import Clock, Remote


@dataclass(frozen=True, slots=True)
class Prober:
    """The looks of one attempt at a plan. ``answered`` are answers that came with the end of a host's step, and when:
    they count once, and only while they are recent."""

    plan: Plan
    remotes: Mapping[str, Remote]
    clock: Clock
    stop: Stop
    answered: dict[str, tuple[Query, Output, float]] = field(default_factory=dict)

    async def look(self, probe: Probe) -> ProbeVerdict:
        """Run every look of the probe at once, and judge the answers."""
        outputs = await asyncio.gather(*(self._ask(look) for look in probe.looks))
        verdict = judge(probe, outputs, hashed=not probe.in_turn)
        return await self._hash_in_turn(probe) if probe.in_turn and verdict.answer is Answer.YES else verdict

    async def _hash_in_turn(self, probe: Probe) -> ProbeVerdict:
        """Hash one member at a time, at the first one's newest revision. The others keep a quorum for writes."""
        outputs: list[Output] = []
        revision = 0
        for look in probe.looks:
            assert isinstance(look.call, Script)
            call = look.call.model_copy(update={"values": {**look.call.values, "hash_at": str(revision)}})
            outputs.append(await self.remotes[look.host].query(self.plan.command(call)))
            revision = revision or next((answer.revision for answer in read_answers(outputs[-1].text).hashes), 0)
        verdict = judge(probe, outputs)
        hashes = {
            (answer.revision, answer.compacted_revision, answer.hash_kv)
            for output in outputs
            for answer in read_answers(output.text).hashes
        }
        differ = len({hashed[:2] for hashed in hashes}) < len(hashes)  # waiting does not change the past
        return replace(verdict, answer=Answer.WRONG) if differ and verdict.answer is Answer.NO else verdict

    def keep(self, look: Query | None, answer: Output | None) -> None:
        """Keep an answer that came with the end of a step."""
        if look and answer:
            self.answered[look.host] = look, answer, self.clock.monotonic()

    async def _ask(self, look: Query) -> Output:
        match self.answered.pop(look.host, None):
            case (asked, answer, at_s) if asked == look and self.clock.monotonic() - at_s < ASKED_WITHIN_S:
                return answer
        return await self.remotes[look.host].query(self.plan.command(look.call))

    async def poll(
        self, probe: Probe, seen: Callable[[ProbeVerdict], None], since: float | None = None
    ) -> ProbeVerdict:
        """Look until the answer has been yes for ``dwell_s``, is wrong, or ``wait_s`` is over. ``since`` is when an
        earlier probe has seen the same."""
        deadline = self.clock.monotonic() + probe.wait_s
        while True:
            verdict = await self.look(probe)
            now = self.clock.monotonic()
            since = (since if since is not None else now) if verdict.answer is Answer.YES else None
            if since is not None and now - since >= probe.dwell_s:
                return verdict
            given_up = self.stop.requested or (since is None and now >= deadline)
            if verdict.answer is Answer.WRONG or given_up:
                return verdict
            seen(verdict)
            left_s = probe.poll_s if since is None else probe.dwell_s - (now - since)
            await self.clock.sleep(min(probe.poll_s, left_s))
