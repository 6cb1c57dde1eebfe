"""The module for Dask's `--preload`: keep one broken TLS connection from closing the healthy ones.

Python leaves a broken pipe in OpenSSL's error queue, and reports it for the next reads on any connection of the thread:
https://github.com/python/cpython/issues/148594. The scheduler then drops its workers, which exit.
"""

import ssl

from tornado.iostream import SSLIOStream

_CONTEXT = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
_close_socket = SSLIOStream.close_fd


def _close_socket_and_clear_errors(self: SSLIOStream) -> None:
    _close_socket(self)
    # Python has no function that clears the queue, but does so for each new connection.
    _CONTEXT.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_side=True)


def dask_setup(_owner: object) -> None:
    """Protect this process's connections. Dask calls this when the scheduler or a worker starts."""
    SSLIOStream.close_fd = _close_socket_and_clear_errors  # type: ignore[assignment, method-assign]
