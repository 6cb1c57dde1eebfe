"""A real etcd says which of its peers are active."""

import subprocess
import time
from contextlib import ExitStack

import pytest

from harness import ports, programs


@pytest.mark.full
def test_a_peer_is_active_until_it_stops(host):
    urls = (f"http://127.0.0.1:{port}" for port in ports.free_ports(4))
    peers = {name: next(urls) for name in "ab"}
    clients = {name: next(urls) for name in "ab"}
    values = dict.fromkeys(("client_ca", "client_cert", "client_key", "peer_cert", "peer_key"), "")
    values |= {"client_url": clients["a"], "client_address": "127.0.0.1"}

    def count_active():
        result = host.look("observe/active_peers.sh", **values)
        return None if result.returncode else len(result.stdout.split())

    def await_active(count):
        deadline_s = time.monotonic() + 30
        while count_active() != count:
            assert time.monotonic() < deadline_s
            time.sleep(0.2)

    assert count_active() is None
    with ExitStack() as stack:
        for name in peers:
            flags = {
                "name": name,
                "data-dir": host.root / name,
                "initial-cluster": ",".join(map("=".join, peers.items())),
                **dict.fromkeys(("listen-peer-urls", "initial-advertise-peer-urls"), peers[name]),
                **dict.fromkeys(("listen-client-urls", "advertise-client-urls"), clients[name]),
            }
            argv = [programs.provide_etcd() / "etcd", *(f"--{flag}={value}" for flag, value in flags.items())]
            member = stack.enter_context(subprocess.Popen(argv, stderr=subprocess.DEVNULL))
            stack.callback(member.kill)
        await_active(1)
        member.kill()
        await_active(0)
