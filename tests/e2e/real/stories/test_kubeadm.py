"""CI's story on kubeadm: nothing that was written after the backup is lost. kubectl is the judge."""

import json
import shlex
import time

from tests.e2e.lab.commands import each
from tests.e2e.real.observers import informers, outlived, probe, unsettled
from tests.e2e.real.orders import NAMESPACE, back_up, delete_namespace, read_price, wait_for_renewal, write_price
from tests.e2e.real.writer import writer

WRITES = 50


def test_no_acknowledged_write_is_lost_when_all_databases_are_destroyed(scene, laptop, tmp_path):
    real = scene.real
    backup = back_up(scene, laptop, tmp_path / "backups")
    with informers(real, real.hosts.servers[-1].name) as (informer,), probe(real, "roll-forward") as probed:
        with writer(real, "default") as acknowledged:
            real.wait(lambda: len(acknowledged) >= WRITES, "acknowledged writes")
            each(real.hosts.masters, lambda host: real.damage_database(host.name))
        with laptop.start("restore", *scene.confirmed, "--snapshot", backup, "--at", "end") as process:
            process.until(" start: ")
            start_s = time.time()
            restored = process.end()
        assert restored.code == 0, restored
        assert "has replayed to the same HashKV" in restored.err + restored.out
        assert unsettled(informer) == []
    assert probed.summary.outlived(start_s - probed.summary.zero) == (), probed.summary.text()
    assert outlived(real) == []
    for host in real.hosts.servers:
        assert {f"default/{name}" for name in acknowledged} <= real.objects("configmaps", host.name).keys(), host.name
    scene.assert_as_before()


def test_namespace_from_after_the_backup_comes_back_as_it_was_before_its_deletion(scene, laptop, tmp_path):
    real, inventory = scene.real, ("-i", scene.real.inventory)
    backup = back_up(scene, laptop, tmp_path / "backups")
    real.kubectl("create", "namespace", NAMESPACE)
    real.kubectl("create", "secret", "generic", "token", "--namespace", NAMESPACE, "--from-literal=key=value")
    write_price(scene, "3")
    wait_for_renewal(real)
    earlier = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 1))
    wait_for_renewal(real)
    write_price(scene, "4")
    revision = real.objects("configmaps")[f"{NAMESPACE}/prices"]["metadata"]["resourceVersion"]
    delete_namespace(real)

    prices = laptop.json("changes", *inventory, "configmap/prices", "-n", NAMESPACE)["changes"]
    assert [change["verb"] for change in prices] == ["created", "updated", "deleted"]
    assert prices[1]["revision"] == int(revision)
    (deletion,) = laptop.json("changes", *inventory, "--deleted", "-n", NAMESPACE, "--since", "1h")["changes"]
    assert (deletion["resource"], deletion["name"], deletion["objects"]) == ("namespaces", NAMESPACE, 4)
    at_time = laptop.run(
        "snapshot", "get", backup, "configmap/prices", "-n", NAMESPACE, *inventory, "--at", earlier, "-o", "json"
    )
    assert json.loads(at_time.out)["data"] == {"tea": "3"}, at_time

    undo = (*shlex.split(deletion["undo"])[1:], "--confirm", real.machines.name)
    assert "--at" in undo
    checks = laptop.json(*undo, "--snapshot", backup)["replay"]["checks"]
    assert {"sequence", "revisions", "live-hash"} <= {check["name"] for check in checks if check["has_passed"]}, checks
    assert read_price(real) == "4"
    assert real.objects("secrets")[f"{NAMESPACE}/token"]["data"] == {"key": "dmFsdWU="}

    write_price(scene, "5")
    edit = laptop.json("changes", *inventory, "configmap/prices", "-n", NAMESPACE, "--since", "10m")["actions"][-1]
    laptop.json(*shlex.split(edit["undo"])[1:], "--confirm", real.machines.name)
    assert read_price(real) == "4"
