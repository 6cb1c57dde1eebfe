"""The operator's executable and URLs are notified when a run ends. A failed notification does not fail the run."""

import json
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread
from typing import Any, cast

import pytest

from harness.certificates import CertificateAuthority
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.runs.notification import send_notification
from orchestrator.app.runs.notify import NOTIFY_ENV_VAR, notify
from orchestrator.app.session.cluster import Cluster
from orchestrator.distros import KUBLR
from orchestrator.ports import Connections, Reporter
from tests.support.builders import inventory


class RecordingReporter:
    """A reporter that records its notes."""

    def __init__(self) -> None:
        self.notes: list[str] = []

    def note(self, text: str) -> None:
        self.notes.append(text)


def cluster_with(argv: tuple[str, ...] | None, reporter: RecordingReporter) -> Cluster:
    declared = inventory()
    policies = declared.policies.model_copy(update={"notify": argv})
    with_program = declared.model_copy(update={"policies": policies})
    return Cluster(with_program, KUBLR, {}, Connections(), SystemClock(), cast(Reporter, reporter))


async def test_notify_executable_receives_report(tmp_path: Path) -> None:
    page, received = tmp_path / "report.html", tmp_path / "told"
    (tmp_path / "report.json").write_text("{}")
    program = ("/bin/sh", "-c", f'cp "$ORCHESTRATOR_REPORT" {received}')
    await notify(cluster_with(program, RecordingReporter()), page)
    assert received.read_text() == "{}"


async def test_failing_notify_executable_is_reported(tmp_path: Path) -> None:
    reporter = RecordingReporter()
    await notify(cluster_with(("/nowhere/tell",), reporter), tmp_path / "report.html")
    assert reporter.notes[-1] == "/nowhere/tell failed: cannot start /nowhere/tell: No such file or directory"


async def test_nothing_runs_without_notify_policy(tmp_path: Path) -> None:
    reporter = RecordingReporter()
    await notify(cluster_with(None, reporter), tmp_path / "report.html")
    assert reporter.notes == []


REPORT = {"title": "Restore of prod-1", "sentence": "COMPLETE", "is_complete": True}


@pytest.fixture
def webhook() -> Iterator[tuple[str, list[Any]]]:
    with serve_webhook() as served:
        yield served


@contextmanager
def serve_webhook(tls: ssl.SSLContext | None = None) -> Iterator[tuple[str, list[Any]]]:
    """A web server's host:port, and the list of JSON bodies that it receives."""
    received: list[Any] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            received.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(int(self.path[1:]) if self.path[1:].isdigit() else 404 if self.path == "/gone" else 200)
            self.send_header("Location", "/login")
            self.end_headers()

        def do_GET(self) -> None:
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None: ...

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"127.0.0.1:{server.server_port}", received
        server.shutdown()


async def notify_addresses(directory: Path, monkeypatch: pytest.MonkeyPatch, addresses: str) -> list[str]:
    """Notify the addresses and return the reporter's notes."""
    (directory / "report.json").write_text(json.dumps(REPORT))
    monkeypatch.setenv(NOTIFY_ENV_VAR, addresses)
    reporter = RecordingReporter()
    await notify(cluster_with(None, reporter), directory / "report.html")
    return reporter.notes


async def test_every_address_is_notified(
    webhook: tuple[str, list[Any]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An http:// address receives the report; a json:// address receives apprise's own message format."""
    address, received = webhook
    assert await notify_addresses(tmp_path, monkeypatch, f"http://{address}/hook json://{address}/") == []
    assert received[0] == REPORT
    assert (received[1]["title"], received[1]["message"]) == (REPORT["title"], REPORT["sentence"])


@pytest.mark.parametrize(
    ("fields", "kind"),
    [({}, "success"), ({"result": {"healthy": False}}, "warning"), ({"awaits_operator": True}, "warning")],
)
def test_complete_run_is_never_a_failure(webhook: tuple[str, list[Any]], fields: dict[str, Any], kind: str) -> None:
    address, received = webhook
    assert send_notification(f"json://{address}/", REPORT | fields) == ""
    assert received[0]["type"] == kind


async def test_failing_address_is_reported_without_its_password(
    webhook: tuple[str, list[Any]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    address, _ = webhook
    notes = await notify_addresses(
        tmp_path, monkeypatch, f"http://{address}/gone nonsense://s3cret http://127.0.0.1:1/s3cret"
    )
    assert [note.partition(" was not notified: ")[2] for note in notes] == [
        "Not Found",
        "apprise does not support this address",
        "Connection refused",
    ]
    assert "s3cret" not in "".join(notes)


@pytest.mark.parametrize("status", [301, 302, 303, 307, 308])
def test_redirect_counts_as_failed_delivery(webhook: tuple[str, list[Any]], status: int) -> None:
    address, _ = webhook
    assert (
        send_notification(f"http://{address}/{status}", REPORT)
        == f"it redirects (HTTP {status}): use the final address"
    )
    assert send_notification(f"json://{address}/{status}", REPORT) == "it was not accepted"


@pytest.mark.parametrize(("form", "escaped"), [("html", "&lt;b&gt;"), ("markdown", r"\[x\]")])
def test_markup_from_hosts_is_escaped(webhook: tuple[str, list[Any]], form: str, escaped: str) -> None:
    """The html format is the one that emails use."""
    address, received = webhook
    assert send_notification(f"json://{address}/?format={form}", {**REPORT, "sentence": "<b>disk</b> [x](y)"}) == ""
    assert escaped in received[0]["message"]
    assert "<b>" not in received[0]["message"]


@pytest.mark.parametrize(
    ("name", "valid_hours", "is_trusted", "reason"),
    [
        ("127.0.0.1", 1, True, ""),
        ("other.example.com", 1, True, "mismatch"),
        ("127.0.0.1", -1, True, "expired"),
        ("127.0.0.1", 1, False, "issuer"),
    ],
)
def test_private_ca_need_not_be_perfect(name, valid_hours, is_trusted, reason, tmp_path, monkeypatch):
    authority = CertificateAuthority.nonconforming("private")
    authority.issue(tmp_path / "server", [name], timedelta(hours=valid_hours))
    trusted = authority if is_trusted else CertificateAuthority.new("other")
    (tmp_path / "ca.crt").write_bytes(trusted.pem)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.crt"))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server.crt", tmp_path / "server.key")

    with serve_webhook(tls) as (address, received):
        failure = send_notification(f"https://{address}/", REPORT)
    assert reason in failure
    assert received == ([] if reason else [REPORT])
