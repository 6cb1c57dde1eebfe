"""All errors in an inventory are reported at once, each with its line, its column and a likely correction."""

from pathlib import Path

import pytest

from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.errors import UsageError, suggest_external
from tests.unit.core.inventory.faults_table import CASES, GOOD, Case


def _text(case: Case) -> str:
    if not case.line:
        return case.text
    lines = GOOD.splitlines()
    lines[case.line - 1] = case.text
    return "\n".join(lines) + "\n"


def _error_of(path: Path) -> UsageError:
    with pytest.raises(UsageError) as caught:
        load_inventory(path)
    return caught.value


def test_good_document_has_no_fault(tmp_path: Path) -> None:
    file = tmp_path / "good.yml"
    file.write_text(GOOD)
    assert [host.name for host in load_inventory(file).hosts] == ["m1", "m2", "w1", "b1"]


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_fault_is_reported_at_its_line_and_column(case: Case, tmp_path: Path) -> None:
    file = tmp_path / "prod.yml"
    file.write_text(_text(case))
    error = _error_of(file)
    head = [] if len(case.faults) == 1 else [f"{file} has {len(case.faults)} errors:"]
    indent = "  " if head else ""
    assert error.message.splitlines() == [*head, *(f"{indent}{file}:{fault}" for fault in case.faults)]
    assert error.next_step == suggest_external("${EDITOR:-vi}", f"+{case.faults[0].partition(':')[0]}", str(file))
    assert error.exit_code == 64


def test_non_utf_8_file_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "latin.yml"
    file.write_bytes("format: 1\ncluster: m\xfcnchen\n".encode("latin-1"))
    assert _error_of(file).message == f"{file}:2:11 not UTF-8: save the file as UTF-8"


def test_missing_file_suggests_init(tmp_path: Path) -> None:
    error = _error_of(tmp_path / "none.yml")
    assert error.message == (
        f"no inventory {tmp_path}/none.yml: specify one with -i, or create one: orchestrator init USER@MASTER"
    )
    assert error.next_step == suggest_external("orchestrator", "init", "--help")


@pytest.mark.parametrize("text", ["", " \r\n", "# nothing\n", "---\n", "--- # nothing\n{}\n...\n"])
def test_empty_file_suggests_init(text: str, tmp_path: Path) -> None:
    file = tmp_path / "empty.yml"
    file.write_text(text)
    error = _error_of(file)
    assert error.message == f"{file} is empty: write an inventory with `orchestrator init USER@MASTER -o NEW_FILE`"
    assert error.next_step == suggest_external("orchestrator", "init", "--help")


def test_directory_is_refused(tmp_path: Path) -> None:
    assert _error_of(tmp_path).message == f"cannot read the inventory {tmp_path}: Is a directory"


def test_oversized_file_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "snapshot.db"
    with file.open("wb") as stream:
        stream.truncate(5 << 20)
    assert _error_of(file).message == f"the inventory {file} exceeds the limit of 4 MiB"
    assert _error_of(Path("/dev/zero")).message == "the inventory /dev/zero exceeds the limit of 4 MiB"


def test_home_directory_of_unknown_user_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "prod.yml"
    file.write_text(GOOD.replace("user: ops", "key: ~nobody-of-that-name/key"))
    message = "~nobody-of-that-name/key: home directory does not exist; write the full path in the inventory"
    assert _error_of(file).message == message
