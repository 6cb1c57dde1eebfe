"""Test the summary of the real lab's probe log: each API server's downtime, and processes that outlived etcd."""

import json

import pytest

from harness.real.outage import read


def _sample(at: float, host: str, response: str) -> dict[str, object]:
    return {"at": at + 0.02, "asked": at, "host": host, "readyz": response}


def _change(at: float, change: str, process: str, pid: int) -> dict[str, object]:
    return {"at": at, "host": "m1", "process": process, "pid": pid, "change": change}


def _lines(*records: dict[str, object]) -> list[str]:
    return [json.dumps(record) + "\n" for record in records]


def test_outage_lasts_until_the_server_stays_ready() -> None:
    responses = ["ok", "ConnectionRefusedError", "ok", "500", "ok", "ok"]
    summary = read(_lines(*(_sample(100 + number, "m1", response) for number, response in enumerate(responses))))
    assert summary.away == {"m1": pytest.approx(3.0)}
    assert list(summary.away_at["m1"]) == pytest.approx([1.0, 4.0])
    assert summary.failed == {"m1": pytest.approx(2.0)}


def test_longest_outage_ignores_a_single_failed_probe() -> None:
    responses = ["ok", "500", "ok", "500", "500", "500", "ok", "500"]
    summary = read(_lines(*(_sample(number, "m1", response) for number, response in enumerate(responses))))
    assert summary.longest == {"m1": pytest.approx(3.0)}


def test_total_outage_counts_only_while_all_servers_are_down() -> None:
    first = ["ok", "500", "500", "500", "ok"]
    second = ["ok", "ok", "500", "ok", "ok"]
    samples = [
        _sample(10 * number + offset, host, responses[number])
        for number in range(5)
        for offset, host, responses in ((0, "m1", first), (0.1, "m2", second))
    ]
    summary = read(_lines(*samples))
    assert summary.none == pytest.approx(10.0)
    assert summary.away == {"m1": pytest.approx(30.0), "m2": pytest.approx(10.0)}


def test_server_that_always_responds_has_no_downtime() -> None:
    summary = read(_lines(_sample(1, "m1", "ok"), _sample(2, "m1", "ok")))
    assert summary.away == {"m1": 0.0}
    assert "m1: never away" in summary.text()


def test_api_server_that_outlives_its_etcd_lingers() -> None:
    summary = read(
        _lines(
            _sample(0, "m1", "ok"),
            _change(0.1, "found", "kube-apiserver", 10),
            _change(0.1, "found", "etcd", 11),
            _change(20, "ended", "etcd", 11),
            _change(30, "started", "etcd", 12),
            _change(40, "ended", "kube-apiserver", 10),
            _change(41, "started", "kube-apiserver", 13),
        )
    )
    (old,) = summary.lingering()
    assert old.pid == 10
    assert old.ended == pytest.approx(40)
    assert "LINGERS: m1 kube-apiserver pid 10" in summary.text()


def test_api_server_that_exits_before_etcd_starts_does_not_linger() -> None:
    summary = read(
        _lines(
            _sample(0, "m1", "ok"),
            _change(0.1, "found", "kube-apiserver", 10),
            _change(0.1, "found", "etcd", 11),
            _change(20, "ended", "kube-apiserver", 10),
            _change(21, "ended", "etcd", 11),
            _change(30, "started", "etcd", 12),
        )
    )
    assert summary.lingering() == ()


@pytest.mark.parametrize("last_seen", [70.9, 71, 71.1])
def test_etcd_version_query_does_not_count_as_an_etcd_start(last_seen: float) -> None:
    summary = read(
        _lines(
            _sample(0, "m1", "ok"),
            _change(20, "started", "etcd", 12),
            _change(21, "started", "kube-apiserver", 13),
            _change(71, "started", "etcd", 99),
            _change(last_seen, "ended", "etcd", 99),
        )
    )
    assert summary.lingering() == ()


def test_api_server_that_starts_before_the_restored_etcd_does_not_linger() -> None:
    summary = read(
        _lines(
            _sample(0, "m1", "ok"),
            _change(0.1, "found", "etcd", 11),
            _change(20, "ended", "etcd", 11),
            _change(29, "started", "kube-apiserver", 13),
            _change(30, "started", "etcd", 12),
        )
    )
    assert summary.lingering() == ()


def test_old_processes_still_running_when_new_ones_start_outlive_the_stop() -> None:
    summary = read(
        _lines(
            _sample(0, "m1", "ok"),
            _change(0.1, "found", "kube-scheduler", 10),
            _change(0.1, "found", "etcd", 11),
            _change(0.1, "found", "kubelet", 12),
            _change(20, "ended", "etcd", 11),
            _change(26, "started", "etcd", 13),
            _change(30, "ended", "kube-scheduler", 10),
        )
    )
    assert {life.pid for life in summary.old_control_plane()} == {10, 11}
    assert [life.pid for life in summary.outlived(25)] == [10]


def test_overall_outage_lasts_from_first_server_down_to_last_server_back() -> None:
    responses = {"m1": ("ok", "500", "ok", "ok"), "m2": ("ok", "ok", "500", "ok")}
    samples = [
        _sample(number, host, response)
        for host, host_responses in responses.items()
        for number, response in enumerate(host_responses)
    ]
    assert read(_lines(*samples)).every_server_s == pytest.approx(2.0)
    assert read(_lines(_sample(0, "m1", "ok"))).every_server_s == 0.0


def test_truncated_line_is_ignored() -> None:
    assert read([*_lines(_sample(1, "m1", "ok")), '{"at": 2, "ho']).away == {"m1": 0.0}
