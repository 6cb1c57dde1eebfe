"""The planned steps that swap manifests, and those that undo the swap, with a crash before each command."""

import shutil
from dataclasses import replace
from types import SimpleNamespace

import pytest

from orchestrator.app.old_settings.preparation import staged_replacements
from orchestrator.core.inventory.declared import Paths
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.plan import Phase, Probe
from orchestrator.core.model.settings import ManifestChange, Origin
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.manifests import with_old_manifests, with_returned_manifests
from orchestrator.core.plans.master import RunHost
from orchestrator.distros.static_pods import manifest_texts
from tests.integration.templates.host import OTHER_RUN, RUN, WITHOUT_APPLETS
from tests.support import builders
from tests.unit.distros import kubeadm_host

FILES = ("etcd.yaml", "api server.yaml")
CHANGES = [ManifestChange(host="cp-2", file=file, origin=Origin.KUBEADM, sha256="", size_bytes=0) for file in FILES]
COMMIT = Phase(name=PhaseName.COMMIT, title="", barrier=Probe(looks=()))


@pytest.fixture
def aside(host):
    """The stopped host's manifests, of which one is a relative link. The old versions are staged."""
    aside = host.root / f"manifests.kr-{RUN}"
    aside.mkdir()
    (aside / FILES[0]).write_text("upgraded")
    (host.root / "linked").write_text("upgraded")
    (aside / FILES[1]).symlink_to("../linked")
    for file in FILES:
        (host.folder / f"manifest.{file}").write_text("old")
    host.hold()
    return aside


def planned(host):
    paths = Paths().model_copy(update={"state": str(host.state), "manifests": str(host.root / "manifests")})
    return [RunHost(kubeadm_host.host().model_copy(update={"paths": paths}), host.run)]


def passes(host, phase):
    """Run the phase's step, and return whether its barrier opens."""
    host.act(phase.steps[0].act.file, **phase.steps[0].act.values)
    query = phase.barrier.looks[0].call
    return host.look(query.file, **query.values).returncode == 0


def swap(host):
    return passes(host, with_old_manifests(COMMIT, planned(host), CHANGES))


def undo(host, *, is_abort):
    host = replace(host, run=OTHER_RUN).prepare()
    return passes(host, with_returned_manifests(COMMIT, planned(host), CHANGES, RUN, is_abort=is_abort))


def contents(directory):
    return {(directory / file).read_text() for file in FILES}


@WITHOUT_APPLETS
@pytest.mark.parametrize("command", ["ln", "cp", "mv"])
@pytest.mark.parametrize("resumes", [False, True])
def test_swap_that_died_halfway_is_resumed_or_aborted(host, aside, command, resumes):
    host.program(command, f'case "$*" in *"api server"*) exit 1 ;; esac; exec {shutil.which(command)} "$@"')
    assert not swap(host)
    assert contents(aside) == {"old", "upgraded"}
    (host.programs / command).unlink()
    if resumes:
        assert swap(host)
        assert contents(aside) == {"old"}
    assert undo(host, is_abort=True)
    assert contents(aside) == {"upgraded"}
    assert sorted(path.name for path in aside.iterdir()) == sorted(FILES)


def test_abort_before_the_stop_needs_no_hold(host):
    assert undo(host, is_abort=True)


def test_running_host_is_left_alone(host, aside):
    (host.state / "hold").unlink()
    assert not swap(host)
    assert contents(aside) == {"upgraded"}


@pytest.mark.every_shell
def test_rollback_returns_the_files_and_keeps_what_it_replaces(host, aside):
    assert swap(host)
    aside = aside.rename(host.root / f"manifests.kr-{OTHER_RUN}")
    host.hold(OTHER_RUN)
    assert undo(host, is_abort=False)
    assert contents(aside) == {"upgraded"}
    assert (aside / FILES[1]).is_symlink()
    assert contents(host.root / f"manifests-before.kr-{OTHER_RUN}") == {"old"}


def test_newest_backup_comes_first(host):
    for day in ("2026-01-09", "2026-11-22"):
        (host.root / f"backup-{day}").mkdir()
        (host.root / f"backup-{day}/etcd.yaml").write_text(f"{day}\n")
    facts = host.facts("observe/manifests.sh", directories=host.root / "backup")
    assert list(manifest_texts(facts).values()) == ["2026-11-22\n", "2026-01-09\n"]


async def test_undo_before_the_stop_finds_the_staged_copy_of_a_missing_manifest(host, aside):
    async def query(_name, script):
        result = host.look(script.file, **script.values)
        return Output(result.returncode, result.stdout.encode())

    inventory = builders.inventory().model_copy(update={"hosts": (planned(host)[0].host,)})
    missing = CHANGES[0].model_copy(update={"has_predecessor": False})
    unsent = missing.model_copy(update={"file": "kube-scheduler.yaml"})
    restore = SimpleNamespace(run=RUN, manifests=(missing, unsent, CHANGES[1]))
    cluster = SimpleNamespace(inventory=inventory, query=query)
    assert await staged_replacements(cluster, restore) == {"cp-2": {"etcd.yaml": "old"}}
