"""Find the copies of the WAL on the masters or elsewhere, and read them one segment at a time.

A segment crosses the network compressed, and is held only in memory.
"""

import asyncio
import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import batched
from pathlib import Path

from orchestrator.adapters.replay.segments import read_segment_file, unpack_piece, unpack_segment
from orchestrator.app.replay.copies import WalCopy, open_named_copy
from orchestrator.app.replay.locations import wal_locations
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.app.session.sudo_log import warn_of_sudo_log
from orchestrator.core import timeouts
from orchestrator.core.backups.locations import HostLocation, parse_location
from orchestrator.core.backups.wal_pieces import Piece
from orchestrator.core.backups.writers import read_untrusted
from orchestrator.core.checks.volume import WAL_SEGMENT_BYTES
from orchestrator.core.hosts.bare import is_empty
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.outcome import Output
from orchestrator.core.replay.ancestors import Ancestor
from orchestrator.core.replay.pieces import PieceLayer, SegmentContent
from orchestrator.core.replay.reading import EntryConsumer, IsEnough, WalSequence
from orchestrator.core.replay.sources import (
    MAX_LISTING_BYTES,
    Segment,
    WalPlace,
    WalSource,
    in_order_of_preference,
    parse_wal_listing,
)
from orchestrator.core.text import hosts_by_cause, printable
from orchestrator.engine.observe import Observation
from orchestrator.errors import MissingIdentityError, OrchestratorError, UsageError, suggest_retry
from orchestrator.etcd.wal import WalError
from orchestrator.etcd.wal_reader import MAX_SEGMENT_BYTES, find_damage, without_growth
from orchestrator.kubernetes.fields import Decrypt, without_keys
from orchestrator.ports import Reporter

_HEAD_BYTES = {".wal": 2 << 20, ".gz": 1 << 20}
"""Enough of a segment for the first renewals of the control plane's Leases."""
_PIECES_AT_ONCE = 8


@dataclass(frozen=True, slots=True)
class WalAccess:
    """The copies of the WAL that a command can read.

    Attributes:
        cluster: The connected cluster; None if the command works only with files.
        facts_by_host: The facts of the masters that responded.
        unread: For each master whose WALs could not be listed, the reason.
        decrypt: For values that are encrypted at rest.
        deadline_s: The event loop's time after which ``read`` stops fetching and raises TimeoutError.
        ancestors: The set-aside histories that the live one continues, from the newest.
        named: The places that the operator has named.
        found: The archive beside the backup.
    """

    sources: Sequence[WalSource]
    reporter: Reporter
    cluster: Cluster | None = None
    facts_by_host: Mapping[str, HostFacts] = field(default_factory=dict)
    unread: Mapping[str, str] = field(default_factory=dict)
    identity: Path | None = None
    decrypt: Decrypt = without_keys
    deadline_s: float | None = None
    ancestors: Sequence[Ancestor] = ()
    named: Sequence[WalCopy] = ()
    found: WalCopy | None = None

    def with_copy(self, found: WalCopy | None) -> WalAccess:
        if found is None:
            return self
        # The new machines of a rebuild have no WAL that could have been missed.
        empty = {host for host, facts in self.facts_by_host.items() if is_empty(facts)}
        unread = {host: reason for host, reason in self.unread.items() if host not in empty}
        return replace(self, sources=[*self.sources, *found.sources], unread=unread, found=found)

    def without_copy(self) -> WalAccess:
        return replace(self, sources=[source for source in self.sources if not source.is_found], found=None)

    def kept_by(self, run: str) -> list[WalSource]:
        """Return the copies that a run has set aside, the most complete first."""
        return in_order_of_preference(source for source in self.sources if source.kept_by == run)

    @property
    def unread_note(self) -> str:
        """A note about the masters whose WALs could not be listed; empty if there are none."""
        causes = hosts_by_cause(self.unread)
        return "; ".join(f"the WAL of {hosts} was not read ({cause})" for cause, hosts in causes.items())

    async def read(
        self,
        consumer: EntryConsumer,
        sources: Sequence[WalSource] | None = None,
        optional: Sequence[WalSource] = (),
        is_enough: IsEnough | None = None,
    ) -> WalSequence:
        """Pass all entries that can be reached to the consumer, or only until it has enough.

        Raises UsageError if a secret key is missing, unless the copy is ``optional``, or was only found.
        """
        sequence = WalSequence(self.sources if sources is None else sources, consumer, is_enough)
        while step := sequence.next_segment():
            self.reporter.note(f"reading {step[0]}/{step[1].file}")
            try:
                await asyncio.to_thread(sequence.feed, await self._fetch_in_time(*step))
            except WalError as error:
                sequence.fail(f"{step[1].file}: {error}")
            except UsageError as error:
                if step[0] not in optional and not step[0].is_found:
                    raise
                sequence.fail(error.message)
        return sequence

    async def _fetch_in_time(self, source: WalSource, segment: Segment) -> SegmentContent:
        async with asyncio.timeout_at(self.deadline_s):
            if segment.pieces:
                return await self._fetch_pieces(source, segment.pieces)
            if segment.spare_pieces:
                return await self._fetch_file_or_pieces(source, segment)
            return SegmentContent(await self.fetch(source, segment))

    async def _fetch_file_or_pieces(self, source: WalSource, segment: Segment) -> SegmentContent:
        """Use the pieces if they reach further than the file, which the masters' loss may have cut short."""
        try:
            content, fault = await self.fetch(source, segment), "it is cut short"
        except (WalError, UsageError) as error:  # the pieces raise again if the secret key is missing
            content, fault = memoryview(b""), str(error)
        if len(content) >= WAL_SEGMENT_BYTES:  # etcd closes no smaller segment
            return SegmentContent(content)
        laid = await self._fetch_pieces(source, segment.spare_pieces)
        if len(laid.records) < len(content):
            return SegmentContent(content)
        return SegmentContent(laid.records, fault, is_cut_short=True)

    async def _fetch_pieces(self, source: WalSource, pieces: Sequence[Piece]) -> SegmentContent:
        """Lay a segment's pieces over each other. Raises UsageError if the secret key opens none of them."""
        layer = PieceLayer()
        key_errors = []
        for batch in batched(pieces, _PIECES_AT_ONCE, strict=False):
            reads = (self._read_file(source, source.path_of(piece)) for piece in batch)
            for piece, stored in zip(batch, await asyncio.gather(*reads, return_exceptions=True), strict=True):
                try:
                    if isinstance(stored, BaseException):
                        raise stored
                    layer.add(piece, unpack_piece(stored, piece, source.path_of(piece), self.identity))
                except WalError as error:
                    layer.skip(piece, str(error))
                except UsageError as error:  # a damaged header looks like another key's
                    key_errors.append(error)
                    layer.skip(piece, error.message)
        if len(key_errors) == len(pieces) and (len(pieces) > 1 or isinstance(key_errors[0], MissingIdentityError)):
            raise key_errors[0]
        return await asyncio.to_thread(layer.finish)

    async def fetch(self, source: WalSource, segment: Segment) -> memoryview:
        """Return a segment's content. Raises WalError, or UsageError if a secret key is missing.

        The segment to which etcd may be writing is read again if it looks damaged.
        """
        if source.kind is not WalPlace.LIVE or segment != source.segments[-1]:
            return await self.fetch_once(source, segment)
        try:
            content = await self.fetch_once(source, segment)
        except WalError:  # gzip fails if the file's size changes, as it does when etcd closes the segment
            content = await self.fetch_once(source, segment)
        if (damage := await asyncio.to_thread(find_damage, content)) is None:
            return content
        del content
        return await asyncio.to_thread(without_growth, await self.fetch_once(source, segment), damage)

    async def fetch_head(self, source: WalSource, segment: Segment) -> memoryview:
        """Return the first bytes of a segment, or all of an encrypted one. Raises like ``fetch``."""
        return await self.fetch_once(source, segment, _HEAD_BYTES.get(posixpath.splitext(segment.file)[1]))

    async def fetch_once(self, source: WalSource, segment: Segment, head_bytes: int | None = None) -> memoryview:
        """Like ``fetch``, but the end of a segment that etcd is writing may look damaged."""
        if segment.pieces:
            return (await self._fetch_pieces(source, segment.pieces)).records
        path = f"{source.directory}/{segment.file}"
        return unpack_segment(await self._read_file(source, path, head_bytes), path, self.identity)

    async def _read_file(self, source: WalSource, path: str, head_bytes: int | None = None) -> bytes:
        """Return a segment or a piece as it is stored. Raises WalError."""
        if source.host:
            assert self.cluster is not None
            values = {"path": path, "head_bytes": str(head_bytes or "")}
            script = Script(file="observe/wal_segment.sh", values=values, timeout_s=timeouts.COPY_S)
            await warn_of_sudo_log(self.cluster, source.host)
            output = await self.cluster.query(source.host, script, MAX_SEGMENT_BYTES)
            if output.exit_code != 0:
                raise WalError(printable(output.reason))
            return output.stdout
        try:
            for copy in filter(None, (self.found, *self.named)):
                if copy.store and path.startswith(f"{copy.directory}/"):
                    name = path.removeprefix(f"{copy.directory}/")
                    return await copy.store.read_head(name, head_bytes or MAX_SEGMENT_BYTES + 1)
            return read_segment_file(Path(path), head_bytes)
        except OSError as error:
            raise WalError(error.strerror) from error
        except OrchestratorError as error:
            # A lost connection is no gap, for which an earlier point would be offered.
            if error.next_step == suggest_retry() and not any(other.host for other in self.sources):
                raise
            raise WalError(error.message) from error


async def open_wal(
    places: Sequence[str], identity: Path | None, session: Session, cluster: Cluster | None, base: str = ""
) -> WalAccess:
    """Find the WAL in these places or, if none are given, on the cluster's masters. Raises OrchestratorError.

    If ``base`` is the address of a backup on a master, the masters also look for an archive in its directory.
    """
    reporter = session.reporter
    named = [await open_named_copy(place, session) for place in places]
    in_places = [*copy.sources for copy in named]
    if cluster is None:
        return WalAccess(in_places, reporter, identity=identity, named=named)
    observation = await observe_masters(cluster)
    if named:
        return WalAccess(in_places, reporter, cluster, observation.facts_by_host, identity=identity, named=named)
    location = parse_location(base)
    base_directory = posixpath.dirname(location.path) if isinstance(location, HostLocation) else ""
    sources, unread = await _list_wals(cluster, observation.facts_by_host, base_directory)
    return WalAccess(sources, reporter, cluster, observation.facts_by_host, observation.reasons | unread, identity)


async def observe_masters(cluster: Cluster) -> Observation:
    declared = cluster.inventory
    observation = await cluster.observe_until_quorum([host.name for host in declared.masters])
    # An empty machine fills the inventory with guesses, which a rebuild would take for the operator's settings.
    if not all(facts.member.config for facts in observation.facts_by_host.values()):
        cluster.inventory = declared
    return observation


async def _list_wals(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], base_directory: str
) -> tuple[list[WalSource], dict[str, str]]:
    """Return the copies of the WAL on these masters, and the reason for each master that could not list them."""
    scripts = {
        host: Script(file="observe/wal.sh", values=wal_locations(cluster, host, etcd, base_directory))
        for host, facts in facts_by_host.items()
        if (etcd := facts.member.config)
    }
    listings = await asyncio.gather(*(_list_host(cluster, host, script) for host, script in scripts.items()))
    sources: list[WalSource] = []
    unread = {host: "its etcd configuration cannot be read" for host in facts_by_host if host not in scripts}
    for host, (listed, output) in zip(scripts, listings, strict=True):
        sources += listed
        warn_of_untrusted(cluster, host, output.text)
        if output.exit_code != 0:
            unread[host] = printable(output.reason)
    return sources, unread


async def _list_host(cluster: Cluster, host: str, script: Script) -> tuple[list[WalSource], Output]:
    """List a master's copies, and do so again if the live one has no readable end: etcd may have been writing it."""
    for _ in range(2):
        output = await cluster.query(host, script, MAX_LISTING_BYTES)
        sources = parse_wal_listing(host, output.text)
        if all(source.end for source in sources if source.kind is WalPlace.LIVE):
            break
    return sources, output


def warn_of_untrusted(cluster: Cluster, host: str, listing: str) -> None:
    facts = parse_facts(listing)
    for path, reason in read_untrusted(facts.get("untrusted", "")).items():
        Session.on(cluster).warn(f"skipped {host}:{printable(path)}: {reason}")
    if archive := facts.get("hung_archive", "").strip():
        Session.on(cluster).warn(f"skipped the WAL archive in {host}:{printable(archive)}: it does not respond")
