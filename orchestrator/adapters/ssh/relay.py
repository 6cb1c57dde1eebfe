"""Copies a file to several hosts along a chain: the first host receives it, and each host forwards it to the next.

The laptop controls each host over that host's own connection, which also carries the progress
reports. Only the file's data flows from host to host, over *links*: one link joins a sender to a receiver. A sender
logs in to its receiver with OpenSSH, using a temporary key that is created on the sender and never leaves it.

On the hosts, the shell functions of `templates/relay.sh` and `templates/host.sh` do the work.
"""

import asyncio
import contextlib
import logging
import shlex
import time
from collections.abc import Callable, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field, replace

import asyncssh

from orchestrator.adapters.liveness import State
from orchestrator.adapters.ssh.command_text import STDIN_SHELL_ARGV, wrap_script
from orchestrator.adapters.ssh.compression import BandwidthLimit, CompressionTuner, compressed_frames
from orchestrator.adapters.ssh.errors import SshError
from orchestrator.adapters.ssh.push import PushTarget, call_part_function, failed_write_outcome
from orchestrator.adapters.ssh.shell import Shell
from orchestrator.adapters.ssh.streams import Process, read_lines_as_words, wait_and_read_stderr
from orchestrator.core.model.outcome import ActionOutcome, ActionResult, Failure, Output
from orchestrator.core.runs.markers import PartialUpload, fenced_message
from orchestrator.core.text import to_int
from orchestrator.core.timeouts import SMALL_WRITE_S
from orchestrator.core.transfer.chains import LAPTOP, Chain
from orchestrator.core.transfer.relay import Link, Relay, is_public_key
from orchestrator.ports import HostReadError, TransferJob, TransferObserver
from orchestrator.reasons import CONNECTION_LOST, reason_for

log = logging.getLogger(__name__)

READY_S = 45.0
"""How long a host may take to become ready to receive, including sudo."""
IN_FLIGHT_S = 2.0
"""After a sender has failed, the bytes that it had already sent reach the next host within this time."""


@dataclass(frozen=True, slots=True)
class RelayHost:
    """What a chain needs in order to run commands on one host.

    Attributes:
        functions: The shell code that defines the functions of host.sh and relay.sh.
        state_dir: The directory on the host that holds the state of all runs.
        run: The ID of the run that last took over the host with ``Remote.settle``.
    """

    shell: Shell
    functions: str
    state_dir: str
    run: str


@dataclass(slots=True)
class SshChainTransfer:
    """The transfer of a file along one chain of hosts.

    Attributes:
        hosts: For each connected host, a function that returns its ``RelayHost``.
        relay: The links between the masters, and the compression to use.
        part_paths: The path of each host's partial file, which holds the bytes received so far.
        chain: The first sender, the receiving hosts in order, and the offset at which the transfer starts.
        job: The file to copy, and its path on each host.
        name: A unique name for this transfer's working directory on the hosts.
    """

    hosts: Mapping[str, Callable[[], RelayHost]]
    relay: Relay
    limit: BandwidthLimit
    part_paths: Mapping[str, str]
    chain: Chain
    job: TransferJob
    observer: TransferObserver
    name: str
    _public_keys: dict[str, str] = field(default_factory=dict)
    _receiver_tasks: dict[str, asyncio.Task[None]] = field(default_factory=dict)
    _ready_or_exited: dict[str, asyncio.Event] = field(default_factory=dict)
    _listening: set[str] = field(default_factory=set)
    _interrupted: set[str] = field(default_factory=set)
    _stderr_by_host: dict[str, str] = field(default_factory=dict)
    _first_process: asyncio.Future[Process] | None = None

    async def run(self) -> None:
        """Create the temporary keys, start a receiver on every host, and send the file."""
        self.chain = await self._create_keys()
        if self.chain.hosts:
            await self._transfer()
        await self._delete_unused_keys()

    async def _transfer(self) -> None:
        self._ready_or_exited = {host: asyncio.Event() for host in self.chain.hosts}
        self._first_process = asyncio.get_running_loop().create_future()
        sender_task: asyncio.Task[None] | None = None
        try:
            await self._start_receivers()
            sender_task = asyncio.create_task(self._send_to_first_host())
            await asyncio.wait(self._receiver_tasks.values())
        finally:
            tasks = (*self._receiver_tasks.values(), *([sender_task] if sender_task else ()))
            for task in tasks:
                task.cancel()
            results = await asyncio.gather(*tasks, return_exceptions=True)
        for result in results:
            if isinstance(result, Exception):
                raise result

    # --- keys -------------------------------------------------------------------------------------------

    async def _create_keys(self) -> Chain:
        """Create a key on the sender of each link. Return the chain up to the first link that got no key."""
        created = await asyncio.gather(*(self._create_key(*pair) for pair in self.chain.links))
        missing = [receiver for (_, receiver), has_key in zip(self.chain.links, created, strict=True) if not has_key]
        if not missing:
            return self.chain
        return replace(self.chain, hosts=self.chain.hosts[: self.chain.hosts.index(missing[0])])

    async def _create_key(self, sender: str, receiver: str) -> bool:
        """Create the key for one link, and return whether that succeeded."""
        try:
            output = await self._call(
                sender, "create_key", known_host=f"next-host {self._link(sender, receiver).host_key}"
            )
        except SshError as error:
            self._report_link_failure(sender, error.detail, receiver)
            return False
        for line in output.text.splitlines():
            key = line.removeprefix("key ").strip()
            if is_public_key(key):
                self._public_keys[receiver] = key
                return True
        self._report_link_failure(
            sender, _decode_stderr(output.stderr) or "the sender could not create a key", receiver
        )
        return False

    async def _delete_unused_keys(self) -> None:
        """Delete the keys that no sender has used. If this fails, the next ``Remote.settle`` deletes them."""
        senders = [sender for sender, receiver in self.chain.links if receiver in self._public_keys]
        with contextlib.suppress(SshError):
            await asyncio.gather(*(self._call(sender, "forget_key") for sender in senders))

    def _report_link_failure(self, sender: str, reason: str, receiver: str = "") -> None:
        """Report that a sender failed, and stop its receiver after the bytes in flight have arrived."""
        receiver = receiver or self._next_host(sender)
        self.observer.on_link_failed(sender, receiver, reason)
        self._cancel_receiver_soon(receiver)

    def _cancel_receiver_soon(self, host: str) -> None:
        if task := self._receiver_tasks.get(host):
            asyncio.get_running_loop().call_later(IN_FLIGHT_S, task.cancel)

    # --- receivers --------------------------------------------------------------------------------------

    async def _run_receiver(self, host: str) -> None:
        """Run the receiver on one host until it exits.

        If the receiver is interrupted, no outcome is reported. The caller then puts the host into a new chain.
        """
        stderr, forwarded = b"", False
        try:
            async with self._open_channel(host, "receive_file", **self._receiver_variables(host)) as process:
                if host == self.chain.hosts[0] and self._first_process:
                    self._first_process.set_result(process)
                forwarded = await self._read_reports(host, process)
                stderr = await wait_and_read_stderr(process)
                self.hosts[host]().shell.exit_code(process)
        except (SshError, asyncssh.Error, OSError) as error:
            log.info("%s: the transfer was interrupted: %s", host, error)
            self._interrupted.add(host)
        finally:
            message = self._stderr_by_host[host] = _decode_stderr(stderr)
            self._ready_or_exited[host].set()
            if not forwarded:
                self._cancel_receiver_soon(self._next_host(host))
        log.info("%s: %s", host, message or "the receiver has exited")
        if "No space left" in message:
            await self._call_part_function(host, "drop")
            self.observer.on_finished(host, failed_write_outcome(None, stderr))

    def _receiver_variables(self, host: str) -> dict[str, object]:
        """Return the shell variables for `receive_file`, the function of relay.sh that also forwards the file."""
        values: dict[str, object] = {"part": self.part_paths[host], "path": self.job.paths[host]}
        values |= {"size": self.job.source.size_bytes, "user": "", "keys_file": "", "sender_key": "", "address": ""}
        if (sender := self._previous_host(host)) != LAPTOP:
            link = self._link(sender, host)
            values |= {"user": link.login, "keys_file": link.keys, "sender_key": self._public_keys[host]}
        if (next_host := self._next_host(host)) in self._listening:
            values |= _sender_variables(self._link(host, next_host))
        return values

    async def _read_reports(self, host: str, process: Process) -> bool:
        """Handle the lines that a receiver prints, until its output ends. Return whether it forwarded all data."""
        forwarded = False
        async for report in read_lines_as_words(process):
            match report:
                case ["ready"]:
                    self._listening.add(host)
                    self._ready_or_exited[host].set()
                case ["at", done]:
                    done_bytes = to_int(done)
                    if done_bytes > self.job.source.size_bytes:
                        self._report_link_failure(
                            self._previous_host(host), "more data arrived than the file contains", host
                        )
                        raise SshError(Failure.TOO_LONG, f"{host} reports {done_bytes} bytes")
                    self.observer.on_progress(host, done_bytes)
                case ["sum", sha256] if sha256 == self.job.sha256:
                    outcome = await self._call_part_function(host, "complete_file")
                    if isinstance(outcome, ActionOutcome):
                        self.observer.on_finished(host, outcome)
                case ["sum", sha256]:  # incomplete or corrupt; the next transfer asks the host where to resume
                    log.info("%s: the data received so far has sha256 %s", host, sha256)
                case ["forwarded", code, *message]:  # forwarding has ended with this exit status
                    forwarded = code == "0"
                    if not forwarded and self._next_host(host) not in self._interrupted:
                        self._report_link_failure(host, " ".join(message) or f"ssh exited with status {code}")
                case ["fenced", newer_attempt]:  # a newer command has taken over the host
                    self.observer.on_finished(
                        host, ActionOutcome(ActionResult.FENCED, detail=fenced_message(newer_attempt))
                    )
        return forwarded

    # --- starting the stream ----------------------------------------------------------------------------

    async def _start_receivers(self) -> None:
        """Start the receivers from last to first, because a host must be listening before its predecessor logs in.

        A host that is not ready in time gets no data from its predecessor.
        """
        for host in reversed(self.chain.hosts):
            self._receiver_tasks[host] = asyncio.create_task(self._run_receiver(host))
            shell = self.hosts[host]().shell
            with contextlib.suppress(TimeoutError):
                async with shell.timeout(shell.timeouts.factor * READY_S):
                    await self._ready_or_exited[host].wait()
            if host not in self._listening | self._interrupted and (sender := self._previous_host(host)) != LAPTOP:
                reason = self._stderr_by_host.get(host) or "no response"
                self._report_link_failure(sender, f"{host} is not ready: {reason}", host)

    async def _send_to_first_host(self) -> None:
        if self.chain.sender != LAPTOP:
            if self.chain.hosts[0] in self._listening:
                await self._send_from_master()
        elif self._first_process and self._first_process.done():
            await self._send_from_laptop(self._first_process.result())

    async def _send_from_master(self) -> None:
        """Make the chain's sender, a master that has the whole file, send the file to the first host."""
        sender, receiver = self.chain.sender, self.chain.hosts[0]
        reason = "the sender exited too early"
        try:
            values: dict[str, object] = {"path": self.job.paths[sender]}
            async with self._open_channel(
                sender, "send_file", **values, **_sender_variables(self._link(sender, receiver))
            ) as process:
                async for report in read_lines_as_words(process):
                    match report:
                        case ["forwarded", "0", *_]:
                            return
                        case ["forwarded", code, *message]:
                            reason = " ".join(message) or f"ssh exited with status {code}"
                stderr = await wait_and_read_stderr(process)
                reason = _decode_stderr(stderr) or reason
                self.hosts[sender]().shell.exit_code(process)
        except (SshError, asyncssh.Error, OSError) as error:
            if self.hosts[sender]().shell.connection.peer.state is not State.UNREACHABLE:  # only our connection broke
                self._cancel_receiver_soon(receiver)
                return
            reason = reason_for(error, CONNECTION_LOST)
        self._report_link_failure(sender, reason, receiver)

    async def _send_from_laptop(self, process: Process) -> None:
        tuner = CompressionTuner()
        frames = compressed_frames(self.job.source, self.chain.offset, self.relay.packing, tuner)
        try:
            async with self.hosts[self.chain.hosts[0]]().shell.upload_to(process) as upload:
                async for chunk, raw_bytes in frames:
                    began_s = time.monotonic()
                    await self.limit.wait(len(chunk))
                    await upload.write(chunk)
                    now_s = time.monotonic()
                    tuner.record_frame(len(chunk), raw_bytes, now_s - began_s, now_s)
            process.stdin.write_eof()
        except HostReadError as error:
            log.info("the source failed: %s", error)
            process.close()
        except (SshError, asyncssh.Error, OSError) as error:
            log.info("the stream was interrupted: %s", error)
        finally:
            await frames.aclose()

    # --- helpers ----------------------------------------------------------------------------------------

    def _next_host(self, host: str) -> str:
        """Return the host that follows this one in the chain, or an empty string for the last host."""
        return dict(zip((self.chain.sender, *self.chain.hosts), (*self.chain.hosts, ""), strict=True))[host]

    def _previous_host(self, host: str) -> str:
        return (self.chain.sender, *self.chain.hosts)[self.chain.hosts.index(host)]

    def _link(self, sender: str, receiver: str) -> Link:
        return self.relay.link(sender, receiver)

    async def _call_part_function(self, host: str, function: str) -> PartialUpload | ActionOutcome:
        relay_host = self.hosts[host]()
        target = PushTarget(
            relay_host.state_dir, relay_host.run, self.job.attempt, self.job.paths[host], self.job.sha256
        )
        return await call_part_function(relay_host.shell, relay_host.functions, function, target, self.part_paths[host])

    async def _call(self, host: str, function: str, **values: object) -> Output:
        text = wrap_script(self._build_script(host, function, values))
        return await self.hosts[host]().shell.run_with_reconnect(STDIN_SHELL_ARGV, text, timeout_s=SMALL_WRITE_S)

    def _open_channel(self, host: str, function: str, **values: object) -> AbstractAsyncContextManager[Process]:
        relay_host = self.hosts[host]()
        return relay_host.shell.open_channel(self._build_script(host, function, values))

    def _build_script(self, host: str, function: str, values: Mapping[str, object]) -> str:
        """Return a script that defines the shell functions, sets the variables and calls ``function``."""
        relay_host = self.hosts[host]()
        common_values: dict[str, object] = {
            "state": relay_host.state_dir,
            "run": relay_host.run,
            "attempt": self.job.attempt,
            "offset": self.chain.offset,
            "packing": self.relay.packing,
            "urgent": "yes" if self.job.is_urgent else "",
            "folder": f"{relay_host.state_dir}/{relay_host.run}/relay.{self.name}",
        }
        lines = (f"{name}={shlex.quote(str(value))}" for name, value in (common_values | dict(values)).items())
        return "\n".join((relay_host.functions, *lines, function))


def _sender_variables(link: Link) -> dict[str, object]:
    return {"address": link.address, "port": link.port, "login": link.login}


def _decode_stderr(stderr: bytes) -> str:
    return stderr.decode("utf-8", "replace").strip()
