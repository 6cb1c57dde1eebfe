"""`off_site_day SEED DIRECTORY short|detours`, in the demo's namespaces.

etcd and the scripts are real, the rest are stand-ins.
The masters upload into a directory, whose files the test puts into a stand-in for S3.
"""

import asyncio
import random
import re
import shutil
import subprocess
import sys
import time
import uuid
from pathlib import Path

from harness.kubernetes_objects import object_bytes
from harness.s3 import serving_this_process
from orchestrator.core.backups.wal_pieces import parse_piece
from orchestrator.core.text import format_utc
from tests.e2e.manual_restores.layouts import as_kubeadm, speed_up_standins
from tests.support.age_keys import make_age_key
from tools.demo import laptop
from tools.demo.cluster import Cluster, hosts
from tools.demo.hosts import NamespaceSite, host_path

COPY = "s3://bucket/prod/"
NUMBERED = "/registry/configmaps/numbered/"
ROUNDS = 6
FAULTY_COPIES = {"short": 2, "detours": 8}
LOST = ("etc/kubernetes", "var/lib/etcd", "var/lib/orchestrator", "var/backups", "root/store")


class Day:
    def __init__(self, directory, s3):
        self.site = NamespaceSite(directory, hosts(NamespaceSite.subnet, 3, workers=0))
        self.cluster = Cluster(self.site)
        self.masters = self.cluster.masters
        self.s3 = s3
        self.key, self.recipient = make_age_key(directory / "key.txt")
        self.written_s = []

    def path(self, host, path):
        return host_path(self.site, host, path)

    async def boot(self):
        self.cluster.create()
        laptop.install_commands(self.cluster)
        names = "".join(f"{host.address} {self.site.peer_name(host)}\n" for host in self.masters)
        for host in self.masters:
            systemctl = self.path(host, "/opt/demo/systemctl")  # the test starts the jobs
            systemctl.write_text(systemctl.read_text().replace('timer.all("Timer", "OnCalendar")', "()"))
            speed_up_standins(self.path(host, "/"))
            as_kubeadm(self.path(host, "/"))
            self.path(host, "/etc/hosts").write_text(f"127.0.0.1 localhost\n{names}")
        await self.cluster.switch_on()
        await self.cluster.wait_healthy(self.masters)
        namespace = object_bytes("v1", "Namespace", "", "kube-system", str(uuid.uuid4()))
        self.cluster.member(self.masters[0]).put({"/registry/namespaces/kube-system": namespace})
        self.run(f"orchestrator init root@{self.masters[0].address} --name prod -o old.yml")
        inventory = self.cluster.laptop / "old.yml"
        for host in self.masters:  # `init` names a host after its member until its Node has registered
            inventory.write_text(inventory.read_text().replace(f" {host.member}: ", f" {host.name}: "))
        upload = 'rclone copyto "$FILE" "store:prod/$NAME"'
        options = f"--every 6h --keep 28 --wal --with-secrets --encrypt-to {self.recipient} --upload '{upload}'"
        self.run(f"orchestrator backup schedule -i old.yml --confirm prod {options}")

    async def write_and_upload(self):
        """The two masters with the schedule take turns."""
        for turn in range(ROUNDS):
            self.write()
            await asyncio.sleep(1.1)  # a piece's name has whole seconds
            jobs = (f"systemctl start orchestrator-{job}-prod.service" for job in ("wal", "upload"))
            await self.cluster.run(self.masters[turn % 2], " && ".join(jobs))
        self.write()
        for host in self.masters:
            store = self.path(host, "/root/store")
            files = [path for path in store.rglob("*") if path.is_file()]
            self.s3.objects |= {str(path.relative_to(store)): path.read_bytes() for path in files}

    def write(self):
        name = f"{len(self.written_s):03}"
        value = object_bytes("v1", "ConfigMap", "numbered", name, str(uuid.uuid4()))
        self.cluster.member(self.masters[2]).put({NUMBERED + name: value}, are_new=True)
        self.written_s.append(time.time())

    def count_until(self, time_s):
        return sum(written_s <= time_s for written_s in self.written_s)

    async def lose_everything(self):
        for host in self.masters:
            async with self.cluster.without_power(host):
                for path in LOST:
                    shutil.rmtree(self.path(host, path), ignore_errors=True)
                for unit in self.path(host, "/etc/systemd/system").glob("**/orchestrator-*"):
                    unit.unlink()
        for host in self.masters:
            await self.cluster.wait_for_ssh(host)
        (self.cluster.laptop / "old.yml").unlink()
        shutil.rmtree(self.cluster.laptop / "state")

    def run(self, command, exit_codes=(0,)):
        ended = subprocess.run(
            ["sh", "-c", command],
            cwd=self.cluster.laptop,
            env=laptop.environment(self.cluster),
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        print(f"$ {command}  # exit {ended.returncode}\n{ended.stderr}{ended.stdout}", flush=True)
        assert ended.returncode in exit_codes
        return ended


def printed(label, ended):
    (command,) = re.findall(rf"(?m)^ *{label}:? +(.+)$", (ended.stdout + ended.stderr).replace("\\\n", ""))
    return command


def newest_piece_s(objects):
    pieces = filter(None, (parse_piece(key.removeprefix("prod/wal/")) for key in objects))
    return max((piece.time_s for piece in pieces), default=0)


def replay_faulty_copy(day, generator):
    """A replay has every write up to the newest piece that is left. Or it refuses, and offers a point that works."""
    intact = day.s3.objects
    day.s3.objects = faulty = dict(intact)
    for key in generator.sample(sorted(key for key in intact if "/pieces/" in key), generator.randint(1, 3)):
        position = generator.randrange(len(intact[key]))
        match generator.choice(("missing", "cut", "damaged")):
            case "missing":
                del faulty[key]
            case "cut":
                faulty[key] = intact[key][:position]
            case "damaged":
                faulty[key] = intact[key][:position] + bytes([intact[key][position] ^ 1]) + intact[key][position + 1 :]
    ended = day.run(f"orchestrator snapshot replay {COPY} --identity {day.key} --at end --to replayed.db", (0, 3))
    needed = 0 if ended.returncode else day.count_until(newest_piece_s(faulty))
    if ended.returncode:
        day.run(printed("next", ended))
    replayed = day.cluster.laptop / "replayed.db"
    assert_unbroken({key.decode() for key in re.findall(NUMBERED.encode() + rb"\d{3}", replayed.read_bytes())}, needed)
    replayed.unlink()
    day.s3.objects = intact


def ask_for_the_image(day, restore):
    """Without etcd's image, the advice pulls it. The stand-in has no registry, so the test puts it back."""
    images = [next(day.path(host, "/var/lib/docker/images").glob("etcd_*")) for host in day.masters]
    for image in images:
        image.rename(image.with_name("away"))
    refused = day.run(restore, (64,))
    assert "a binary of etcd 3." in refused.stderr
    assert re.search(r"\n  orchestrator restore (?!.*--at).*--with-secrets", refused.stderr)
    pull, _, retry = printed("next", refused).partition(" && ")
    assert "the stand-in has no registry" in day.run(f"{pull} 2>&1", (1,)).stdout
    assert sorted(retry.split()) == sorted(restore.split())
    for image in images:
        image.with_name("away").rename(image)


def assert_unbroken(keys, needed):
    assert sorted(keys) == [f"{NUMBERED}{number:03}" for number in range(len(keys))]
    assert len(keys) >= needed


def take_detours(day, checked):
    """Run every other command that `check` leads to."""
    assert "numbered" in day.run(printed("to list those writes", checked)).stdout
    assert "--at end" in printed("next", day.run(f"{printed('or', checked)} --dry-run"))
    ask_for_the_image(day, printed("next", checked))
    earlier = printed("next", checked).replace("--at end", f"--at {format_utc(day.written_s[2])}")
    assert "rolled forward" in day.run(f"{earlier} --dry-run").stdout


async def live_through(seed, directory, extent, s3):
    day = Day(directory, s3)
    await day.boot()
    await day.write_and_upload()
    await day.lose_everything()
    assert day.count_until(newest_piece_s(s3.objects)) == ROUNDS

    written = day.run(
        f"orchestrator init root@{day.masters[0].address} --snapshot {COPY} --identity {day.key} -o new.yml"
    )
    assert "NAME: {address: ADDRESS}" in " ".join(written.stdout.split())
    with (day.cluster.laptop / "new.yml").open("a") as inventory:
        inventory.writelines(f"    {host.name}: {{address: {host.address}}}\n" for host in day.masters[1:])
    checked = day.run(printed("next", written))
    assert "--at end" in printed("next", checked)
    assert "--at" not in printed("or", checked)
    if extent == "detours":
        take_detours(day, checked)
    restored = day.run(f"{printed('next', checked)} --confirm prod")
    assert "confirming the replay with a temporary etcd" in restored.stderr
    for host in day.masters:
        assert_unbroken(day.cluster.member(host).pairs(NUMBERED), ROUNDS)

    generator = random.Random(seed)
    for _ in range(FAULTY_COPIES[extent]):
        replay_faulty_copy(day, generator)


if __name__ == "__main__":
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with serving_this_process() as server:
        asyncio.run(live_through(int(sys.argv[1]), Path(sys.argv[2]), sys.argv[3], server))
