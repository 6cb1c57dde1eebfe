"""What happens to a schedule in a year. Each event yields after every change, with the verdict that it expects."""

import asyncio
import inspect
import json
import shlex

from harness.kubernetes_objects import object_bytes
from tests.e2e.backup_years.site import MANIFESTS, SHARE

NEWEST = "$(grep -l '\"host\": \"{host}\"' demo-*.json | tail -n 1 | sed 's/json$//')"


def _in_folder(site, host, command):
    return site.cluster.run(host, f"cd {site.folder} && newest={NEWEST.format(host=host.member)} && {command}")


async def a_day_passes(site, host):
    for each in site.scheduled:
        await site.start(each, "backup", "wal", "verify", "upload")
    yield "ok"
    for each in site.scheduled:
        own = await _in_folder(site, each, f"""grep -l '"host": "{each.member}"' demo-*.json""")
        assert len(set(own.split()) - site.damaged) == 3, "each master keeps its own three"


async def the_newest_file_is_cut_short(site, host):
    await site.start(host, "backup", "upload")
    name = await _in_folder(site, host, "truncate -s -512 ${newest}db && echo ${newest}json")
    site.damaged.add(name.strip())  # Retention neither counts nor deletes it.
    yield "warning"
    await site.start(host, "backup")


async def the_clock_was_a_year_ahead(site, host):
    await _in_folder(
        site, host, "for e in db json; do cp $newest$e demo-$(date -u -d '+1 year' +%Y%m%dt%H%M%Sz).$e; done"
    )
    yield "critical"


async def someone_deletes_the_newest_backup(site, host):
    await site.start(host, "backup", "upload")
    await _in_folder(site, host, "rm ${newest}db ${newest}json")
    yield "warning"


async def others_put_files_there(site, host):
    await _in_folder(site, host, "echo x | tee notes.json mine.db test-20200101t000000z.db && gzip -kf ${newest}db")
    yield "ok"
    await _in_folder(site, host, "rm *.db.gz")


async def the_key_is_rotated(site, host):
    site.keys.append(f"key{int(site.keys[0][3:]) + 1}")
    site.configure_keys()
    yield "ok"
    site.keys.reverse()
    site.configure_keys()
    site.rewrite_secrets()
    yield "ok"
    site.keys.pop()
    site.configure_keys()
    yield "critical"


async def a_member_is_cut_off(site, host):
    others = [other for other in site.masters if other is not host]
    routes = "".join(f"ip route VERB blackhole {other.address}; " for other in others)
    await site.cluster.run(host, routes.replace("VERB", "add"))
    await site.cluster.wait_healthy(others)
    await site.start(host, "backup")
    await site.start(others[0], "backup")
    await site.start(host, "backup")
    status = json.loads(site.run("orchestrator backup status -i demo.yml --json"))
    newest_with_quorum = next(master["name"] for master in status["masters"] if master["host"] == others[0].member)
    assert status["latest"].endswith(f"{newest_with_quorum}.db")
    await site.cluster.run(host, routes.replace("VERB", "del"))
    await site.cluster.wait_healthy(site.masters)
    yield "warning"


async def etcd_starts_empty(site, host):
    await site.stop_etcd(site.masters)
    status = json.loads(site.run("orchestrator backup status -i demo.yml --json"))
    assert status["verdict"] == "ok"
    real = status["latest"]
    await site.on(site.masters, "rm -r /var/lib/etcd*/member")
    await site.start_etcd(site.masters)
    site.create_kubernetes()
    yield "critical", "check"
    site.schedule(wal=False)
    assert not site.schedule()["jobs"], "a backup of this etcd would bury the real ones"
    await site.start(host, "backup")
    yield "critical", "check"
    restore = f"orchestrator restore -i demo.yml --snapshot {real} --override quorum-healthy --override other-cluster"
    site.run(json.loads(site.run(f"{restore} --json"))["next_backup"])
    yield "critical"


async def the_operator_restores(site, host):
    site.run("orchestrator restore -i demo.yml --snapshot latest --override quorum-healthy")
    yield "ok"


async def the_operator_rolls_back(site, host):
    """The newest backup has the restored data, and the masters have returned to the older one's."""
    await site.start(host, "backup", "wal")
    site.run("orchestrator restore -i demo.yml --snapshot latest --override quorum-healthy")
    await site.start(host, "backup", "wal")
    discarded = json.loads(site.run("orchestrator backup status -i demo.yml --json"))["latest"].rpartition("/")[2]
    # With a ready API server, the rollback would restore a copy, which begins a third history.
    await site.on(site.masters, f"mv {MANIFESTS}/kube-apiserver.yaml /etc/kubernetes; sleep 3")
    site.run("orchestrator rollback -i demo.yml --confirm demo --no-protect")
    await site.on(site.masters, f"mv /etc/kubernetes/kube-apiserver.yaml {MANIFESTS}; sleep 15")
    site.put({"/registry/configmaps/default/later": object_bytes("v1", "ConfigMap", "default", "later", "uid")})
    await site.start(host, "wal")
    yield "ok"
    get = "orchestrator snapshot get latest -i demo.yml configmaps later -n default --at end"
    assert "later" in site.run(get)
    await site.stop_etcd(site.masters)
    destroy = "for db in /var/lib/etcd*/member/snap/db; do dd if=/dev/zero of=$db count=64 conv=notrunc; done"
    await site.on(site.masters, f"{destroy}; mv /root/etcd.yaml {MANIFESTS}")
    diagnosis = site.run("orchestrator check -i demo.yml")
    assert discarded not in diagnosis
    site.run(diagnosis.partition("next:")[2].splitlines()[0])
    assert "later" in site.run(get)


async def the_share_is_not_mounted(site, host):
    if site.is_shared:
        await site.cluster.run(host, f"umount {SHARE}")
        await site.start(host, "backup")
        yield "warning"


async def etcds_directory_moves(site, host):
    await site.stop_etcd([host])
    move = 'old=$(sed -n "s#^ *path: \\(/var/lib/etcd.*\\)#\\1#p" /root/etcd.yaml); cp -a $old $old-new'
    await site.cluster.run(host, f'{move}; sed -i "s#path: $old\\$#&-new#" /root/etcd.yaml')
    await site.start_etcd([host])
    await site.start(host, "backup", "wal")
    yield "warning"


async def the_certificates_move(site, host):
    await site.stop_etcd([host])
    old = 'old=$(sed -n "s#^ *path: \\(/etc/kubernetes/pki/etcd.*\\)#\\1#p" /root/etcd.yaml)'
    copy = 'cp -a $old $old-new; rm $old/peer.* $old/server.*; sed -i "s#path: $old\\$#&-new#" /root/etcd.yaml'
    await site.cluster.run(host, f"{old}; {copy}")
    await site.start_etcd([host])
    await site.start(host, "backup")
    yield "warning"


async def a_master_gets_the_leaders_snapshot(site, host):
    await site.start(host, "backup")
    await site.stop_etcd([host])
    for _ in range(7):  # The leader keeps 5,000 entries for its followers.
        await asyncio.gather(*(asyncio.to_thread(site.put, {"/busy": b"x"}) for _ in range(850)))
    await site.start_etcd([host])
    for _ in range(2):  # before and after the archiver has recorded it
        masters = json.loads(site.run("orchestrator backup status -i demo.yml --json"))["masters"]
        live = {master["host"]: any(window["is_live"] for window in master["wal"]["windows"]) for master in masters}
        assert not live[host.member]
        await site.start(host, "wal")
    yield "ok"


async def a_backup_is_due_at_boot(site, host):
    await site.stop_etcd([host])
    job = asyncio.ensure_future(site.start(host, "backup"))
    await asyncio.sleep(3)
    await site.start_etcd([host])
    await job
    yield "ok"


async def a_master_is_replaced(site, host):
    await site.cluster.run(host, "systemctl stop $(cd /etc/systemd/system && ls orchestrator-*.timer)")
    await site.cluster.run(host, "rm /etc/systemd/system/orchestrator-* /etc/tmpfiles.d/orchestrator-*")
    await site.cluster.run(host, "cd /var/lib/orchestrator && rm *-demo.sh *-demo.json")
    checked = json.loads(site.run("orchestrator check -i demo.yml --json"))
    assert "schedule-missing" in [finding["name"] for finding in checked["findings"]]
    (command,) = checked["choices"].values()  # `next` is about the controllers, which the stand-ins lack.
    assert site.upload in shlex.split(command)
    yield "warning"


async def a_timer_is_stopped(site, host):
    await site.cluster.run(host, "systemctl stop orchestrator-backup-demo.timer")
    yield "warning"


async def the_destination_was_down(site, host):
    await site.cluster.run(host, "touch /root/vault-is-down")
    await site.start(host, "backup", "upload", "upload")
    await site.cluster.run(host, "rm /root/vault-is-down")
    yield "warning"


async def the_upload_command_is_edited(site, host):
    site.upload += "; true"
    site.schedule()
    yield "ok"
    await site.start(host, "upload", "upload")
    status = json.loads(site.run("orchestrator backup status -i demo.yml --json"))
    assert all(master["upload"]["older_files"] for master in status["masters"])
    yield "ok"


async def a_new_destination_is_down(site, host):
    await site.cluster.run(host, "touch /root/vault-is-down")
    site.upload += "; :"
    failed = [(job["host"], job["job"]) for job in site.schedule(exit_code=20)["jobs"] if not job["is_good"]]
    assert failed == [(host.member, "upload")]
    await site.cluster.run(host, "rm /root/vault-is-down")
    yield "warning"


async def the_command_is_repeated(site, host):
    site.schedule()  # an earlier event may have left a reason to renew it
    before = await _in_folder(site, host, "ls")
    assert site.schedule()["changes"] == []
    assert await _in_folder(site, host, "ls") == before
    yield "ok"


async def the_operator_forgets_the_options(site, host):
    refusal = json.loads(site.run("orchestrator backup schedule -i demo.yml --every 12h --keep 3 --json", exit_code=3))
    assert not json.loads(site.run(refusal["next"]))["jobs"]
    yield "ok"
    assert not site.schedule()["jobs"]


async def the_retention_would_fill_the_disk(site, host):
    options = f"--every 1m --keep-days 36500 --upload '{site.upload}' --json"
    refusal = json.loads(site.run(f"orchestrator backup schedule -i demo.yml {options}", exit_code=3))
    assert "schedule-room" in refusal["error"]
    yield "ok"


async def etcd_has_an_alarm(site, host):
    member = site.cluster.member(host)
    member_id = member.call("/v3/maintenance/status", {})["header"]["member_id"]
    alarm = {"memberID": member_id, "alarm": "CORRUPT"}
    member.call("/v3/maintenance/alarm", {**alarm, "action": "ACTIVATE"})
    await site.start(host, "backup")
    status = json.loads(site.run("orchestrator backup status -i demo.yml --json", exit_code=3))
    assert status["problems"][0]["next"] == "orchestrator check -i demo.yml"
    member.call("/v3/maintenance/alarm", {**alarm, "action": "DEACTIVATE"})
    site.run("orchestrator plan -i demo.yml --snapshot latest --override quorum-healthy", exit_code=3)
    yield "critical"


async def a_backup_rots(site, host):
    await site.start(host, "backup")
    await _in_folder(site, host, "printf rotten | dd of=${newest}db bs=1 seek=9000 conv=notrunc 2>/dev/null")
    await site.start(host, "verify")
    yield "warning"


async def one_read_of_the_share_fails(site, host):
    await site.start(host, "backup")
    fails_once = '[ ! -e /root/slow ] || { rm /root/slow; exit 1; }; exec /usr/bin/sha256sum "$@"'
    await site.cluster.run(host, "touch /root/slow")
    with site.program(host, "sha256sum", fails_once):
        await site.start(host, "verify")
    await site.cluster.run(host, "test ! -e /root/slow")
    yield "ok"


async def someone_deletes_all_backups(site, host):
    await site.on(site.scheduled, f"rm -f {site.folder}/demo-*")
    site.run("orchestrator backup status -i demo.yml --prometheus demo.prom", exit_code=3)
    assert 'etcd_backup_status{cluster="demo"} 2' in (site.cluster.laptop / "demo.prom").read_text()
    for each in site.scheduled * 3:
        await site.start(each, "backup", "upload")
    yield "ok"


async def the_operator_writes_a_careless_upload(site, host):
    for options in ("'echo put $NAME | sftp vault' --unencrypted", "'cp $NAME /mnt'"):
        site.run(f"orchestrator backup schedule -i demo.yml --keep 3 --upload {options}", exit_code=3)
    yield "ok"


async def the_disk_fills_up(site, host):
    site.schedule(retention="--keep-days 90")
    await site.start(host, "backup")
    older = 'demo-$(date -u -d "-$minutes minutes" +%Y%m%dt%H%M%Sz)'
    copy = f"name={older}; cp ${{newest}}db $name.db; sed 's/\"wal_series.*wal\", //' ${{newest}}json >$name.json"
    await _in_folder(site, host, f"for minutes in $(seq 100 130); do {copy}; done")
    with site.program(host, "df", "echo /dev/full 100000000 90000000 10000000 90% /"):
        await site.start(host, "backup")
    yield "warning", "repair"
    await site.start(host, "backup")
    yield "ok"
    site.schedule()
    await site.start(host, "backup")


async def the_directory_is_opened_to_everyone(site, host):
    await site.start(host, "backup", "upload")
    await site.cluster.run(host, f"chmod 777 {site.folder}")
    yield "critical", "repair"
    await site.cluster.run(host, f"chmod 700 {site.folder}")
    yield "ok"


EVENTS = list(filter(inspect.isasyncgenfunction, globals().copy().values()))
