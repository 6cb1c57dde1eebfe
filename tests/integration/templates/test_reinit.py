"""The scripts that ask the etcd pod to reinitialize its member, and check the result."""

from pathlib import Path

from tests.integration.templates.host import RUN, FakeHost


def command_file(host: FakeHost) -> Path:
    return host.root / "data/command"


def result_file(host: FakeHost) -> Path:
    return host.root / "data/command-result"


def request_reinit(host: FakeHost) -> int:
    (host.root / "data").mkdir(exist_ok=True)
    return host.act("commit/reinit.sh", data=host.root / "data").returncode


def is_reinitialized(host: FakeHost) -> tuple[int, str]:
    result = host.look("commit/is_reinitialized.sh", state=host.state, run=RUN, data=host.root / "data")
    return result.returncode, result.stdout


def test_command_file_is_written_atomically(host: FakeHost) -> None:
    assert is_reinitialized(host) == (1, "not scheduled yet\n")
    assert request_reinit(host) == 0
    assert command_file(host).read_text() == "reinitialize\n"
    assert [path.name for path in (host.root / "data").iterdir()] == ["command"]
    assert "still exists" in is_reinitialized(host)[1]
    assert request_reinit(host) == 0, "a later attempt accepts its own command"


def test_reinit_is_done_when_new_result_exists(host: FakeHost) -> None:
    (host.root / "data").mkdir()
    result_file(host).write_text("reinitialize: done\n")
    assert request_reinit(host) == 0
    command_file(host).unlink()
    assert is_reinitialized(host) == (1, f"the pod has not written a new {result_file(host)}\n")
    result_file(host).write_text("reinitialize: done\n")
    assert is_reinitialized(host) == (0, "")


def test_deleted_old_result_is_no_success(host: FakeHost) -> None:
    (host.root / "data").mkdir()
    result_file(host).write_text("reinitialize: done\n")
    assert request_reinit(host) == 0
    command_file(host).unlink()
    result_file(host).unlink()
    assert is_reinitialized(host) == (1, f"the pod has not written a new {result_file(host)}\n")
    result_file(host).write_text("FAILED\n")
    assert is_reinitialized(host) == (1, "the pod reports: FAILED \n")


def test_pod_failure_is_reported(host: FakeHost) -> None:
    assert request_reinit(host) == 0
    command_file(host).unlink()
    result_file(host).write_text("reinitialize: failed, no quorum\n")
    assert is_reinitialized(host) == (1, "the pod reports: reinitialize: failed, no quorum \n")
    assert request_reinit(host) == 0, "a later attempt asks again"
    assert "still exists" in is_reinitialized(host)[1]
    command_file(host).unlink()
    assert "not written a new" in is_reinitialized(host)[1], "the old failure must not be reported again"


def test_foreign_command_is_preserved(host: FakeHost) -> None:
    (host.root / "data").mkdir()
    for text in ("reinitialize\n", "something else\n"):
        command_file(host).write_text(text)
        assert request_reinit(host) == 3
        assert command_file(host).read_text() == text


def test_pod_log_is_reported_while_waiting(host: FakeHost) -> None:
    host.program("docker", 'case $1 in ps) echo 4711 ;; logs) echo "leaving the cluster" ;; esac')
    assert request_reinit(host) == 0
    assert is_reinitialized(host)[1].endswith("or is still executing it; its log: leaving the cluster\n")
    command_file(host).unlink()
    assert (
        is_reinitialized(host)[1]
        == f"the pod has not written a new {result_file(host)}; its log: leaving the cluster\n"
    )
    assert "ps --all --quiet --filter name=k8s_etcd_k8s-etcd-" in host.calls[0]
