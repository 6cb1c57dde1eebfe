"""The demo's scenario: a working cluster loses its etcd and is restored.

    python -m tools.demo.story DIRECTORY KEYS [--no-namespaces] [--by-hand | --yourself | --newcomer] [--keep]

``python -m tools.demo`` creates the namespaces, starts this module, and cleans up.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import shlex
import sys
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

import asyncssh

from tests.support import kubernetes_objects
from tools.demo import newcomer, typist
from tools.demo.cluster import NAME, Cluster, NotUpError, hosts
from tools.demo.etcd import SilentError
from tools.demo.host_files import DATA
from tools.demo.hosts import Folders, Host, Namespaces
from tools.demo.paths import quoted, show
from tools.demo.typist import WrongAnswerError

PREFIX = "/registry/configmaps/demo/"
LATER = 200
HERE = Path.cwd()


class StoryError(Exception):
    """A step of the scenario did not have the expected result."""


@dataclass(slots=True)
class Story:
    """One run of the demo's scenario."""

    cluster: Cluster
    keys: int
    began: float = field(default_factory=time.monotonic)

    def say(self, text: str) -> None:
        print(text, flush=True)

    def chapter(self, title: str) -> None:
        print(f"\n{time.monotonic() - self.began:5.1f} s  {title}", flush=True)

    @property
    def snapshot(self) -> Path:
        return self.cluster.site.folder / "snapshot.db"

    async def tell(self, arguments: argparse.Namespace) -> None:
        """Run all steps. Raises ScenarioError, NotUpError, MemberUnavailableError or asyncssh.Error on failure."""
        await self.bring_up()
        backed_up = await self.write_and_back_up()
        await self.go_on_writing()
        await self.damage()
        if arguments.yourself:
            await self.open_shell(YOURSELF)
            return
        if arguments.newcomer:
            self.chapter("A newcomer restores it, with the address of one master and the backup:")
            await asyncio.to_thread(newcomer.restore, self.cluster, self.snapshot)
        else:
            await self.restore(by_hand=arguments.by_hand)
        await self.prove(backed_up)

    async def bring_up(self) -> None:
        masters = len(self.cluster.masters)
        workers = len(self.cluster.site.hosts) - masters
        where = "in its own namespaces" if self.cluster.site.isolated else "on a loopback address"
        self.chapter(f"Starting a Kublr cluster: {masters} masters, {workers} workers, each {where}.")
        self.say("         etcd, TLS and SSH are real; the Kublr agent, kubelet, API server, systemd and Docker")
        self.say("         are stand-ins (tests/standins/README.md).")
        self.cluster.make()
        await self.cluster.switch_on()
        await self.cluster.healthy(self.cluster.masters)
        await self._wait_for_nodes()

    async def _wait_for_nodes(self) -> None:
        """Wait until every host has registered. A host without a Node in the backup would look like a new machine."""
        member, deadline = self.cluster.member(self.cluster.masters[0]), time.monotonic() + 120
        while len(await asyncio.to_thread(member.pairs, "/registry/minions/")) < len(self.cluster.site.hosts):
            if time.monotonic() > deadline:
                raise StoryError("not every host has registered its Node")
            await asyncio.sleep(0.2)

    async def write_and_back_up(self) -> dict[str, bytes]:
        """Write ConfigMaps and take a backup. Return the keys that a restore must bring back."""
        first, *_ = self.cluster.masters
        self.chapter(f"Writing {self.keys} ConfigMaps, then making a backup with Kublr's own command on {first.name}.")
        backed_up = configmaps("before", self.keys)
        await asyncio.to_thread(self.cluster.member(first).put, backed_up)
        kublr = self.cluster.site.on_host(first, "/opt/kublr/bin/kublr")
        backup = self.cluster.site.on_host(first, "/root/backup.db")
        await self.cluster.run(first, f"{kublr} etcd backup --file {backup}")
        async with self.cluster.connected(first) as connection:
            fetched = await connection.run(f"cat {backup} && rm {backup}", encoding=None, check=True)
        self.snapshot.touch(mode=0o600)
        self.snapshot.write_bytes(fetched.stdout if isinstance(fetched.stdout, bytes) else b"")
        self.say(f"         {show(self.snapshot)}: {self.snapshot.stat().st_size} bytes")
        return backed_up

    async def go_on_writing(self) -> None:
        self.chapter(f"After the backup: writing {LATER} more ConfigMaps, and changing {LATER} of the first ones.")
        changed = {key: value + b" (changed)" for key, value in configmaps("before", LATER).items()}
        member = self.cluster.member(self.cluster.masters[0])
        await asyncio.to_thread(member.put, configmaps("after", LATER) | changed)

    async def damage(self) -> None:
        survivor, *victims = self.cluster.masters
        names = " and ".join(host.name for host in victims)
        self.chapter(f"Disaster: the databases of {names} are overwritten.")
        await asyncio.gather(*(self._overwrite(host) for host in victims))
        if not await self._is_unavailable(survivor):
            raise StoryError(f"etcd on {survivor.name} still responds without its peers")
        self.say(f"         The quorum is lost: etcd on {survivor.name} no longer answers.")

    async def _overwrite(self, host: Host) -> None:
        db = self.cluster.site.on_host(host, f"{DATA}/member/snap/db")
        running = "docker ps --format '{{.Names}}' | grep k8s_etcd_"  # prints nothing if etcd has already crashed
        await self.cluster.run(host, f"shred -n 1 {db} && {running} | xargs -r docker stop -t 1")

    async def _is_unavailable(self, host: Host) -> bool:
        for _ in range(20):
            try:
                await asyncio.to_thread(self.cluster.member(host).revision)
            except SilentError:
                return True
            await asyncio.sleep(0.5)
        return False

    async def restore(self, *, by_hand: bool) -> None:
        inventory, snapshot = show(self.cluster.inventory), show(self.snapshot)
        arguments = ["-i", inventory, "--snapshot", snapshot]
        self.chapter("The plan of a restore: what it would do, and what would be lost. A plan changes nothing.")
        await self.orchestrator("plan", *arguments)
        if by_hand:
            runbook = self.cluster.site.folder / "runbook.md"
            await self.orchestrator("plan", *arguments, "--runbook", show(runbook), "--summary", "-q")
            self.chapter(f"The restore, typed by hand from {show(runbook)}:")
            await typist.type_all(self.cluster, runbook, self.environment())
            await self.orchestrator("status", "-i", inventory)
            await self.orchestrator("rollback", "-i", inventory, "--override", "old-quorum", "--dry-run", "-q")
        else:
            self.chapter("The restore:")
            await self.orchestrator("restore", *arguments, "--confirm", NAME)

    async def orchestrator(self, *arguments: str) -> None:
        """Print and run an orchestrator command as the user would type it."""
        self.say(f"\n$ orchestrator {shlex.join(arguments)}\n")
        argv = [sys.executable, "-m", "orchestrator", *arguments]
        process = await asyncio.create_subprocess_exec(*argv, env=self.environment())
        try:
            code = await process.wait()
        except asyncio.CancelledError:
            await process.wait()  # the command received the same Ctrl-C and shuts down by itself
            raise
        if code != 0:
            raise StoryError(f"orchestrator {arguments[0]} ended with {code}")

    def environment(self) -> Mapping[str, str]:
        """Return the user's environment, changed so that the orchestrator writes only inside the demo's directory."""
        home = {"HOME": str(self.cluster.laptop), "XDG_STATE_HOME": str(self.cluster.laptop / "state")}
        path = f"{self.cluster.laptop / 'bin'}:{os.environ.get('PATH', '')}"
        inherited = {key: value for key, value in os.environ.items() if key != "SSH_AUTH_SOCK"}
        return {**inherited, **home, "PATH": path}

    async def prove(self, backed_up: dict[str, bytes]) -> None:
        self.chapter("A check without the orchestrator: what each member stores.")
        for host in self.cluster.masters:
            stored = await asyncio.to_thread(self.cluster.member(host).pairs, PREFIX)
            matching = sum(stored.get(key) == value for key, value in backed_up.items())
            extra = len(stored.keys() - backed_up.keys())
            self.say(
                f"         {host.name}: {matching} of {len(backed_up)} ConfigMaps as in the backup, {extra} others"
            )
            if stored != backed_up:
                raise StoryError(f"{host.name} does not store what the backup contains")
        self.say(f"         The {LATER} later ones and the {LATER} changes are gone, as the plan announced.")

    def words(self) -> Mapping[str, object]:
        """Return the values for the placeholders in a shell's greeting."""
        cluster = self.cluster
        known_hosts = show(cluster.ssh / "known_hosts")
        if " " in known_hosts:
            known_hosts = f'"{known_hosts}"'  # ssh splits the option's value at blanks
        return {
            "address": cluster.masters[0].address,
            "inventory": quoted(cluster.inventory),
            "key": quoted(cluster.ssh / "id_ed25519"),
            "known_hosts": shlex.quote(known_hosts),
            "port": cluster.site.ssh_port,
            "snapshot": quoted(self.snapshot),
        }

    async def open_shell(self, greeting: str) -> None:
        """Open a shell for the user on the simulated laptop, which can reach the hosts."""
        bin_directory = self.cluster.laptop / "bin"
        bin_directory.mkdir(exist_ok=True)
        script = bin_directory / "orchestrator"
        project, python = shlex.quote(str(HERE)), shlex.quote(sys.executable)
        script.write_text(f'#!/bin/sh\nPYTHONPATH={project} exec {python} -m orchestrator "$@"\n')
        script.chmod(0o755)
        self.say(greeting.format(**self.words()))
        shell = os.environ.get("SHELL", "/bin/sh")
        process = await asyncio.create_subprocess_exec(shell, env={**self.environment(), "PS1": "demo$ "})
        await process.wait()


def configmaps(prefix: str, count: int) -> dict[str, bytes]:
    """Return the keys and values of ``count`` ConfigMaps, as an API server would store them."""
    return {
        f"{PREFIX}{prefix}-{n:05d}": kubernetes_objects.object_bytes(
            "v1", "ConfigMap", "demo", f"{prefix}-{n:05d}", f"{prefix}-{n}"
        )
        for n in range(count)
    }


YOURSELF = """
The cluster is down, and the restore is yours. This shell is on the operator's laptop, until you leave it (exit).
You have the address of one master, root@{address}, and a backup, {snapshot}. Begin with:
  orchestrator init root@{address}
"""
KEPT = """
This shell is on the operator's laptop. The cluster runs until you leave the shell (exit). Try, for example:
  orchestrator check -i {inventory}
  orchestrator plan -i {inventory} --snapshot {snapshot} --override quorum-healthy -v
  ssh -F none -i {key} -o UserKnownHostsFile={known_hosts} -p {port} root@{address} docker ps
"""


async def tell(arguments: argparse.Namespace) -> None:
    kind: type[Namespaces] | type[Folders] = Folders if arguments.no_namespaces else Namespaces
    cluster = Cluster(kind(arguments.folder, hosts(kind.subnet)))
    scenario = Story(cluster, arguments.keys)
    try:
        await scenario.tell(arguments)
        if arguments.keep:
            await scenario.open_shell(KEPT)
    finally:
        await cluster.switch_off()


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("folder", type=Path)
    parser.add_argument("keys", type=int)
    parser.add_argument("--no-namespaces", action="store_true")
    parser.add_argument("--by-hand", action="store_true")
    parser.add_argument("--yourself", action="store_true")
    parser.add_argument("--newcomer", action="store_true")
    parser.add_argument("--keep", action="store_true")
    arguments = parser.parse_args()
    try:
        asyncio.run(tell(arguments))
    except KeyboardInterrupt:
        return 130
    except (StoryError, NotUpError, SilentError, WrongAnswerError, asyncssh.Error, OSError) as error:
        print(f"\nerror: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
