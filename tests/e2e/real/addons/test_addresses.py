from harness.real.addons.clients import Clients
from harness.real.addons.faults import power_off, power_on
from harness.real.addons.web import Web
from harness.real.applications.logs import now_s
from tests.e2e.real.addons.user import User


def ready_addresses(real, worker):
    pods = [pod for pod in real.objects("pods").values() if pod["spec"].get("nodeName") == worker]
    statuses = [pod["status"] for pod in pods if not pod["spec"].get("hostNetwork")]
    return {status["podIP"] for status in statuses if status.get("containerStatuses", [{}])[0].get("ready")}


def test_no_request_fails_although_a_worker_has_rebooted_since_the_backup(real, laptop):
    user, clients, web = User(real, laptop), Clients(real), Web(real, "rebooted")
    web.create()
    worker = next(pod["spec"]["nodeName"] for name, pod in real.objects("pods").items() if "/rebooted-" in name)
    before = ready_addresses(real, worker)
    *_, backup = user.back_up()
    inventory = real.inventory.with_name("if-needed.yml")  # a restart of kubelet can fail requests too
    inventory.write_text(real.inventory.read_text().replace("restart: services", "restart: if-needed"))
    power_off(real, worker)
    power_on(real, worker)
    real.wait(lambda: len(ready_addresses(real, worker) - before) == len(before), "new addresses")
    clients.start(web)
    since_s = now_s()

    laptop.json("restore", "-i", inventory, "--snapshot", backup, "--override", "quorum-healthy", *user.confirmation)

    clients.wait_served(web)
    clients.stop()
    web.delete()
    assert clients.failed_seconds(since_s) == {web.name: 0}
