"""What would keep a joining etcd from running is found before its member is removed."""

from __future__ import annotations

import shutil

import pytest

from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost

pytestmark = WITHOUT_APPLETS
NOBODY = "65534:65534"


def test_a_program_that_others_can_change(host: FakeHost) -> None:
    program = host.root / "etcd"
    shutil.copy("/bin/true", program)
    program.chmod(0o777)
    ended = host.look("stage/is_runnable.sh", program=program, owner="0:0 700 ?", runs_as="0:0")
    assert ended.returncode == 1
    assert "others than root can change" in ended.stdout


@pytest.mark.parametrize(("runs_as", "code"), [("0:0", 0), (NOBODY, 1)])
def test_a_key_that_the_owner_of_the_data_cannot_read(host: FakeHost, runs_as: str, code: int) -> None:
    key = host.root / "peer.key"
    key.touch(mode=0o600)
    values = {"program": "/bin/true", "owner": f"{NOBODY} 700 ?", "runs_as": runs_as, "peer_key": key}
    assert host.look("stage/is_runnable.sh", **values).returncode == code
