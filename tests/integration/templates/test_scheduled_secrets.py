"""Each master saves and uploads its own files, and the laptop finds those that fit a snapshot."""

import asyncio
import hashlib
import json
import shutil
import time
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.templates import read_templates
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.sources.archives import Archive, find_archive, open_archive
from orchestrator.core.backups.rebuild_status import RebuildStatus, evaluate_rebuild
from orchestrator.core.backups.schedule_status import read_schedule
from orchestrator.core.backups.schedules import ScheduleSettings, render_schedule_files
from orchestrator.core.inventory.declared import Paths
from orchestrator.core.text import format_utc
from orchestrator.distros import KUBLR
from orchestrator.errors import RefusedError
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost
from tests.integration.templates.scheduled import AGE, run, write_backup
from tests.support import builders
from tests.support.age_keys import make_age_key
from tests.support.static_pods import manifest, mount

pytestmark = WITHOUT_APPLETS
MASTERS = ("master-1", "master-2", "master-3")


class Masters:
    """Three masters with equal files, of which the first takes backups."""

    def __init__(self, host: FakeHost) -> None:
        self.host = host
        self.etc = host.root / "etc"
        self.folder = host.root / "backups"
        self.store = host.root / "store"
        self.identity, self.recipient = make_age_key(host.root / "key.txt")
        self.cluster = SimpleNamespace(inventory=builders.inventory(), reporter=QuietReporter(), clock=SystemClock())
        for directory in (self.etc, self.store):
            directory.mkdir()
        for name in ("ca.crt", "ca.key", "keys.yaml", "a b's"):
            (self.etc / name).write_text("SECRET")
        (self.etc / "current").symlink_to(self.etc / "ca.key")
        (self.etc / "api.yaml").write_text(f"- --encryption-provider-config={self.etc}/keys.yaml\n")
        host.program("age", AGE)
        host.program("systemctl", '[ "$1" = is-active ]')
        self.install()

    def install(self, suffix: str = "") -> None:
        hosts = []
        facts = builders.masters()
        for master in self.cluster.inventory.masters:
            home = self.host.root / master.name
            home.mkdir(exist_ok=True)
            hosts.append(
                master.model_copy(
                    update={"paths": Paths(state=str(home), units=str(home), manifests=f"{self.etc}/manifests")}
                )
            )
            own = facts[master.name]
            config = replace(own.member.config, peer_tls=replace(own.member.config.peer_tls, key=""))
            api = type(own.api)(client_ca=f"{self.etc}/ca.crt", encryption=f"{self.etc}/keys.yaml")
            facts[master.name] = replace(builders.altered(own, config=config), api=api, pods=())
        inventory = self.cluster.inventory.model_copy(update={"hosts": tuple(hosts)})
        upload = f'cp "$FILE" {self.store}{suffix}'
        settings = ScheduleSettings(
            3600, 1, str(self.folder), encrypt_to=(self.recipient,), upload=upload, with_secrets=True
        )
        paths = dict.fromkeys(MASTERS, (str(self.etc),))
        rendered = render_schedule_files(inventory, facts, KUBLR, builders.scripts(), read_templates(), settings, paths)
        for name, files in rendered.items():
            for path, text in files.items():
                (self.host.root / name / Path(path).name).write_text(text)

    def run(self, job: str, *names: str) -> int:
        return max(run(self.host, self.host.root / name / f"{job}-prod-1.sh") for name in names or MASTERS)

    def archives(self) -> list[Path]:
        return sorted(self.folder.glob("*.secrets.tar.age"))

    def back_up(self) -> ReadableSnapshot:
        path = write_backup(self.folder, time.time(), ending=".age")
        metadata = json.loads(path.with_suffix("").with_suffix(".json").read_text())
        shared = (self.etc / "ca.crt", self.etc / "keys.yaml")
        metadata["shared_files"] = {str(file): hashlib.sha256(file.read_bytes()).hexdigest() for file in shared}
        return ReadableSnapshot(path, str(path), metadata=json.dumps(metadata).encode())

    def open(self, address: object) -> Archive:
        return asyncio.run(open_archive(str(address), self.identity, self.cluster))

    def keys_for(self, source: ReadableSnapshot) -> set[bytes]:
        archive = asyncio.run(find_archive(source, self.identity, self.cluster))
        return {file.content for name in MASTERS for file in archive.files[name] if file.path.endswith("keys.yaml")}

    def status(self) -> RebuildStatus:
        schedules = {}
        for name in MASTERS:
            files = [path for path in (self.host.root / name).iterdir() if path.is_file()]
            schedules[name] = read_schedule(name, self.host.look("observe/timer.sh", files=files).stdout)
        return evaluate_rebuild(schedules, {})


@pytest.fixture
def masters(host: FakeHost) -> Masters:
    return Masters(host)


def test_edited_upload_command_saves_an_archive_that_the_destination_lacks(masters: Masters) -> None:
    masters.back_up()
    assert masters.run("secrets") == masters.run("upload") == 0
    credentials = masters.host.root / "store.conf"
    credentials.write_text("x")
    masters.install(f"; : --config {credentials}")
    only_new_archives = 'case $1 in *.tar.age) [ ! -e "$2/${1##*/}" ] || exit 1 ;; esac'
    masters.host.program("cp", f'{only_new_archives}; exec {shutil.which("cp")} "$@"')
    assert masters.run("secrets") == 0
    assert masters.run("upload") == 0
    assert masters.status().is_possible
    assert str(credentials) not in [file.path for file in masters.open(f"{masters.store}/").files["master-1"]]


def test_uploaded_copy_has_every_master_and_no_plaintext(masters: Masters) -> None:
    assert "no secrets archive yet" in masters.status().summary
    assert masters.run("secrets") == 0
    masters.back_up()
    assert masters.run("upload", "master-1", "master-2") == 0
    assert masters.status().missing == ("master-3: the newest secrets archive is not uploaded yet",)
    with pytest.raises(RefusedError, match="no usable secrets archive of master-3"):
        masters.open(f"{masters.store}/")

    assert masters.run("upload", "master-3") == 0
    assert masters.status().is_possible
    archive = masters.open(f"{masters.store}/")
    assert tuple(archive.files) == MASTERS
    settings = masters.host.root / "master-3/schedule-prod-1.json"
    assert {Path(file.path) for file in archive.files["master-3"]} == {masters.etc, *masters.etc.iterdir(), settings}
    assert masters.open(archive.address) == archive
    for directory in (masters.folder, masters.store, masters.host.root / "master-3"):
        assert not [path for path in directory.rglob("*") if path.is_file() and b"SECRET" in path.read_bytes()]


def test_each_moment_gets_the_key_of_its_time(masters: Masters) -> None:
    masters.run("secrets")
    before = masters.back_up()
    time.sleep(1)  # names count whole seconds
    (masters.etc / "keys.yaml").write_text("ROTATED")
    after = masters.back_up()
    replayed = replace(before, replay=SimpleNamespace(time_utc=format_utc(time.time())))
    time.sleep(1)
    masters.run("secrets")
    assert masters.keys_for(before) == {b"SECRET"}
    assert masters.keys_for(after) == {b"ROTATED"}
    assert masters.keys_for(replayed) == {b"ROTATED"}


def test_unchanged_files_are_repeated_daily_and_only_repeats_are_deleted(masters: Masters) -> None:
    masters.run("secrets", "master-3")
    (masters.etc / "audit.log").write_text("a request")
    masters.run("secrets", "master-3")
    (first,) = masters.archives()
    record = masters.host.root / "master-3/secrets-prod-1.saved/newest"
    for _ in range(2):
        name, saved_s, rest = record.read_text().split(" ", 2)
        record.write_text(f"{name} {int(saved_s) - 86400} {rest}")
        assert masters.run("secrets", "master-3") == 0
        assert masters.archives()[:-1] == [first]


def test_files_of_flags_that_were_added_later_are_saved(masters: Masters) -> None:
    other = masters.host.root / "srv"
    other.mkdir()
    for name in ("policy", "oidc", "mounted", "output"):
        (other / name).write_text(name)
    (masters.etc / "api.yaml").write_text(
        f'- "--audit-policy-file={other}/policy"\n- --oidc-ca-file\n- {other}/oidc\n- --audit-log-path={other}/output\n'
        f"- --token-auth-file=/in/pod/mounted\n- mountPath: /in/pod\n- hostPath:\n    path: {other}\n"
    )
    assert masters.run("secrets", "master-3") == 0
    paths = [Path(file.path) for file in masters.open(masters.archives()[0]).files["master-3"]]
    assert {path.name for path in paths if path.parent == other} == {"policy", "oidc", "mounted"}


def test_what_a_later_pod_mounts_is_saved_or_reported(masters: Masters) -> None:
    other = masters.host.root / "opt"
    texts = {
        "lb.cfg": "bind :443 ssl crt /in/pod/site.pem",
        "private/site.pem": "",
        "state/rows": "",
        "conf/rules": "",
        "conf/access.log": "",
        "linked.pem": "",
        "kubelet.crt": "",
        "kubelet.env": f"ARGS=--cloud-config={other}/cloud",
        "cloud": "",
    }
    for name, text in texts.items():
        (other / name).parent.mkdir(parents=True, exist_ok=True)
        (other / name).write_text(text)
    (other / "conf/link").symlink_to("../linked.pem")
    (other / "conf/zone").symlink_to("/etc/localtime")
    mounts = [mount(f"{other}/{name}") for name in ("lb.cfg", "state", "conf")]
    (masters.etc / "manifests").mkdir()
    text = manifest("lb", *mounts, mount(f"{other}/private", at="/in/pod"), mount("/etc/hosts"))
    (masters.etc / "manifests/lb.yaml").write_text(text)
    (masters.etc / "kubelet.yaml").write_text(f"tlsCertFile: {other}/kubelet.crt")
    (masters.etc / "unit.conf").write_text(f"EnvironmentFile=-{other}/kubelet.env")

    assert masters.run("secrets", "master-3") == 0
    paths = [Path(file.path) for file in masters.open(masters.archives()[0]).files["master-3"]]
    saved = {str(path.relative_to(other)) for path in paths if path.is_relative_to(other)}
    assert {path.name for path in paths if not {masters.etc, other} & {path, *path.parents}} == {"schedule-prod-1.json"}
    assert saved == {*texts, "conf/link"} - {"state/rows", "conf/access.log"}
    status = masters.status()
    lacking = {text.split()[0] for text in status.secrets["master-3"].lacks}
    assert lacking == {f"{other}/{name}" for name in ("conf/zone", "private", "state")}
    assert f"master-3: not in the secrets archive: {other}/conf/zone is a link" in status.summary


def test_damaged_master_keeps_its_good_archive(masters: Masters) -> None:
    masters.run("secrets", "master-3")
    good = masters.archives()

    def assert_fails(reason: str) -> None:
        assert masters.run("secrets", "master-3") == 1
        assert reason in masters.status().secrets["master-3"].failure
        assert masters.archives() == good

    (masters.etc / "new").touch()
    masters.host.program("tar", "echo half; exit 2")
    assert_fails("to read the files")
    (masters.etc / "link").symlink_to("../key.txt")
    assert_fails("a link to a file outside")
    (masters.etc / "ca.key").unlink()
    assert_fails("ca.key is missing")
    (masters.etc / "keys.yaml").write_text("")
    assert_fails("keys.yaml is missing or empty")
    shutil.rmtree(masters.etc)
    assert_fails("ca.crt is missing")


def test_rotated_key_that_only_one_master_has_saved_goes_to_all(masters: Masters) -> None:
    masters.run("secrets")
    time.sleep(1)  # names count whole seconds
    (masters.etc / "keys.yaml").write_text("kind: EncryptionConfiguration")
    masters.run("secrets", "master-2")
    assert masters.keys_for(masters.back_up()) == {b"kind: EncryptionConfiguration"}


def test_file_that_only_names_the_keys_stays_each_masters_own(masters: Masters) -> None:
    texts = {name: f"kind: Pod\nflags: [{name}, /etc/EncryptionConfiguration.yaml]" for name in MASTERS}
    for name, text in texts.items():
        (masters.etc / "api.yaml").write_text(text)
        masters.run("secrets", name)
    archive = masters.open(", ".join(map(str, masters.archives())))
    for name, files in archive.files.items():
        assert [file.content.decode() for file in files if file.path.endswith("api.yaml")] == [texts[name]]
