"""Test that the benchmarks' proxy is as slow as it claims. A busy machine only adds time, so bounds are from below."""

import socket
import socketserver
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from tools.bench.link import Link


class Echo(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        while chunk := self.request.recv(65536):
            self.request.sendall(chunk)


@pytest.fixture
def echo_port() -> Iterator[int]:
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Echo) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server.server_address[1]
        server.shutdown()


def exchange(port: int, data: bytes) -> bytes:
    with socket.create_connection(("127.0.0.1", port), timeout=30) as client, client.makefile("rb") as replies:
        client.sendall(data)
        client.shutdown(socket.SHUT_WR)
        return replies.read()


def test_handshake_and_request_each_take_a_round_trip(echo_port: int) -> None:
    with Link(round_trip_ms=100).proxy("127.0.0.1", echo_port) as port:
        started_s = time.monotonic()
        assert exchange(port, b"hello") == b"hello"
        assert time.monotonic() - started_s >= 0.2


def test_connections_share_the_uplink(echo_port: int) -> None:
    data = bytes(range(250)) * 200
    with Link(round_trip_ms=0, mbit_s=2).proxy("127.0.0.1", echo_port) as port, ThreadPoolExecutor() as pool:
        started_s = time.monotonic()
        assert list(pool.map(exchange, [port, port], [data, data])) == [data, data]
        assert time.monotonic() - started_s >= 0.35
