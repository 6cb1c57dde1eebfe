"""A distant laptop: TCP proxies on loopback that delay its connections, and limit the rate at which it sends.

They need no netem, which many kernels lack. Unlike a real link, they lose no packets and have no slow start.
"""

import socket
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from queue import SimpleQueue

_LOOPBACK = "127.0.0.1"
_SEGMENT_BYTES = 1400
_ROUTER_BYTES = 16_384
"""The proxy's receive buffer. What does not fit waits unacknowledged on the laptop, as behind a real uplink."""
_UNLIMITED_READ_BYTES = 262_144
_BURST_S = 0.02
"""How much of the uplink's time one read takes, and how much of a late wake-up the proxy makes up for."""


@dataclass(slots=True)
class Link:
    """The laptop's link. All connections share ``mbit_s``, and each gets ``down_mbit_s``. None is unlimited."""

    round_trip_ms: float
    mbit_s: float | None = None
    down_mbit_s: float | None = None
    _network: int = 0
    _stalled_at_s: float = 0.0
    _stall_s: float = 0.0
    _free_at_s: float = 0.0
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def change_network(self) -> None:
        """Drop all further data of the open connections, as if the laptop had another address."""
        self._network += 1

    def stall(self, seconds: float) -> None:
        """Hold back the data of the open connections only, as TCP's backoff does after the link has returned."""
        self._stalled_at_s = time.monotonic()
        self._stall_s = seconds

    @contextmanager
    def proxy(self, address: str, port: int) -> Iterator[int]:
        """Yield a port on loopback that leads over this link to the given server."""
        with socket.create_server((_LOOPBACK, 0)) as listener:
            if self.mbit_s:
                # With loopback's segments of 64 KB, such a small buffer would stall the sender.
                listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, _SEGMENT_BYTES)
                listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _ROUTER_BYTES)
            accepting = _start(lambda: self._accept(listener, (address, port)))
            try:
                yield listener.getsockname()[1]
            finally:
                listener.shutdown(socket.SHUT_RDWR)
                accepting.join()

    def _accept(self, listener: socket.socket, server: tuple[str, int]) -> None:
        with suppress(OSError):  # the listener was shut down
            while True:
                laptop, _ = listener.accept()
                threading.Thread(target=self._connect, args=(laptop, server), daemon=True).start()

    def _connect(self, laptop: socket.socket, server: tuple[str, int]) -> None:
        time.sleep(self.round_trip_ms / 1000)  # TCP's handshake
        with laptop, suppress(OSError), socket.create_connection(server) as host:
            for end in (laptop, host):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            replies = _start(lambda: self._delay(lambda: self._read_downlink(host), laptop))
            self._delay(lambda: self._read_uplink(laptop), host)
            replies.join()

    def _read_downlink(self, host: socket.socket) -> bytes:
        if not self.down_mbit_s:
            return host.recv(_UNLIMITED_READ_BYTES)
        chunk = host.recv(2 * _SEGMENT_BYTES)
        time.sleep(len(chunk) * 8 / (self.down_mbit_s * 1e6))
        return chunk

    def _read_uplink(self, laptop: socket.socket) -> bytes:
        """Return the laptop's next bytes, once the uplink has had the time to send them."""
        if not self.mbit_s:
            return laptop.recv(_UNLIMITED_READ_BYTES)
        bytes_per_s = self.mbit_s * 1e6 / 8
        chunk = laptop.recv(max(_SEGMENT_BYTES, int(bytes_per_s * _BURST_S)))
        with self._lock:
            begins_at_s = max(self._free_at_s, time.monotonic() - _BURST_S)
            self._free_at_s = begins_at_s + len(chunk) / bytes_per_s
            sent_at_s = self._free_at_s
        _sleep_until(sent_at_s)
        return chunk

    def _delay(self, read: Callable[[], bytes], receiver: socket.socket) -> None:
        """Pass on what ``read`` returns, and then its end, half a round trip later."""
        network = self._network
        opened_s = time.monotonic()
        in_flight: SimpleQueue[tuple[float, bytes]] = SimpleQueue()
        delivering = _start(lambda: _deliver(in_flight, receiver))
        with suppress(OSError):
            while chunk := read():
                if opened_s < self._stalled_at_s:
                    _sleep_until(self._stalled_at_s + self._stall_s)
                if network == self._network:
                    in_flight.put((time.monotonic() + self.round_trip_ms / 2000, chunk))
        in_flight.put((time.monotonic() + self.round_trip_ms / 2000, b""))
        delivering.join()


def _deliver(in_flight: SimpleQueue[tuple[float, bytes]], receiver: socket.socket) -> None:
    with suppress(OSError):
        while True:
            due_s, chunk = in_flight.get()
            _sleep_until(due_s)
            if not chunk:
                receiver.shutdown(socket.SHUT_WR)
                return
            receiver.sendall(chunk)


def _start(work: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    return thread


def _sleep_until(at_s: float) -> None:
    time.sleep(max(0.0, at_s - time.monotonic()))


@contextmanager
def distant_hosts(link: Link, addresses: Iterable[str], folder: Path) -> Iterator[Path]:
    """Yield an ssh_config in ``folder``, with which SSH reaches these addresses over the link."""
    with ExitStack() as proxies:
        lines = []
        for address in addresses:
            port = proxies.enter_context(link.proxy(address, 22))
            lines += [f"Host {address}", f"  HostName {_LOOPBACK}", f"  Port {port}", f"  HostKeyAlias {address}"]
        config = folder / "ssh_config"
        config.write_text("\n".join(lines) + "\n")
        yield config
