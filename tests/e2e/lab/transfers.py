"""Faults while a snapshot is copied from master to master. The stories of host faults begin with them."""

import contextlib
from collections.abc import Iterator

from harness.commands import wait
from harness.lab.hosts import MASTERS
from tests.e2e.lab.scene import Scene
from tests.e2e.lab.truth import STATE

HEAD, MIDDLE, LAST = (master.name for master in MASTERS)
KEYS = "/root/.ssh/authorized_keys"
"""The authorized keys of the inventory's user on the middle master."""
RATE_LIMIT = ("--limit-rate", "400K")
STALL_SSH = """mv /usr/bin/ssh /usr/bin/ssh.real
cat >/usr/bin/ssh <<'END'
#!/bin/sh
[ ! -e /run/second ] || exec sleep 300
touch /run/second
exec /usr/bin/ssh.real "$@"
END
chmod 755 /usr/bin/ssh"""
"""Makes ssh hang, so a transfer key stays authorized. The first call, for the safety snapshot, passes through."""


def wait_for_partial_snapshot(scene: Scene, host: str) -> None:
    """Wait until the host has a megabyte of the snapshot."""
    wait(
        lambda: scene.lab.succeeds(
            host, ["sh", "-c", f"find {STATE} -name 'snapshot.db.part.*' -size +1024k | grep -q ."]
        ),
        "a part",
    )


@contextlib.contextmanager
def stalled_ssh(scene: Scene, host: str) -> Iterator[None]:
    scene.lab.exec(host, ["sh", "-c", STALL_SSH])
    try:
        yield
    finally:
        scene.lab.exec(host, ["sh", "-c", "[ ! -e /usr/bin/ssh.real ] || mv /usr/bin/ssh.real /usr/bin/ssh"])


def cut_power_during_transfer(scene: Scene) -> None:
    """A master and the laptop lose power while a transfer key is authorized on that master."""
    with stalled_ssh(scene, HEAD), scene.start_until(f"{MIDDLE} stage.push acting", *scene.restore) as process:
        wait(lambda: scene.lab.succeeds(MIDDLE, ["grep", "-q", "orchestrator", KEYS]), "authorized transfer key")
        scene.lab.kill(MIDDLE)  # before the laptop: a running host removes the key when the connection closes
        process.kill()
    scene.lab.wake(MIDDLE)
    authorized_keys = scene.lab.exec(MIDDLE, ["cat", KEYS])
    assert 'restrict,expiry-time="' in authorized_keys and 'command="exec cat >/run/orchestrator-' in authorized_keys


def corrupt_transfer(scene: Scene) -> None:
    """A byte changes on a master's disk while the snapshot arrives there."""
    with scene.start_until(f"{MIDDLE} stage.push acting", *scene.restore, *RATE_LIMIT) as process:
        wait_for_partial_snapshot(scene, MIDDLE)
        flip = "printf ! | dd of=$part bs=1 seek=40000 conv=notrunc 2>/dev/null"
        scene.lab.exec(MIDDLE, ["sh", "-c", f"for part in {STATE}/*/snapshot.db.part.*; do {flip}; done"])
        ended = process.end()
    assert ended.code == 10, ended
    assert MIDDLE in ended.error and "sha256" in ended.error


SSHD_DROP_IN = "/etc/ssh/sshd_config.d/no-masters.conf"


@contextlib.contextmanager
def refusing_other_masters(scene: Scene, host: str) -> Iterator[None]:
    """Make sshd accept keys only from the laptop."""
    rules = f"Match Address *,!{scene.lab.subnet}.1\n    PubkeyAuthentication no\n"
    scene.lab.exec(host, ["sh", "-c", f"cat >{SSHD_DROP_IN}; systemctl restart ssh"], rules.encode())
    try:
        yield
    finally:
        scene.lab.exec(host, ["sh", "-c", f"rm {SSHD_DROP_IN}; systemctl restart ssh"])
