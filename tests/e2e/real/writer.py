"""A client that keeps creating objects, and remembers which of them the cluster has acknowledged."""

import json
import ssl
import threading
from base64 import b64decode
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPException, HTTPSConnection
from itertools import count

import yaml

from harness.real.cluster import RealCluster

PAUSE_S = 0.02


@contextmanager
def writer(real: RealCluster, namespace: str) -> Iterator[list[str]]:
    """Create ConfigMaps through every API server during the block. The list grows by each acknowledged name."""
    acknowledged: list[str] = []
    context, stop = _admin_context(real), threading.Event()

    def write(index: int, host: str) -> None:
        for number in count():
            if stop.wait(PAUSE_S):
                return
            # These ConfigMaps stay, and test_new_machines.py fails if any object mentions an old master.
            name = f"write-{index}-{number}"
            connection = HTTPSConnection(real.api_endpoint(host), timeout=5, context=context)
            with suppress(OSError, HTTPException), closing(connection):
                body, headers = json.dumps({"metadata": {"name": name}}), {"Content-Type": "application/json"}
                connection.request("POST", f"/api/v1/namespaces/{namespace}/configmaps", body, headers)
                if connection.getresponse().status == 201:
                    acknowledged.append(name)

    servers = enumerate(real.hosts.servers)
    threads = [threading.Thread(target=write, args=(index, host.name)) for index, host in servers]
    for thread in threads:
        thread.start()
    try:
        yield acknowledged
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def _admin_context(real: RealCluster) -> ssl.SSLContext:
    user = yaml.safe_load((real.folder / "admin.conf").read_text())["users"][0]["user"]
    pair = real.folder / "admin.pem"
    pair.write_bytes(b64decode(user["client-certificate-data"]) + b64decode(user["client-key-data"]))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # the address identifies the server
    context.load_cert_chain(pair)
    return context
