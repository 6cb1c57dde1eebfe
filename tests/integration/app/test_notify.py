"""The operator's own program and addresses are told of the end, and cannot change it."""

from __future__ import annotations

import json
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread
from typing import Any, cast

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.message import send
from orchestrator.app.cluster import Cluster
from orchestrator.app.notify import ADDRESS, notify
from orchestrator.distros import KUBLR
from orchestrator.ports import Connections, Reporter
from tests.support.builders import inventory


class Notes:
    """A reporter that keeps what it is told."""

    def __init__(self) -> None:
        self.told: list[str] = []

    def note(self, text: str) -> None:
        self.told.append(text)


def cluster_with(argv: tuple[str, ...] | None, notes: Notes) -> Cluster:
    declared = inventory()
    policies = declared.policies.model_copy(update={"notify": argv})
    with_program = declared.model_copy(update={"policies": policies})
    return Cluster(with_program, KUBLR, {}, Connections(), SystemClock(), cast(Reporter, notes))


async def test_the_program_gets_the_report(tmp_path: Path) -> None:
    page, told = tmp_path / "report.html", tmp_path / "told"
    (tmp_path / "report.json").write_text("{}")
    program = ("/bin/sh", "-c", f'cp "$ORCHESTRATOR_REPORT" {told}')
    await notify(cluster_with(program, Notes()), page)
    assert told.read_text() == "{}"


async def test_a_program_that_fails_is_told(tmp_path: Path) -> None:
    notes = Notes()
    await notify(cluster_with(("/nowhere/tell",), notes), tmp_path / "report.html")
    assert notes.told[-1] == "/nowhere/tell failed: cannot start /nowhere/tell: No such file or directory"


async def test_without_a_policy_nothing_runs(tmp_path: Path) -> None:
    notes = Notes()
    await notify(cluster_with(None, notes), tmp_path / "report.html")
    assert notes.told == []


REPORT = {"title": "Restore of prod-1", "sentence": "COMPLETE", "is_complete": True}


@pytest.fixture
def told() -> Iterator[tuple[str, list[Any]]]:
    """A web server's address without its scheme, and the JSON that it is sent."""
    found: list[Any] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            found.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(int(self.path[1:]) if self.path[1:].isdigit() else 404 if self.path == "/gone" else 200)
            self.send_header("Location", "/login")
            self.end_headers()

        def do_GET(self) -> None:
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None: ...

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"127.0.0.1:{server.server_port}", found
        server.shutdown()


async def tell(folder: Path, monkeypatch: pytest.MonkeyPatch, addresses: str) -> list[str]:
    """Tell these addresses; return the notes."""
    (folder / "report.json").write_text(json.dumps(REPORT))
    monkeypatch.setenv(ADDRESS, addresses)
    notes = Notes()
    await notify(cluster_with(None, notes), folder / "report.html")
    return notes.told


async def test_addresses_are_told(told: tuple[str, list[Any]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """One gets the report, the other one apprise's own message."""
    where, found = told
    assert await tell(tmp_path, monkeypatch, f"http://{where}/hook json://{where}/") == []
    assert found[0] == REPORT
    assert (found[1]["title"], found[1]["message"]) == (REPORT["title"], REPORT["sentence"])


async def test_an_address_that_fails_is_told_without_its_password(
    told: tuple[str, list[Any]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    where, _ = told
    notes = await tell(tmp_path, monkeypatch, f"http://{where}/gone nonsense://s3cret http://127.0.0.1:1/s3cret")
    assert [note.partition(" was not told: ")[2] for note in notes] == [
        "Not Found",
        "apprise does not know such an address",
        "[Errno 111] Connection refused",
    ]
    assert "s3cret" not in "".join(notes)


@pytest.mark.parametrize("status", [301, 302, 303, 307, 308])
def test_a_redirect_is_no_delivery(told: tuple[str, list[Any]], status: int) -> None:
    where, _ = told
    assert send(f"http://{where}/{status}", REPORT) == f"it redirects (HTTP {status}): use the final address"
    assert send(f"json://{where}/{status}", REPORT) == "it was not accepted"


@pytest.mark.parametrize(("form", "escaped"), [("html", "&lt;b&gt;"), ("markdown", r"\[x\]")])
def test_text_of_hosts_stays_text(told: tuple[str, list[Any]], form: str, escaped: str) -> None:
    """Mails have the format html."""
    where, found = told
    assert send(f"json://{where}/?format={form}", {**REPORT, "sentence": "<b>disk</b> [x](y)"}) == ""
    assert escaped in found[0]["message"]
    assert "<b>" not in found[0]["message"]
