"""Problems that would keep a joining etcd from running are detected before its member is removed."""

import shutil

import pytest

from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost

pytestmark = WITHOUT_APPLETS
NOBODY = "65534:65534"


def test_binary_writable_by_others_is_refused(host: FakeHost) -> None:
    program = host.root / "etcd"
    shutil.copy("/bin/true", program)
    program.chmod(0o777)
    result = host.look("stage/is_runnable.sh", program=program, owner="0:0 700 ?", runs_as="0:0")
    assert result.returncode == 1
    assert "others than root can change" in result.stdout


@pytest.mark.parametrize(("runs_as", "code"), [("0:0", 0), (NOBODY, 1)])
def test_key_must_be_readable_by_etcd_user(host: FakeHost, runs_as: str, code: int) -> None:
    key = host.root / "peer.key"
    key.touch(mode=0o600)
    values = {"program": "/bin/true", "owner": f"{NOBODY} 700 ?", "runs_as": runs_as, "peer_key": key}
    assert host.look("stage/is_runnable.sh", **values).returncode == code
