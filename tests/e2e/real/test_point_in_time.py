"""Recovery of objects without a backup on real Kubernetes, judged by kubectl."""

from tests.e2e.real.orders import NAMESPACE, back_up, delete_namespace, read_price, wait_for_renewal, write_price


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
