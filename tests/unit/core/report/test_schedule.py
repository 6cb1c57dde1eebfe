"""What `backup schedule` shows before it asks."""

from dataclasses import replace

from harness.next_steps import render_after
from orchestrator.adapters.screen.backup_tables import print_schedule_change
from orchestrator.adapters.templates import read_templates
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.backups.schedules import ScheduleSettings, render_schedule_files, schedule_file_paths
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.plans.schedule import SchedulePlanner
from orchestrator.core.report.backups.results import ScheduleChange
from orchestrator.core.report.backups.schedule import schedule_lines
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.result import RunResult
from orchestrator.distros import KUBLR
from tests.support import builders
from tests.support.screens import assert_golden

INVENTORY = builders.inventory()
PLAIN = ScheduleSettings(period_s=6 * 3600, master_count=None, directory="/var/backups/etcd-prod-1", keep=28)
UPLOAD = 'rclone copyto "$FILE" "store:etcd/$NAME"'
FULL = replace(
    PLAIN, period_s=900, keep_days=14, verify_s=7 * 86400, wal=True, upload=UPLOAD, on_failure="alert@.service"
)
ALL_JOBS = ("backup", "verify", "wal", "upload")


def timers(jobs: tuple[str, ...]) -> dict[str, str]:
    paths = schedule_file_paths(INVENTORY.masters[0], INVENTORY.cluster)
    return {paths[f"{job}.timer"]: "[Timer]" for job in jobs}


def change(settings: ScheduleSettings | None, before: tuple[str, ...], after: tuple[str, ...]) -> ScheduleChange:
    hosts = ("master-1", "master-2")
    installed = {host: MasterSchedule(host, timers(before), directory=PLAIN.directory) for host in hosts}
    summary = schedule_lines(INVENTORY, settings, installed, dict.fromkeys(hosts, timers(after)))
    return ScheduleChange(("+    exit 1",), builders.plan(), summary=summary)


def test_installation_replacement_and_removal(printed):
    encrypted = replace(PLAIN, encrypt_to=("age1" + "q" * 58,))
    changes = (change(FULL, (), ALL_JOBS), change(encrypted, ALL_JOBS, ("backup",)), change(None, ("backup",), ()))
    assert_golden("schedule-80.txt", "\n".join(printed(print_schedule_change, each) for each in changes))


def test_verbose_shows_the_scripts_with_their_indentation_before_the_summary(printed):
    lines = printed(print_schedule_change, change(PLAIN, (), ("backup",)), verbose=1).splitlines()
    assert lines[0] == "+    exit 1"
    assert lines[-1].endswith("install this schedule")


def test_replacement_names_every_option_that_stops():
    def render(settings: ScheduleSettings) -> dict[str, str]:
        paths = dict.fromkeys(builders.masters(), ("/etc/kubernetes",))
        return render_schedule_files(
            INVENTORY, builders.masters(), KUBLR, builders.scripts(), read_templates(), settings, paths
        )["master-1"]

    old = replace(FULL, master_count=1, verify_s=0, wal=False, encrypt_to=("age1a", "age1b"), with_secrets=True)
    installed = {"master-1": MasterSchedule("master-1", render(old))}

    def stopped(new: ScheduleSettings) -> list[str]:
        changes = dict(schedule_lines(INVENTORY, new, installed, {"master-1": render(new)}))["changes"]
        return changes.partition("STOPS ")[2].split(", ")

    assert stopped(PLAIN) == [
        "saving certificates and keys",
        "uploads",
        "encryption",
        "starting alert@.service after a failure",
        "using --keep-days 14",
    ]
    assert stopped(replace(old, encrypt_to=("age1a",), upload="other $FILE", directory="/b")) == [
        "encryption for age1b",
        "using /var/backups/etcd-prod-1",
        "uploads with the installed command",
    ]


def test_stopped_timers_are_only_started():
    assert "start the timers" in dict(change(FULL, ALL_JOBS, ALL_JOBS).summary)["changes"]


def test_nothing_to_change():
    assert "already in place" in dict(schedule_lines(INVENTORY, PLAIN, {}, {}))["result"]
    assert "no master has a schedule" in dict(schedule_lines(INVENTORY, None, {}, {}))["result"]


def test_removal_from_one_master_does_not_speak_for_the_others():
    phases = SchedulePlanner(INVENTORY, builders.masters(), {"master-2": {}}, "a-run", "a-laptop").phases()
    plan = builders.plan().model_copy(update={"kind": PlanKind.SCHEDULE, "phases": phases, "snapshot": None})
    result = dict(CompletedRun(plan, RunResult(), 1.0, render=render_after()).lines())["result"]
    assert result.startswith("removed: the schedule on master-2;")
    assert phases[1].title.startswith("stop the timers")
