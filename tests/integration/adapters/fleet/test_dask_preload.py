"""One broken TLS connection of Dask does not close the others."""

import asyncio
import socket
import ssl

import pytest
from tornado.iostream import SSLIOStream, StreamClosedError

from orchestrator.adapters.fleet.dask_preload import dask_setup
from tests.support.dask_workers import make_certificates


async def connect(directory):
    """Return the scheduler's end of a new connection, and the worker's."""
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(directory / "scheduler.crt", directory / "scheduler.key")
    client = ssl.create_default_context(cafile=directory / "ca.crt")
    client.check_hostname = False
    near, far = socket.socketpair()
    scheduler = SSLIOStream(server.wrap_socket(near, server_side=True, do_handshake_on_connect=False))
    worker, _ = await asyncio.gather(asyncio.to_thread(client.wrap_socket, far), scheduler.wait_for_handshake())
    return scheduler, worker


async def test_broken_pipe_does_not_close_another_connection(tmp_path, monkeypatch):
    monkeypatch.setattr(SSLIOStream, "close_fd", SSLIOStream.close_fd)  # restored after the test
    dask_setup(None)
    make_certificates(tmp_path)
    broken, lost_worker = await connect(tmp_path)
    healthy, worker = await connect(tmp_path)

    lost_worker.close()
    with pytest.raises(StreamClosedError):
        await broken.write(b"task")

    with worker:
        result = healthy.read_bytes(4)
        worker.sendall(b"done")
        assert await result == b"done"
        healthy.close()
