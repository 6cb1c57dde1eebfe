"""No snapshot takes the space that a serving etcd needs for its WAL."""

import shutil

import pytest


@pytest.mark.parametrize("host", ["dash"], indirect=True)  # busybox prefers its applets to the stubs
@pytest.mark.parametrize(("free_mb", "code"), [(150, 1), (210, 0)])
def test_snapshot_needs_room_for_another_wal_segment(host, free_mb, code):
    (host.member / "snap").mkdir(parents=True)
    with (host.member / "snap/db").open("wb") as database:
        database.truncate(145_000_000)
    host.program("stat", f'[ "$1" = -f ] && exec echo {free_mb} "* 1000000"; exec {shutil.which("stat")} "$@"')

    values = {"folder": host.root, "member": host.member, "size": 145_000_000}
    assert host.look("safeguard/has_room.sh", **values).returncode == code
    (host.member.parent / "safety.db.part.1").hardlink_to(host.member / "snap/db")
    assert host.look("safeguard/has_room.sh", **values | {"folder": host.member.parent}).returncode == 0
    result = host.act("safeguard/take.sh", member=host.member, agent="/none")
    assert ("no room for the WAL" in result.stdout) == bool(code)
