"""Recovery of objects from a point in time on real Kubernetes, judged by kubectl."""

import json
import shlex
import time

from tests.e2e.real.orders import NAMESPACE, back_up, delete_namespace, read_price, wait_for_renewal, write_price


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
    delete_namespace(real)


def test_namespace_comes_back_from_the_members_history_or_else_from_the_wal(scene, laptop, tmp_path):
    real = scene.real
    backup = back_up(scene, laptop, tmp_path / "backups")
    real.kubectl("create", "namespace", NAMESPACE)
    for price, compacts in (("5", False), ("6", True)):
        write_price(scene, price)
        delete_namespace(real)
        if compacts:
            wait_for_renewal(real)
            real.compact()
        point = ("--at", f"before:namespace/{NAMESPACE}")
        source = laptop.json("recover", *scene.confirmed, "-n", NAMESPACE, *point)["snapshot"]
        assert read_price(real) == price
        assert "WAL" in source or not compacts
    to_end = ("-i", real.inventory, "--at", "end", "--to", tmp_path / "end.db")
    checks = laptop.json("snapshot", "replay", backup, *to_end)["replay"]["checks"]
    assert [check for check in checks if not check["has_passed"]] == []
    delete_namespace(real)
