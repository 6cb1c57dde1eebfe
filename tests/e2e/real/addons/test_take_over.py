import json

from harness.laptop import Laptop
from harness.real.applications import Applications
from harness.real.scene import Scene
from tests.e2e.real.addons.user import User


def test_a_moved_pod_does_not_run_twice_after_a_take_over(real, laptop, tmp_path):
    user = User(real, laptop)
    apps = Applications(real)
    apps.deploy()
    restore = ("restore", *user.back_up(), "--override", "quorum-healthy", *user.confirmation)
    apps.work(apps.move_queue, apps.replace_database)
    Scene(real).abandon_in("api", laptop, *restore)
    run = json.loads(laptop.run("status", "-i", real.inventory, "--json").out)["run"]

    result = Laptop(tmp_path / "second", None).json(*restore, "--take-over", run)

    assert result["parked_pods"] == []
    apps.wait_as_in_backup()
    apps.assert_stopped_properly()
    apps.remove()
