"""Calls each target four times a second, with a new lookup and connection and no retry, and logs every outcome.

The targets are in a file on the host, so a restore does not change them. Each request has its own thread, so a request
that hangs does not delay the next.
"""

import json
import select
import signal
import socket
import sys
import threading
import time
import uuid
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from urllib.parse import urlsplit

import psycopg2
from psycopg2 import extensions

FOLDER = Path("/var/lib/real/clients")
PERIOD_S = 0.25
TIMEOUT_S = 2.0


def now_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def get(address: str) -> str:
    with closing(HTTPConnection(address, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", "/")
        response = connection.getresponse()
        if response.status != 200:
            raise HTTPException(f"status {response.status}")
        return response.read().decode()


def insert(address: str) -> str:
    """Insert a row, and return its id once the server has acknowledged the commit."""
    row = uuid.uuid4().hex
    # The client keeps the deadline: a server that cancels the wait for a standby reports the commit as successful.
    deadline_s = now_s() + TIMEOUT_S
    options = f"hostaddr={address} user=app dbname=app sslmode=disable gssencmode=disable"
    with closing(psycopg2.connect(options, async_=True)) as connection:
        wait_for_server(connection, deadline_s)
        cursor = connection.cursor()
        cursor.execute("INSERT INTO inserts VALUES (%s)", (row,))
        wait_for_server(connection, deadline_s)
    return row


def wait_for_server(connection: extensions.connection, deadline_s: float) -> None:
    while (state := connection.poll()) != extensions.POLL_OK:
        poller = select.poll()
        poller.register(connection, select.POLLIN if state == extensions.POLL_READ else select.POLLOUT)
        if not poller.poll(max(0, deadline_s - now_s()) * 1000):
            raise TimeoutError("timed out")


def call(target: str, url: str) -> None:
    parts = urlsplit(url)
    request = get if parts.scheme == "http" else insert
    entry = {"target": target, "started_s": now_s()}
    # Open the log first. If it is cleared during this request, the entry must not go into the new log.
    with (FOLDER / "log").open("a") as log:
        try:
            entry["response"] = request(socket.gethostbyname(parts.netloc))
        except (OSError, HTTPException, psycopg2.Error) as error:
            entry["error"] = f"{type(error).__name__}: {error}"
        entry["ended_s"] = now_s()
        log.write(json.dumps(entry) + "\n")


def read_targets() -> dict[str, str]:
    try:
        return json.loads((FOLDER / "targets").read_text())
    except FileNotFoundError:
        return {}


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    while True:
        targets = read_targets()
        for target, url in targets.items():
            threading.Thread(target=call, args=(target, url)).start()
        # PostgreSQL forks for each connection, so several databases share the rate. Two cores could not keep up.
        databases = sum(url.startswith("postgresql:") for url in targets.values())
        time.sleep(PERIOD_S * max(1, databases))


if __name__ == "__main__":
    main()
