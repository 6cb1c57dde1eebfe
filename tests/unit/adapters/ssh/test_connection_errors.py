"""Connection errors are described in plain words."""

import errno
import socket
from typing import cast

import pytest

from orchestrator.adapters.ssh.config import HostSettings
from orchestrator.adapters.ssh.known_hosts import HostKeyCheck
from orchestrator.adapters.ssh.login import _classify_login_error
from orchestrator.adapters.ssh.route import Endpoint
from orchestrator.core.model.outcome import Failure

UNUSED = cast(HostKeyCheck, None)


@pytest.mark.parametrize(
    ("error", "words"),
    [
        (OSError(errno.EHOSTUNREACH, "Connect call failed ('10.77.0.99', 22)"), "no route to host"),
        (ConnectionRefusedError(errno.ECONNREFUSED, "Connect call failed ('::1', 22, 0, 0)"), "connection refused"),
        (
            OSError(
                "Multiple exceptions: [Errno 111] Connect call failed ('::1', 22, 0, 0), "
                "[Errno 111] Connect call failed ('127.0.0.1', 22)"
            ),
            "connection refused",
        ),
        (
            socket.gaierror(socket.EAI_NONAME, "Name or service not known"),
            "cannot resolve the address: Name or service",
        ),
        (TimeoutError(), "no response in time"),
        (OSError("odd"), "odd"),
    ],
)
def test_network_error_in_plain_words(error: Exception, words: str) -> None:
    failure, reason = _classify_login_error(error, UNUSED)
    assert failure is Failure.UNREACHABLE
    assert reason.startswith(words)
    assert "Errno" not in reason


def test_port_of_ipv6_address_is_outside_of_brackets() -> None:
    def format_endpoint(address: str) -> str:
        return str(Endpoint("m1", address, "", (), (), HostSettings(), (), (), None))

    assert (format_endpoint("::1"), format_endpoint("10.0.0.1")) == ("[::1]:22", "10.0.0.1:22")
