"""The rules by which `put-back` chooses a master's files, on generated damage."""

from dataclasses import replace
from hashlib import sha256
from random import Random

import pytest

from orchestrator.core.backups.host_changes import ExistingPath, HostPaths
from orchestrator.core.backups.host_files import FileKind, HostFile
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.trust import Certificate, StartRequirements
from orchestrator.core.plans.put_back_files import (
    ArchivedFiles,
    Damage,
    FileChooser,
    Reason,
    choose_current_data,
    in_writing_order,
)
from tests.support.builders import PODS, altered, masters

PKI = "/etc/kubernetes/pki"
MANIFESTS = "/etc/kubernetes/manifests"
LEAVES = [(f"{PKI}/{name}.crt", f"{PKI}/{name}.key") for name in ("apiserver", "etcd/peer")]
SHARED = [(f"{PKI}/ca.crt", f"{PKI}/ca.key"), (f"{PKI}/sa.pub", f"{PKI}/sa.key"), (f"{PKI}/encryption.yaml",)]
BALANCER = f"{MANIFESTS}/kube-vip.yaml"
GROUPS = [*LEAVES, *SHARED, ("/etc/kubernetes/admin.conf",), (BALANCER,)]
PATHS = [path for group in GROUPS for path in group]
FACTS = masters(quorum=True)["master-1"]
ETCD_POD = next(pod for pod in PODS if pod.component is ControlPlaneComponent.ETCD)


def archived(path):
    return HostFile(path, FileKind.FILE, 0o600, 0, 0, "root", "root", "", content=b"archived", modified_s=100)


def existing(content):
    owners = (frozenset({"root", "0"}),) * 2
    return ExistingPath(FileKind.FILE, 0o600, owners, "", sha256(content).hexdigest(), 200)


def chooser(contents, damage, *, files=None, facts=FACTS, peer=None):
    shared = frozenset(path for group in SHARED[1:] for path in group[:1])  # a CA is recognized by its name
    files = files or ArchivedFiles(tuple(map(archived, PATHS)), shared=shared)
    found = HostPaths({path: existing(content) for path, content in contents.items()}, ())
    return FileChooser(files, found, facts, MANIFESTS, damage, {"master-2": peer or {}})


def written(choices):
    return {path for path, choice in choices.items() if choice.is_written}


@pytest.mark.parametrize("reverts_all", [False, True])
def test_rules_hold_for_any_damage(reverts_all):
    for seed in range(300):
        random = Random(seed)
        contents = {path: random.choice((b"archived", b"renewed")) for path in PATHS if random.random() < 0.8}
        faulty = frozenset(path for path in contents if contents[path] != b"archived" and random.random() < 0.2)
        rotated = random.choice([(), *SHARED])
        expired = random.choice([(), *LEAVES])[:1]
        choosing = chooser(contents, Damage(faulty, needs_pods=bool(faulty)), peer=dict.fromkeys(rotated, "another"))
        choosing = replace(choosing, archived=replace(choosing.archived, expired=frozenset(expired)))
        writes = written(choosing.choose(reverts_all=reverts_all))
        for group in GROUPS:
            differing = {path for path in group if contents.get(path) != b"archived"}
            is_wanted = reverts_all or any(path in faulty or path not in contents for path in group)
            if group == (BALANCER,) and not faulty:
                is_wanted = reverts_all
            is_valid_now = contents.get(group[0]) == b"renewed" and group[0] not in faulty
            is_harmful = group == rotated or (group[0] in expired and is_valid_now)
            assert writes & set(group) == (differing if is_wanted and not is_harmful else set()), (seed, group)


def test_valid_certificate_with_a_wrong_key_is_not_replaced_by_an_expired_one():
    certificate, key = LEAVES[0]
    facts = altered(FACTS, needs=StartRequirements(certificates=(Certificate(certificate, "", "", frozenset()),)))
    files = ArchivedFiles((archived(certificate), archived(key)), expired=frozenset({certificate}))
    contents = dict.fromkeys((certificate, key), b"renewed")
    choices = chooser(contents, Damage(frozenset(contents)), files=files, facts=facts).choose()
    assert {choice.reason for choice in choices.values()} == {Reason.EXPIRED}


@pytest.mark.parametrize("is_overridden", [False, True])
@pytest.mark.parametrize(("data", "reason"), [(FACTS.member.config.data, Reason.FAULT), ("/old", Reason.OTHER_DATA)])
def test_manifest_must_name_the_live_data(data, reason, is_overridden):
    pod = replace(ETCD_POD, path=f"{MANIFESTS}/etcd.yaml", data=data)
    files = ArchivedFiles((archived(pod.path),), {pod.path: pod})
    choosing = chooser({pod.path: b"edited"}, Damage(frozenset({pod.path})), files=files)
    assert choosing.choose(reverts_all=is_overridden)[pod.path].reason is reason


@pytest.mark.parametrize(("issued_s", "is_written"), [(150, False), (250, True)])
def test_certificates_that_another_ca_has_issued_return_with_the_clusters_ca(issued_s, is_written):
    authority, leaf = SHARED[0], LEAVES[0]
    files = ArchivedFiles(tuple(map(archived, (*authority, *leaf))), certificates=frozenset(leaf[:1]))
    choosing = chooser(dict.fromkeys(authority, b"new"), Damage(frozenset(authority[:1])), files=files)
    issued = dict.fromkeys(leaf, replace(existing(b"renewed"), modified_s=issued_s))
    choosing = replace(choosing, found=HostPaths({**choosing.found.existing, **issued}, ()))
    assert written(choosing.choose()) == {*authority, *(leaf if is_written else ())}


def test_manifests_are_written_after_the_files_that_their_pods_read():
    choices = chooser({}, Damage(needs_pods=True)).choose()
    assert in_writing_order(choices, MANIFESTS)[-1] == BALANCER


@pytest.mark.parametrize(
    ("other_is_newer_by_s", "usual", "expected"),
    [
        pytest.param(-9_000_000, (), "/old", id="a leftover of an upgrade"),
        pytest.param(60, (), "/old", id="copied just now"),
        pytest.param(3600, ("/old",), "/old", id="copied during the outage"),
        pytest.param(3600, ("/new",), "/new", id="moved on all masters"),
        pytest.param(3600, (), "/new", id="moved on the only master"),
        pytest.param(9_000_000, ("/old",), "/new", id="moved on this master"),
    ],
)
def test_data_of_a_master_without_a_manifest_is_found_by_its_time(other_is_newer_by_s, usual, expected):
    written_s = {"/old/member": 10_000_000, "/new/member": 10_000_000 + other_is_newer_by_s}
    assert choose_current_data(written_s, "/old", usual) == f"{expected}/member"
