"""Point-in-time recovery on real Kubernetes, judged by kubectl."""

import json
import shlex
import time

from tests.e2e.lab.commands import each

NAMESPACE = "orders"


def succeeds(laptop, *arguments):
    ended = laptop.run(*arguments, "--json")
    assert ended.code == 0, ended
    return json.loads(ended.out)


def back_up(scene, laptop, directory):
    return succeeds(laptop, "backup", "-i", scene.real.inventory, "--to", directory)["path"]


def write_price(scene, price, namespace=NAMESPACE):
    metadata = {"name": "prices", "namespace": namespace}
    scene.apply([{"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"tea": price}}])


def read_price(real, namespace=NAMESPACE, host=""):
    return real.kubectl("get", "configmap/prices", "--namespace", namespace, "--output=jsonpath={.data.tea}", host=host)


def delete_namespace(real):
    real.kubectl("delete", "namespace", NAMESPACE, "--wait=false")
    real.wait(lambda: f"/{NAMESPACE}" not in real.objects("namespaces"), "end of the namespace")


def wait_for_renewal(real):
    """Wait until the scheduler has renewed its Lease twice, so that the WAL shows that time has passed."""
    renewals = set()
    real.wait(
        lambda: (
            renewals.add(real.objects("leases")["kube-system/kube-scheduler"]["spec"]["renewTime"]) or len(renewals) > 2
        ),
        "renewals of the scheduler's Lease",
    )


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

    prices = succeeds(laptop, "changes", *inventory, "configmap/prices", "-n", NAMESPACE)["changes"]
    assert [change["verb"] for change in prices] == ["created", "updated", "deleted"]
    assert prices[1]["revision"] == int(revision)
    (deletion,) = succeeds(laptop, "changes", *inventory, "--deleted", "-n", NAMESPACE, "--since", "1h")["changes"]
    assert (deletion["resource"], deletion["name"], deletion["objects"]) == ("namespaces", NAMESPACE, 4)
    at_time = laptop.run(
        "snapshot", "get", backup, "configmap/prices", "-n", NAMESPACE, *inventory, "--at", earlier, "-o", "json"
    )
    assert json.loads(at_time.out)["data"] == {"tea": "3"}, at_time

    undo = (*shlex.split(deletion["undo"])[1:], "--confirm", real.machines.name)
    checks = succeeds(laptop, *undo, "--snapshot", backup)["replay"]["checks"]
    assert {"sequence", "revisions", "live-hash"} <= {check["name"] for check in checks if check["has_passed"]}, checks
    assert read_price(real) == "4"
    assert real.objects("secrets")[f"{NAMESPACE}/token"]["data"] == {"key": "dmFsdWU="}

    # Without a backup: first from the members' history, then from the WAL once a compaction has passed the deletion.
    for price, compacts in (("5", False), ("6", True)):
        write_price(scene, price)
        delete_namespace(real)
        if compacts:
            wait_for_renewal(real)
            real.compact()
        source = succeeds(laptop, *undo)["snapshot"]
        assert read_price(real) == price
        assert "WAL" in source or not compacts
    checks = succeeds(laptop, "snapshot", "replay", backup, *inventory, "--at", "end", "--to", tmp_path / "end.db")[
        "replay"
    ]["checks"]
    assert [check for check in checks if not check["has_passed"]] == []
    delete_namespace(real)


def test_backup_rolled_forward_has_the_last_write_before_all_databases_were_destroyed(scene, laptop, tmp_path):
    real = scene.real
    backup = back_up(scene, laptop, tmp_path / "backups")
    write_price(scene, "first", "default")
    write_price(scene, "last", "default")
    each(real.hosts.masters, lambda host: real.damage_database(host.name))

    plain = succeeds(laptop, "plan", "-i", real.inventory, "--snapshot", backup)
    assert "`--at end` would save" in plain["plan"]["wal_hint"]
    restored = laptop.run("restore", *scene.confirmed, "--snapshot", backup, "--at", "end")
    assert restored.code == 0, restored
    assert "has replayed to the same HashKV" in restored.err + restored.out
    scene.assert_as_before()
    assert {read_price(real, "default", host.name) for host in real.hosts.servers} == {"last"}
    real.kubectl("delete", "configmap/prices", "--namespace", "default")
