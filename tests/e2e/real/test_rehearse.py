"""`rehearse --on`: a host tests a backup with its own API server's binary."""

from harness import snapshots


def test_host_lists_every_object_with_its_own_api_server(scene, laptop):
    real, host = scene.real, scene.real.hosts.servers[-1].name
    live_pids = real.machines.exec(host, ["pgrep", "-x", "kube-apiserver"])
    etcd = () if real.hosts.servers == real.hosts.masters else ("--etcd", snapshots.BINARIES)
    api = laptop.json("rehearse", scene.backup, "-i", real.inventory, "--on", host, "--api", *etcd)["api"]
    assert (api["faults"], api["objects"] > len(scene.objects) / 2) == ([], True)
    assert real.machines.exec(host, ["pgrep", "-x", "kube-apiserver"]) == live_pids
    left = real.machines.exec(host, ["ls", "/var/lib/orchestrator/rehearsal"]).split()
    assert left == ["attempt", "reserve", "steps"]


def test_binary_merely_named_kube_apiserver_is_not_run(scene, laptop):
    real, host = scene.real, scene.real.hosts.workers[0].name
    start = "cp /bin/sleep /root/kube-apiserver && systemd-run --unit=impostor /root/kube-apiserver 600"
    real.machines.shell(host, start)
    try:
        options = ("--on", host, "--etcd", snapshots.BINARIES, "--encryption-config", f"{host}:/dev/null")
        ended = laptop.run("rehearse", scene.backup, "-i", real.inventory, *options)
    finally:
        real.machines.exec(host, ["systemctl", "stop", "impostor"])
    assert (ended.code, "no API server on this host runs as root" in ended.error) == (3, True), ended
