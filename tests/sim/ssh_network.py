"""A stand-in for asyncssh's connections, the network and sshd, in virtual time.

As in OpenSSH, one process serves a connection. It blocks while PAM opens the session or a tunnel's name is resolved.
`tests/integration/ssh/test_bad_network.py` checks the same behaviour on a real sshd.
"""

import asyncio
import errno
import itertools
import re
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from types import SimpleNamespace
from unittest.mock import patch

import asyncssh

from orchestrator.adapters.ssh.command_text import START_MARKER
from orchestrator.adapters.ssh.dns import is_dns_name

ONE_WAY_S = 0.03
STREAM_CHUNKS = 20


def now_s():
    return asyncio.get_running_loop().time()


@dataclass
class Cable:
    """One segment of a path. Data waits while it is down. Connections from an older ``epoch`` carry nothing.

    If it ``rejects``, new connections fail at once while it is down.
    """

    down_until_s: float = 0
    rejects: bool = False
    epoch: int = 0


@dataclass
class Server:
    """``delays_s`` apply to every login or call, by stage. ``logins`` counts signatures, also refused ones."""

    delays_s: dict = field(default_factory=dict)
    asks_code: bool = False
    refuses: bool = False
    cable: Cable = field(default_factory=Cable)
    logins: int = 0
    streams: int = 0
    connections: list = field(default_factory=list)

    async def delay(self, stage):
        await asyncio.sleep(self.delays_s.get(stage, 0))


async def wait_for_cables(epochs):
    while (left_s := max(cable.down_until_s for cable, _ in epochs) - now_s()) > 0:
        await asyncio.sleep(left_s)
    if any(cable.epoch != epoch for cable, epoch in epochs):
        await asyncio.Event().wait()


class Network:
    def __init__(self, servers_by_address):
        self.servers = servers_by_address
        self.laptop = Cable()
        self.agent_locked_until_s = 0

    @contextmanager
    def installed(self):
        stand_ins = {
            "asyncssh.connect": self._connect,
            "asyncssh.SSHAgentClient": lambda _: SimpleNamespace(get_keys=self._agent_keys, close=lambda: None),
            "orchestrator.adapters.ssh.route._agent_socket": lambda _: "/agent",
            "orchestrator.adapters.ssh.identities._read_key_files": lambda _: ([], []),
            "orchestrator.adapters.ssh.dns.time": SimpleNamespace(monotonic=now_s),
            "orchestrator.adapters.ssh.dns.threading": SimpleNamespace(Thread=self._lookup_thread),
            "orchestrator.adapters.ssh.dns._find_addresses": lambda settings: [settings.hostname],
            "orchestrator.adapters.ssh.dns.ResolvedHost.create_connection": self.create_connection,
        }
        with ExitStack() as patches:
            for target, stand_in in stand_ins.items():
                patches.enter_context(patch(target, stand_in))
            yield

    async def _agent_keys(self):
        await asyncio.sleep(max(0, self.agent_locked_until_s - now_s()))
        return []

    def _lookup_thread(self, target, args, **_):
        delay_s = self.servers[target.__self__._settings.hostname].delays_s.get("lookup", 0)
        return SimpleNamespace(start=lambda: asyncio.get_running_loop().call_later(delay_s, target, *args))

    async def _connect(self, address, port, *, client_factory, tunnel, **_):
        _, connection = await (tunnel or self).create_connection(None, address, port)
        try:
            await connection.while_open(connection.log_in(client_factory()), asyncssh.ConnectionLost("lost"))
        except BaseException:
            connection.abort()
            raise
        return connection

    async def create_connection(self, _factory, address, _port):
        connection = Connection(self, self.servers[address], None)
        await connection.handshake()
        return None, connection


class Connection:
    def __init__(self, network, server, via):
        self.network = network
        self.server = server
        self.via = via
        cables = [server.cable] if via else [network.laptop, server.cable]
        self._epochs = [(cable, cable.epoch) for cable in cables]
        self.stalled_until_s = 0
        self._blocked_until_s = 0
        self._info = {"username": "ops"}
        self._closed = asyncio.get_running_loop().create_future()
        self._children = []
        server.connections.append(self)

    async def handshake(self):
        if any(cable.rejects and cable.down_until_s > now_s() for cable, _ in self._epochs):
            await asyncio.sleep(2 * ONE_WAY_S)
            raise ConnectionRefusedError(errno.ECONNREFUSED, "Connect call failed")
        for retransmission in itertools.count():  # RFC 6298
            if all(cable.down_until_s <= now_s() for cable, _ in self._epochs):
                break
            await asyncio.sleep(2**retransmission)
        await wait_for_cables(self._epochs)
        await self.server.delay("tcp")

    async def _cross(self):
        await asyncio.sleep(ONE_WAY_S)
        while (left_s := max(self._blocked_until_s, self.stalled_until_s) - now_s()) > 0:
            await asyncio.sleep(left_s)
        await wait_for_cables(self._epochs)

    async def send(self):
        if self.via:
            await self.via.send()
        await self._cross()

    async def reply(self, **info):
        await self._cross()
        if self.via:
            await self.via.reply()
        self._info |= info
        if not self.is_closed():
            self.data_received(b"data", None)

    def data_received(self, data, datatype=None):
        """The product wraps this."""

    def _block(self, seconds):
        self._blocked_until_s = max(now_s(), self._blocked_until_s) + seconds

    async def log_in(self, client):
        client.connection_made(self)
        await self.server.delay("greeting")
        await self.reply(server_version="SSH-2.0")
        for _ in range(3):
            await self._round_trip()
        self.server.logins += 1
        is_refused = self.server.refuses
        await self.server.delay("authentication")
        await self._round_trip()
        if is_refused:
            raise asyncssh.PermissionDenied("Permission denied")
        if self.server.asks_code:
            client.kbdint_auth_requested()
            assert await client.kbdint_challenge_received("", "", "", [("Code:", False)])
            await self._round_trip()
        self._block(self.server.delays_s.get("session", 0))

    async def _round_trip(self):
        await self.send()
        await self.reply()

    async def while_open(self, work, error=None):
        task = asyncio.ensure_future(work)
        try:
            await asyncio.wait((task, self._closed), return_when=asyncio.FIRST_COMPLETED)
            if self.is_closed():
                raise error or asyncssh.ChannelOpenError(2, "SSH connection closed")
            return task.result()
        finally:
            task.cancel()

    async def create_connection(self, _factory, address, _port):
        return None, await self.while_open(self._open_tunnel(address))

    async def _open_tunnel(self, address):
        server = self.network.servers[address]
        await self.send()
        if is_dns_name(address):
            self._block(server.delays_s.get("lookup", 0))
            await self._cross()
        connection = Connection(self.network, server, self)
        self._children.append(connection)
        await connection.handshake()
        await self.reply()
        return connection

    async def create_session(self, _factory, **_):
        await self.while_open(self._round_trip())

    async def create_process(self, command_line, **_):
        for _ in range(2):
            await self.while_open(self._round_trip())
        self._children.append(Shell(self, command_line))
        return self._children[-1]

    def get_extra_info(self, name, default=None):
        return self._info.get(name, default)

    def get_server_host_key(self):
        return None

    def is_closed(self):
        return self._closed.done()

    def abort(self):
        if not self.is_closed():
            self._closed.set_result(None)
            for child in self._children:
                child.abort()

    close = abort

    async def wait_closed(self):
        await self._closed


class Shell:
    """Answers the interpreter's requests: the test of sudo, `a-command` and `a-stream`."""

    returncode = None

    def __init__(self, connection, command_line):
        self._connection = connection
        self._server = connection.server
        self._requests = asyncio.Queue()
        self.stdin = SimpleNamespace(write=self._requests.put_nowait)
        self.stdout = asyncio.StreamReader()
        self.stderr = asyncio.StreamReader()
        self.channel = self
        self._task = asyncio.create_task(self._serve(command_line))

    async def _serve(self, command_line):
        await self._read()
        if "sudo" in command_line:
            await self._server.delay("sudo")
        await self._print(START_MARKER.encode() + b"cat\n", START_MARKER.encode())
        texts = {}
        while request := await self._read():
            function, end_mark = re.search(rb"_call (\S+) (\S+)", request).groups()
            await self._print(b"\n\n")
            await self._run(texts.setdefault(function, request))
            await self._print(end_mark + b"000", end_mark + b"000")

    async def _run(self, text):
        if b"a-command" in text:
            await self._server.delay("command")
            await self._print(b"done")
        elif b"a-stream" in text:
            self._server.streams += 1  # like a live database, it differs each time
            for number in range(STREAM_CHUNKS):
                await self._print(b"%d\n" % self._server.streams)
                await (self._server.delay("stream") if number == 1 else asyncio.sleep(0.5))
        else:
            await self._server.delay("sudo")
            await self._print(b"1000\nfree\n")

    async def _read(self):
        request = await self._requests.get()
        await self._connection.send()
        return request

    async def _print(self, stdout, stderr=b""):
        await self._connection.reply()
        self.stdout.feed_data(stdout)
        self.stderr.feed_data(stderr)

    def is_closing(self):
        return self._task.done() or bool(self._task.cancelling())

    def abort(self):
        self._task.cancel()
        self.stdout.feed_eof()
        self.stderr.feed_eof()

    close = abort

    async def wait_closed(self):
        await asyncio.wait((self._task,))
