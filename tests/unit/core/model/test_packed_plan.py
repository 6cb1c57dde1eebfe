"""A large cluster's plan is stored packed, and is read unchanged."""

import base64
import hashlib
import json
import lzma
import tracemalloc
from pathlib import Path

import pytest

from orchestrator.app.restore.saved_plan import read_plan, write_plan
from orchestrator.core.model.packed_plan import MAX_PLAIN_HOSTS, PACKED_KEY
from orchestrator.core.model.plan import fits_in_memory, parse_plan, read_back_fault
from orchestrator.core.model.step_name import StepName
from orchestrator.core.plans.leave_out import leave_out
from orchestrator.core.plans.trust import agreed_plan
from orchestrator.formats import FormatError
from orchestrator.frozen import canonical_json
from orchestrator.parse_limit import estimate_model_memory
from tests.support import builders
from tests.support.wide_plans import wide_plan


@pytest.fixture(scope="module")
def packed():
    return wide_plan(MAX_PLAIN_HOSTS, 20)


def test_plan_of_a_smaller_cluster_is_plain():
    plan = builders.plan()
    assert plan.text == canonical_json(plan).encode()


def test_packed_plan_keeps_its_bytes_and_shows_its_hosts_and_volumes(packed):
    assert parse_plan(packed.text + b"\n").sha256 == packed.sha256
    stored = json.loads(packed.text)
    whole = json.loads(packed.whole_text)
    assert "phases" not in stored
    assert stored["volumes"] == whole["volumes"]
    assert [host["address"] for host in stored["inventory"]["hosts"]] == [
        host.address for host in packed.inventory.hosts
    ]
    assert stored["bump"] == whole["bump"]  # hosts search their plans for it


def test_saved_file_serves_the_scripts_of_every_release(tmp_path, monkeypatch):
    monkeypatch.setattr("orchestrator.core.model.plan.MAX_PLAIN_HOSTS", 1)
    packed = builders.plan()
    file = tmp_path / "restore.plan"
    write_plan(packed, file)
    saved = json.loads(file.read_bytes())

    assert lzma.decompress(base64.b64decode(saved.pop(PACKED_KEY))) == packed.whole_text  # 0.7.0
    assert saved == packed.model_dump(mode="json")  # 0.6.0
    assert hashlib.sha256(file.read_bytes().strip()).hexdigest() == packed.sha256
    assert read_plan(file).text == packed.text


def test_packed_plan_of_format_8_keeps_its_hash(packed):
    plan = packed.model_copy(update={"format": 8}).with_stored_bytes(packed.text)
    assert plan.sha256 == packed.stored_sha256


def test_reduced_plan_agrees_with_the_plain_one_of_an_older_release(packed):
    def as_format_6(plan):
        return parse_plan(plan.model_copy(update={"format": 6}).text)

    reduced = leave_out(packed, ["master-5"])
    plans = {"master-1": as_format_6(packed), "master-2": as_format_6(reduced), "master-3": parse_plan(reduced.text)}
    assert PACKED_KEY not in json.loads(plans["master-1"].text)
    assert agreed_plan(plans, ["master-5"]) == reduced


def test_without_parking_the_host_volumes_are_stored_once_and_every_worker_gets_them():
    plan = wide_plan(3, 2, parks=False)
    assert plan.text.count(b"disk-1=/srv/disks/1") == 1
    for step in plan.steps_named(StepName.WORKERS_RESTART, StepName.DOWN_WORKLOADS):
        assert plan.command(step.act).values["host_volumes"] == "disk-0=/srv/disks/0 disk-1=/srv/disks/1"


def forged(whole: bytes, cut_bytes: int = 0) -> bytes:
    compressed = lzma.compress(whole, preset=0)
    encoded = base64.b64encode(compressed[: len(compressed) - cut_bytes]).decode()
    return json.dumps({"format": 7, PACKED_KEY: encoded, "run": "x" * 1000}).encode()


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        pytest.param(forged(b" " * 2_000_000), "expands to more", id="long"),
        pytest.param(forged(b'{"format":7,"facts":[' + b"{}," * 50_000 + b"{}]}"), "expands to more", id="heavy"),
        pytest.param(forged(b'{"format":7}', cut_bytes=4), "does not end", id="cut"),
        pytest.param(forged(b'{"format":7}'), "no valid inventory", id="empty"),
        pytest.param(b'{"format":7,"packed_plan":1}', "cannot be decompressed", id="no text"),
    ],
)
def test_forged_plan_is_refused(text, reason):
    with pytest.raises(FormatError, match=reason):
        parse_plan(text)


@pytest.mark.parametrize(("form", "key"), [("text", "volumes"), ("text", "files"), ("saved_text", "phases")])
def test_readable_part_cannot_differ_from_what_runs(packed, form, key):
    edited = json.loads(getattr(packed, form)) | {key: []}
    with pytest.raises(FormatError, match=f"`{key}` differs"):
        parse_plan(json.dumps(edited).encode())


def test_memory_counts_what_a_plan_expands_to(packed):
    assert not fits_in_memory(packed.text, 2 * estimate_model_memory(packed.text))


def test_weighing_a_forgery_unpacks_only_what_could_fit():
    text = forged(b" " * 50_000_000)
    tracemalloc.start()
    fits = fits_in_memory(text, 8_000_000)
    _, peak_bytes = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert not fits
    assert peak_bytes < 8_000_000


def test_plan_that_could_not_be_read_back_is_found():
    plan = builders.plan()
    assert read_back_fault(plan) is None
    assert "too large" in read_back_fault(plan, 1000)
    invalid = plan.inventory.model_copy(update={"cluster": "no name"})
    assert "damaged" in read_back_fault(plan.model_copy(update={"inventory": invalid}))


def test_saving_follows_the_operators_link_and_makes_an_existing_file_private(tmp_path):
    file = tmp_path / "restore.plan"
    file.write_text("longer than a plan" * 100_000)
    (tmp_path / "link").symlink_to(file)

    write_plan(builders.plan(), tmp_path / "link")

    assert file.stat().st_mode & 0o777 == 0o600
    assert read_plan(file).sha256 == builders.plan().sha256


def test_saving_to_a_redirection_keeps_the_mode_of_its_file(tmp_path):
    log = tmp_path / "job.log"
    with log.open("w") as file:
        log.chmod(0o644)
        write_plan(builders.plan(), Path(f"/dev/fd/{file.fileno()}"))

    assert log.stat().st_mode & 0o777 == 0o644
    assert read_plan(log).sha256 == builders.plan().sha256
