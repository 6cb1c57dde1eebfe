"""The demo's scenario: a working cluster loses its etcd, is restored, and is rolled forward.

    python -m tools.demo.story DIRECTORY KEYS [OPTION...]

``python -m tools.demo`` creates the namespaces, starts this module, and cleans up.
"""

import argparse
import asyncio
import sys
import time
import uuid
from dataclasses import dataclass, field
from pathlib import Path

import asyncssh

from harness import kubernetes_objects
from tools.demo import laptop, newcomer, runbook_operator
from tools.demo.cluster import NAME, Cluster, NotUpError, hosts
from tools.demo.etcd import MemberUnavailableError
from tools.demo.host_files import DATA
from tools.demo.hosts import DirectorySite, Host, NamespaceSite
from tools.demo.narration import command_lines, say, wrapped
from tools.demo.outcome import describe_outcome
from tools.demo.paths import display_path
from tools.demo.runbook_operator import UnexpectedOutputError

PREFIX = "/registry/configmaps/demo/"
WRITES_AFTER_BACKUP = 200
INDENT = " " * 9
LIST_ETCD = "docker ps --all --filter name=k8s_etcd_"
CHECK = "orchestrator check -i ../inventory.yml"
AFTER_RESTORE = (
    CHECK,
    "orchestrator status -i ../inventory.yml",
    "orchestrator snapshot inspect ../snapshot.db",
    "ssh master-1 docker ps",
)


class ScenarioError(Exception):
    """A step of the scenario did not have the expected result."""


@dataclass(slots=True)
class DemoScenario:
    """One run of the demo's scenario."""

    cluster: Cluster
    keys: int
    started_s: float = field(default_factory=time.monotonic)

    def print_line(self, text: str) -> None:
        say(text, INDENT)

    def print_heading(self, title: str) -> None:
        print()
        say(title, f"{time.monotonic() - self.started_s:5.1f} s  ")

    @property
    def snapshot(self) -> Path:
        return self.cluster.site.folder / "snapshot.db"

    async def run(self, arguments: argparse.Namespace) -> None:
        """Run all steps. Raises ScenarioError, NotUpError, MemberUnavailableError or asyncssh.Error on failure."""
        await self.bring_up()
        backed_up = await self.write_and_back_up()
        written_later = await self.write_after_backup()
        if arguments.healthy:
            await self.hand_over_healthy()
            return
        if not (arguments.yourself or arguments.newcomer or arguments.by_hand):
            await self.show_changes()
        await self.damage()
        if arguments.yourself:
            await self.hand_over_damaged()
            await self.show_outcome(backed_up, backed_up | written_later)
            return
        if arguments.newcomer:
            self.print_heading("A newcomer restores it, with the address of one master and the backup:")
            await asyncio.to_thread(newcomer.restore, self.cluster, self.snapshot)
        else:
            await self.restore(by_hand=arguments.by_hand)
        await self.verify(backed_up, "as in the backup")
        self.print_line(
            f"The {WRITES_AFTER_BACKUP} later ones and the {WRITES_AFTER_BACKUP} changes are "
            "gone, as the plan announced."
        )
        if not (arguments.newcomer or arguments.by_hand):
            await self.roll_forward(backed_up | written_later)
        if arguments.keep:
            await laptop.open_shell(self.cluster, "Try, for example:", *AFTER_RESTORE)

    async def bring_up(self) -> None:
        masters = len(self.cluster.masters)
        workers = len(self.cluster.site.hosts) - masters
        where = "in its own namespaces" if self.cluster.site.isolated else "on a loopback address"
        self.print_heading(f"Starting a Kublr cluster: {masters} masters, {workers} workers, each {where}.")
        self.print_line(
            "etcd, TLS and SSH are real; the Kublr agent, kubelet, API server, kubectl, systemd and Docker are "
            "stand-ins (harness/standins/README.md)."
        )
        self.cluster.create()
        laptop.install_commands(self.cluster)
        await self.cluster.switch_on()
        await self.cluster.wait_healthy(self.cluster.masters)
        await self._create_kube_system()
        await self._wait_for_keys("/registry/minions/", len(self.cluster.site.hosts), "host has registered its Node")
        await self._wait_for_keys("/registry/leases/kube-system/", masters, "API server has a Lease")

    async def _create_kube_system(self) -> None:
        """Do what a real API server does first. Without this namespace, a restored cluster looks like an empty one."""
        namespace = kubernetes_objects.object_bytes("v1", "Namespace", "", "kube-system", str(uuid.uuid4()))
        member = self.cluster.member(self.cluster.masters[0])
        await asyncio.to_thread(member.put, {"/registry/namespaces/kube-system": namespace}, are_new=True)

    async def _wait_for_keys(self, prefix: str, count: int, description: str) -> None:
        """Wait until every host has written its key.

        A host without a Node in the backup would look like a new machine, and a write before any Lease has no time.
        """
        member, deadline = self.cluster.member(self.cluster.masters[0]), time.monotonic() + 120
        while len(await asyncio.to_thread(member.pairs, prefix)) < count:
            if time.monotonic() > deadline:
                raise ScenarioError(f"not every {description}")
            await asyncio.sleep(0.2)

    async def write_and_back_up(self) -> dict[str, bytes]:
        """Write ConfigMaps and take a backup. Return the keys that a restore must bring back."""
        first, *_ = self.cluster.masters
        self.print_heading(
            f"Writing {self.keys} ConfigMaps, then making a backup with Kublr's own command on {first.name}."
        )
        backed_up = configmaps("before", self.keys)
        await asyncio.to_thread(self.cluster.member(first).put, backed_up, are_new=True)
        kublr = self.cluster.site.on_host(first, "/opt/kublr/bin/kublr")
        backup = self.cluster.site.on_host(first, "/root/backup.db")
        await self.cluster.run(first, f"{kublr} etcd backup --file {backup}")
        async with self.cluster.connected(first) as connection:
            fetched = await connection.run(f"cat {backup} && rm {backup}", encoding=None, check=True)
        self.snapshot.touch(mode=0o600)
        self.snapshot.write_bytes(fetched.stdout if isinstance(fetched.stdout, bytes) else b"")
        self.print_line(f"{display_path(self.snapshot)}: {self.snapshot.stat().st_size} bytes")
        return backed_up

    async def write_after_backup(self) -> dict[str, bytes]:
        """Write and return the keys that only a roll-forward brings back."""
        self.print_heading(
            f"After the backup: writing {WRITES_AFTER_BACKUP} more ConfigMaps, and changing "
            f"{WRITES_AFTER_BACKUP} of the first ones."
        )
        changed = configmaps("before", WRITES_AFTER_BACKUP, mode="test")
        member = self.cluster.member(self.cluster.masters[0])
        created = configmaps("after", WRITES_AFTER_BACKUP)
        await asyncio.to_thread(member.put, created, are_new=True)
        await asyncio.to_thread(member.put, changed)
        return created | changed

    async def show_changes(self) -> None:
        self.print_heading("What happened to one of them, and when. etcd's write-ahead log tells:")
        inventory = display_path(self.cluster.inventory)
        await self.orchestrator("changes", "-i", inventory, "configmap/before-00000", "-n", "demo", "--quiet")
        print()
        self.print_line(
            "`recover` cannot run in the demo, because it writes through a real API server. `make real-up` starts a "
            "cluster that has one."
        )

    async def damage(self) -> None:
        survivor, *victims = self.cluster.masters
        names = " and ".join(host.name for host in victims)
        self.print_heading(f"Disaster: the databases of {names} are overwritten.")
        await asyncio.gather(*(self._overwrite(host) for host in victims))
        if not await self._is_unavailable(survivor):
            raise ScenarioError(f"etcd on {survivor.name} still responds without its peers")
        self.print_line(f"The quorum is lost: etcd on {survivor.name} no longer answers.")

    async def _overwrite(self, host: Host) -> None:
        """Destroy a member's database, and wait until etcd has failed on it, so that every demo has the same outage.

        etcd is stopped first, because it would write sound pages into the file.
        """
        db = self.cluster.site.on_host(host, f"{DATA}/member/snap/db")
        await self.cluster.run(host, f"systemctl stop kublr kublr-kubelet && {LIST_ETCD} -q | xargs docker rm -f")
        await self.cluster.run(host, f"shred -n 1 {db} && systemctl start kublr kublr-kubelet")
        deadline = time.monotonic() + 120
        while "exited" not in await self.cluster.run(host, LIST_ETCD):
            if time.monotonic() > deadline:
                raise ScenarioError(f"etcd on {host.name} does not fail on its overwritten database")
            await asyncio.sleep(0.5)

    async def _is_unavailable(self, host: Host) -> bool:
        for _ in range(20):
            try:
                await asyncio.to_thread(self.cluster.member(host).revision)
            except MemberUnavailableError:
                return True
            await asyncio.sleep(0.5)
        return False

    async def restore(self, *, by_hand: bool) -> None:
        inventory, snapshot = display_path(self.cluster.inventory), display_path(self.snapshot)
        arguments = ["-i", inventory, "--snapshot", snapshot]
        self.print_heading("What is wrong, and which command would lose the least:")
        await self.orchestrator("check", "-i", inventory, "--quiet")
        if by_hand:
            runbook = self.cluster.site.folder / "runbook.md"
            await self.orchestrator("plan", *arguments, "--runbook", display_path(runbook), "--summary", "-q")
            self.print_heading(f"The restore, typed by hand from {display_path(runbook)}:")
            await runbook_operator.follow_runbook(self.cluster, runbook, laptop.environment(self.cluster))
            await self.orchestrator("status", "-i", inventory)
            await self.orchestrator("rollback", "-i", inventory, "--override", "old-quorum", "--dry-run", "-q")
        else:
            self.print_heading(
                "To show what a backup alone brings back, the demo restores that instead. The plan is first:"
            )
            await self.orchestrator("restore", *arguments, "--confirm", NAME)

    async def roll_forward(self, before_disaster: dict[str, bytes]) -> None:
        """Restore the backup again, with the writes in the WAL that the first restore has kept."""
        self.print_heading("The restore has kept etcd's old write-ahead log. A second one rolls forward with it:")
        arguments = ["-i", display_path(self.cluster.inventory), "--snapshot", display_path(self.snapshot)]
        arguments += ["--at", "end", "--override", "quorum-healthy", "--confirm", NAME]
        await self.orchestrator("restore", *arguments, "--quiet")  # the first restore has shown the steps
        await self.orchestrator("check", "-i", display_path(self.cluster.inventory))
        await self.type_command("kubectl", "get", "nodes,pods", "--all-namespaces")
        await self.verify(before_disaster, "as before the disaster")
        self.print_line(f"The {WRITES_AFTER_BACKUP} later ones and the {WRITES_AFTER_BACKUP} changes are back.")

    async def orchestrator(self, *arguments: str) -> None:
        await self.type_command("orchestrator", *arguments)

    async def type_command(self, *argv: str) -> None:
        """Print and run a command as the user would type it."""
        print(f"\n{command_lines(argv, '$ ')}\n", flush=True)
        process = await asyncio.create_subprocess_exec(*argv, env=laptop.environment(self.cluster))
        try:
            code = await process.wait()
        except asyncio.CancelledError:
            await process.wait()  # the command received the same Ctrl-C and shuts down by itself
            raise
        if code != 0:
            raise ScenarioError(f"{argv[0]} {argv[1]} ended with {code}")

    async def verify(self, expected: dict[str, bytes], description: str) -> None:
        """Check that every member stores exactly the expected ConfigMaps. Raises ScenarioError."""
        self.print_heading("A check without the orchestrator: what each member stores.")
        for host in self.cluster.masters:
            stored = await asyncio.to_thread(self.cluster.member(host).pairs, PREFIX)
            matching = sum(stored.get(key) == value for key, value in expected.items())
            extra = len(stored.keys() - expected.keys())
            self.print_line(f"{host.name}: {matching} of {len(expected)} ConfigMaps {description}, {extra} others")
            if stored != expected:
                raise ScenarioError(f"the ConfigMaps on {host.name} are not {description}")

    async def hand_over_healthy(self) -> None:
        if self.cluster.site.isolated:
            greeting = "The cluster works, and you can follow docs/quick-start.md on it. Begin with its step 2:"
            await laptop.open_shell(self.cluster, greeting, self._first_command("--name prod-1 -o prod-1.yml"))
        else:
            greeting = "The cluster works, but docs/quick-start.md needs hosts in namespaces. Begin with:"
            await laptop.open_shell(self.cluster, greeting, CHECK)

    async def hand_over_damaged(self) -> None:
        greeting = "The cluster is down, and the restore is yours. You have a backup, ../snapshot.db. Begin with:"
        await laptop.open_shell(self.cluster, greeting, self._first_command(f"--name {NAME}"))

    async def show_outcome(self, backed_up: dict[str, bytes], before_disaster: dict[str, bytes]) -> None:
        self.print_heading("Did you get the data back?")
        served = {host.name: await asyncio.to_thread(self._read_served, host) for host in self.cluster.masters}
        self.print_line(describe_outcome(served, backed_up, before_disaster))

    def _read_served(self, host: Host) -> dict[str, bytes] | None:
        member = self.cluster.member(host)
        try:
            member.revision()  # the disaster's survivor still stores everything, but this read needs a quorum
            return member.pairs(PREFIX)
        except MemberUnavailableError:
            return None

    def _first_command(self, init_options: str) -> str:
        if not self.cluster.site.isolated:
            return CHECK  # `init` cannot find the paths of hosts that are only directories
        return f"orchestrator init root@{self.cluster.masters[0].address} {init_options}"


def configmaps(prefix: str, count: int, mode: str = "live") -> dict[str, bytes]:
    """Return the keys and values of ``count`` ConfigMaps, as an API server would store them."""
    return {
        f"{PREFIX}{prefix}-{n:05d}": kubernetes_objects.configmap_bytes(
            "demo", f"{prefix}-{n:05d}", f"{prefix}-{n}", {"mode": mode}
        )
        for n in range(count)
    }


async def run_demo(arguments: argparse.Namespace) -> None:
    kind: type[NamespaceSite] | type[DirectorySite] = DirectorySite if arguments.no_namespaces else NamespaceSite
    cluster = Cluster(kind(arguments.folder, hosts(kind.subnet)))
    scenario = DemoScenario(cluster, arguments.keys)
    try:
        await scenario.run(arguments)
    finally:
        await cluster.switch_off()


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("folder", type=Path)
    parser.add_argument("keys", type=int)
    parser.add_argument("--no-namespaces", action="store_true")
    parser.add_argument("--by-hand", action="store_true")
    parser.add_argument("--healthy", action="store_true")
    parser.add_argument("--yourself", action="store_true")
    parser.add_argument("--newcomer", action="store_true")
    parser.add_argument("--keep", action="store_true")
    arguments = parser.parse_args()
    try:
        asyncio.run(run_demo(arguments))
    except KeyboardInterrupt:
        return 130
    except (ScenarioError, NotUpError, MemberUnavailableError, UnexpectedOutputError, asyncssh.Error, OSError) as error:
        print(f"\n{wrapped(str(error), 'error: ')}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
