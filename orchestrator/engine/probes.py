"""Run probes, either once or repeatedly until they succeed."""

import asyncio
from collections.abc import Callable, Mapping
from copy import replace
from dataclasses import dataclass, field

from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Output, ProbeAnswer, ProbeVerdict
from orchestrator.core.model.plan import Evaluator, Plan, Probe, Query
from orchestrator.core.timeouts import MAX_QUERY_SKEW_S, POLL_PER_WORKER_S
from orchestrator.core.verification.agreement import read_agreement_output
from orchestrator.core.verification.evaluators import evaluate_probe, needs_snapshots
from orchestrator.core.verification.exits import ExitWatch, KubeletWatch, as_final
from orchestrator.engine.stop import StopState
from orchestrator.ports import Clock, Remote, SnapshotHasher


@dataclass(frozen=True, slots=True)
class Prober:
    """Runs the probes of a plan.

    Attributes:
        stop: Whether the run has been asked to stop. If so, polling ends.
        hasher: Computes the hashes that members cannot report. Without it, such members never pass verification.
        prefetched: For each host, a query that was sent together with a step to save a round trip. The entry holds the
            query, its output and the time at which the output arrived. Such output is used at most once, and only while
            it is recent.
        started_earlier: The hosts on which an earlier attempt has begun to start the member.
    """

    plan: Plan
    remotes: Mapping[str, Remote]
    clock: Clock
    stop: StopState
    hasher: SnapshotHasher | None = None
    prefetched: dict[str, tuple[Query, Output, float]] = field(default_factory=dict)
    started_earlier: set[str] = field(default_factory=set)
    node_turn: asyncio.Lock = field(default_factory=asyncio.Lock)

    async def run_once(self, probe: Probe) -> ProbeVerdict:
        """Run all queries of the probe concurrently, and return the evaluator's verdict."""
        if probe.judge is Evaluator.NODE:
            return await self._check_node(probe)
        outputs = await asyncio.gather(*(self.run_query(query) for query in probe.looks))
        if needs_snapshots(probe, outputs):
            pairs = zip(probe.looks, outputs, strict=True)
            outputs = await asyncio.gather(*(self._with_hashes(query, output) for query, output in pairs))
        verdict = evaluate_probe(probe, outputs, hashed=not probe.in_turn)
        if outputs and all(output.is_final for output in outputs):
            return replace(verdict, is_final=True)
        return await self._hash_one_by_one(probe) if probe.in_turn and verdict.answer is ProbeAnswer.YES else verdict

    async def _check_node(self, probe: Probe) -> ProbeVerdict:
        """Query the masters for a Node only once its worker has restarted, at the same rate for any batch size."""
        on_worker, *on_masters = probe.looks
        worker_output = await self.run_query(on_worker)
        if worker_output.exit_code != 0:
            verdict = evaluate_probe(replace(probe, looks=(on_worker,)), [worker_output])
            return replace(verdict, is_final=worker_output.is_final)
        async with self.node_turn:
            await self.clock.sleep(POLL_PER_WORKER_S)
        outputs = await asyncio.gather(*map(self.run_query, on_masters))
        verdict = evaluate_probe(probe, [worker_output, *outputs])
        if verdict.answer is not ProbeAnswer.YES:
            return verdict
        # kubelet renews its Lease before it reads its checkpoints, and may have exited since.
        return evaluate_probe(probe, [await self.run_query(on_worker), *outputs])

    async def _hash_one_by_one(self, probe: Probe) -> ProbeVerdict:
        """Hash the etcd members one at a time, all at the first member's latest revision.

        Hashing blocks a member's writes, so the other members must remain free to form a quorum.
        """
        outputs: list[Output] = []
        revision = 0
        for query in probe.looks:
            assert isinstance(query.call, Script)
            call = replace(query.call, values={**query.call.values, "hash_at": str(revision)})
            output = await self.remotes[query.host].query(self.plan.command(call))
            outputs.append(await self._with_hashes(query, output))
            revision = revision or next((entry.revision for entry in read_agreement_output(outputs[-1].text).hashes), 0)
        verdict = evaluate_probe(probe, outputs)
        hashes = {
            (entry.revision, entry.compacted_revision, entry.hash_kv)
            for output in outputs
            for entry in read_agreement_output(output.text).hashes
        }
        # Two different hashes for the same revision and compaction point are final: waiting cannot change them.
        has_conflict = len({(at, compacted) for at, compacted, _ in hashes}) < len(hashes)
        return (
            replace(verdict, answer=ProbeAnswer.WRONG) if has_conflict and verdict.answer is ProbeAnswer.NO else verdict
        )

    async def _with_hashes(self, query: Query, output: Output) -> Output:
        assert isinstance(query.call, Script)
        if self.hasher is None:
            return output
        return await self.hasher.fill_in(query.host, query.call.values, output)

    def remember_output(self, query: Query | None, output: Output | None) -> None:
        """Remember the output of a query that ran in the same remote call as a step."""
        if query and output:
            self.prefetched[query.host] = query, output, self.clock.monotonic()

    async def run_query(self, query: Query) -> Output:
        match self.prefetched.pop(query.host, None):
            case (cached, output, at_s) if cached == query and self.clock.monotonic() - at_s < MAX_QUERY_SKEW_S:
                return output
        return await self.remotes[query.host].query(self.plan.command(query.call))

    async def poll(
        self, probe: Probe, on_poll: Callable[[ProbeVerdict], None], since: float | None = None
    ) -> ProbeVerdict:
        """Repeat a probe and return its final verdict.

        Polling stops in five cases:

        - The answer has been YES for ``probe.dwell_s`` seconds.
        - The answer is WRONG, which waiting cannot fix. It becomes WRONG if a member has exited with a persistent
          error.
        - ``probe.wait_s`` seconds have passed, and the latest answer is not YES.
        - No host can be queried again, for example because the operator has declined a bastion's prompt.
        - A stop is requested. The verdict can then be a YES that has not lasted long enough.

        ``on_poll`` is called with each verdict except the final one. ``since`` is the monotonic time at which an
        earlier probe found the same condition to be true. If it is given, ``probe.dwell_s`` counts from that time.
        """
        deadline = self.clock.monotonic() + probe.wait_s
        hosts = [query.host for query in probe.looks]
        exits: ExitWatch | KubeletWatch = ExitWatch(self.started_earlier)
        if probe.judge is Evaluator.NODE:
            hosts = hosts[:1]  # the masters only report on the worker
            exits = KubeletWatch()
        while True:
            verdict = await self.run_once(probe)
            now = self.clock.monotonic()
            if verdict.answer is not ProbeAnswer.YES:
                since = None
            elif since is None:
                since = now
            if since is not None and now - since >= probe.dwell_s:
                return verdict
            if verdict.answer is ProbeAnswer.WRONG or verdict.is_final or self.stop.requested:
                return verdict
            if exits.is_hopeless(verdict, now) or (since is None and now >= deadline):
                return as_final(verdict, hosts)
            on_poll(verdict)
            remaining_s = probe.poll_s if since is None else probe.dwell_s - (now - since)
            await self.clock.sleep(min(probe.poll_s, remaining_s))
