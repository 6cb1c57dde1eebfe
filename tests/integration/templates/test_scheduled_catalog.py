"""How a schedule's jobs read their directory. `test_scheduled_parity.py` compares that with the laptop's catalog."""

import calendar
import json
import random
import shutil
from pathlib import Path

import pytest
from jinja2 import DictLoader, Environment

from orchestrator.adapters.templates import read_templates
from tests.integration.templates.host import FakeHost
from tests.integration.templates.scheduled import run, write_backup

NOW_S = calendar.timegm((2101, 1, 1, 0, 0, 0))
TEMPLATES = Environment(loader=DictLoader(read_templates()), autoescape=False)


def good_times(host: FakeHost, folder: Path) -> list[int]:
    script = host.root / "list.sh"
    output = host.root / "listed"
    catalog = TEMPLATES.get_template("units/catalog.sh").render()
    script.write_text(f"folder={folder} cluster=prod-1 began={NOW_S}\n{catalog}\ngood_backups >{output}\n")
    assert run(host, script) == 0
    return [int(line.split()[1]) for line in output.read_text().splitlines()]


@pytest.mark.every_shell
def test_times_follow_the_calendar_and_no_backup_gets_a_process(host: FakeHost) -> None:
    folder = host.root / "backups"
    leap_days = [calendar.timegm((year, 3, 1, 0, 0, 0)) + step for year in (2000, 2028, 2100) for step in (-1, 0)]
    times = [NOW_S, *leap_days, *random.Random(0).sample(range(NOW_S), 100)]
    for taken_s in (*times, NOW_S + 1):
        write_backup(folder, taken_s)
    for name in ("date", "grep", "sed", "stat", "tr"):
        host.program(name, f'echo {name} >>{host.root}/started; exec {shutil.which(name)} "$@"')
    (host.root / "started").touch()
    assert good_times(host, folder) == sorted(times, reverse=True)
    assert len((host.root / "started").read_text().split()) < 10


@pytest.mark.every_shell
def test_odd_files_are_left_out_and_hide_no_older_backup(host: FakeHost) -> None:
    folder = host.root / "backups"
    for invalid in ("20270229t000000z", "20271301t000000z", "20270431t000000z", "20270101t240000z"):
        path = write_backup(folder, 0)
        path.with_suffix(".json").rename(folder / f"prod-1-{invalid}.json")
        path.rename(folder / f"prod-1-{invalid}.db")
    indented, manual, binary, directory = (write_backup(folder, taken_s).with_suffix(".json") for taken_s in range(4))
    indented.write_text(json.dumps(json.loads(indented.read_text()), indent=2))
    manual.write_text(manual.read_text().replace('"has_quorum"', '"revision":7, "has_quorum"'))
    binary.write_bytes(bytes(range(256)))
    directory.unlink()
    directory.mkdir()
    assert good_times(host, folder) == [0]
