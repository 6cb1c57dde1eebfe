"""The faults found in a member's files. A log message alone never marks a database or WAL as damaged."""

from orchestrator.core.diagnosis.state import Cause, Outlook
from orchestrator.core.diagnosis.subject import Subject


def find_obvious_damage(subject: Subject) -> Cause | None:
    """Return the damage that is visible without reading the files."""
    if subject.symptoms.is_headless:
        return _damaged_database(subject, "it has no header")
    if subject.symptoms.has_database and subject.symptoms.wal is None:
        return _lost_wal(subject, "is missing")
    return None


def find_damage(subject: Subject) -> Cause | None:
    reading = subject.symptoms.reading
    if reading is None:
        return None
    if reading.database_damage:
        return _damaged_database(subject, reading.database_damage)
    if reading.wal_damage:
        return Cause(f"etcd's WAL is damaged ({reading.wal_damage})", outlook=Outlook.REJECTED)
    if subject.symptoms.has_new_wal:
        return _lost_wal(subject, f"was lost and recreated, after the database's entry {reading.applied_index}")
    return None


def evaluate_blamed_data(subject: Subject) -> Cause:
    """Check the files after a log has reported that etcd cannot use them."""
    if cause := find_damage(subject):
        return cause
    if subject.symptoms.reading is None:
        return Cause(
            "etcd exits, and its files were not read", "run `check`, which reads them", outlook=Outlook.UNKNOWN
        )
    if mismatch := _find_mismatch(subject):
        summary = f"etcd's data in {_member_path(subject)} does not match its WAL ({mismatch})"
        return Cause(summary, outlook=Outlook.REJECTED)
    summary = "etcd exits, but its database and its WAL show no damage"
    return Cause(summary, f"review the last change of {subject.settings}", (subject.show_settings,), Outlook.UNKNOWN)


def _find_mismatch(subject: Subject) -> str | None:
    """Compare the files. This counts only if etcd has refused them, because it can recover from a crash."""
    reading = subject.symptoms.reading
    wal = subject.symptoms.wal
    assert reading is not None
    assert wal is not None
    snapshot_index = subject.symptoms.snapshot_index
    if reading.applied_index < max(snapshot_index, wal.first_index - 1):
        return f"the database is too old: it ends at entry {reading.applied_index}"
    if reading.wal_index < reading.applied_index:
        return f"the WAL ends at entry {reading.wal_index}, the database at {reading.applied_index}"
    if snapshot_index < wal.first_index:
        return "no .snap file matches the WAL"
    return None


def _member_path(subject: Subject) -> str:
    assert subject.facts.member.config is not None
    return subject.facts.member.config.member_path


def _damaged_database(subject: Subject, damage: str) -> Cause:
    return Cause(f"etcd's database {_member_path(subject)}/snap/db is damaged ({damage})", outlook=Outlook.LOST)


def _lost_wal(subject: Subject, how: str) -> Cause:
    etcd = subject.facts.member.config
    if etcd and etcd.wal_dir:  # the real WAL may be intact somewhere else
        remedy = "mount its disk, or correct --wal-dir; if the WAL is gone for good, the member needs new data"
        return Cause(f"etcd's WAL in {etcd.wal_dir} {how}", remedy, (subject.show_settings,), Outlook.UNKNOWN)
    return Cause(f"etcd's WAL in {_member_path(subject)}/wal {how}", outlook=Outlook.REJECTED)
