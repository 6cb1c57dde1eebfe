"""What happens to a schedule in a year. Each event yields after every change, with the verdict that it expects."""

import asyncio
import json

from tests.e2e.backup_years.site import SHARE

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
    await site.start(host, "backup")
    yield "critical", "check"
    restore = f"orchestrator restore -i demo.yml --snapshot {real} --override quorum-healthy --override other-cluster"
    site.run(json.loads(site.run(f"{restore} --json"))["next_backup"])
    yield "critical"


async def the_operator_restores(site, host):
    site.run("orchestrator restore -i demo.yml --snapshot latest --override quorum-healthy")
    yield "ok"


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
    await site.cluster.run(host, "rm /etc/systemd/system/orchestrator-* /var/lib/orchestrator/*-demo.sh")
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
    for each in site.scheduled:
        await site.start(each, "backup", "upload", "upload")
    yield "ok"


async def a_backup_rots(site, host):
    await site.start(host, "backup")
    await _in_folder(site, host, "printf rotten | dd of=${newest}db bs=1 seek=9000 conv=notrunc 2>/dev/null")
    await site.start(host, "verify")
    yield "warning"


async def the_directory_is_opened_to_everyone(site, host):
    await site.start(host, "backup", "upload")
    await site.cluster.run(host, f"chmod 777 {site.folder}")
    yield "critical", "repair"
    await site.cluster.run(host, f"chmod 700 {site.folder}")
    yield "ok"


EVENTS = [function for name, function in globals().copy().items() if hasattr(function, "__code__") and name[0] != "_"]
