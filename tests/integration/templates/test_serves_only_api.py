"""Telling a member that we call in the wrong way from one that has failed."""

import fcntl

import pytest

from tests.integration.templates.host import volume_values

pytestmark = pytest.mark.parametrize("host", ["dash"], indirect=True)


@pytest.mark.parametrize(
    ("is_running", "after_pause", "is_wrong"),
    [
        (True, "*/readyz) printf ok ;;", True),
        (False, "*/readyz) printf ok ;;", False),
        (True, "*/readyz) printf '[-]etcd failed' ;;", False),
        (True, "*/readyz) printf ok ;; */version) echo etcdserver ;;", False),
    ],
    ids=["wrong call", "member down", "API server follows it down", "member has just started"],
)
def test_only_a_lasting_contradiction_counts(host, is_running, after_pause, is_wrong):
    host.write_member()
    paused = host.root / "paused"
    host.program("sleep", f"touch {paused}")
    before_pause = 'case "$*" in */readyz) printf ok ;; *) exit 7 ;; esac'
    host.program("curl", f'if [ -e {paused} ]; then case "$*" in {after_pause} esac; else {before_pause}; fi')
    values = volume_values(host.root / "data", host.member, "http://localhost:1", "http://localhost:2")

    with (host.member / "snap/db").open() as database:
        if is_running:
            fcntl.flock(database, fcntl.LOCK_EX)
        facts = host.facts("observe/volume.sh", shared=(), port="3", api_addresses="127.0.0.1", **values)

    assert ("serves_only_api" in facts) is is_wrong
