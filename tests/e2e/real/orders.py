"""A namespace with a price that the point-in-time tests change, delete and recover."""

NAMESPACE = "orders"


def back_up(scene, laptop, directory):
    return laptop.json("backup", "-i", scene.real.inventory, "--to", directory)["path"]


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
