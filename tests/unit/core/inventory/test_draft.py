"""The file that `init` writes: an inventory that reads as what was found."""

from __future__ import annotations

from dataclasses import replace

import pytest

from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.adapters.templates import read_templates
from orchestrator.core.inventory.draft import Draft, DraftHost, derive_cluster_name, distinctive_name, render_draft
from orchestrator.core.inventory.inventory import Inventory, Role
from orchestrator.core.inventory.login import Login, parse_login
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.distros import DISTROS
from orchestrator.errors import UsageError

KEY = "SHA256:" + "a+/" * 14 + "b"
MASTERS = (DraftHost("cp-1", "203.0.113.7", KEY), DraftHost("cp-2", "fd00::12"), DraftHost("cp-3", "cp-3.example.com"))


def read(draft: Draft) -> Inventory:
    return parse_inventory(read_yaml(render_draft(draft, read_templates())), "x.yml", DISTROS)


@pytest.mark.parametrize("distribution", DISTROS)
def test_the_file_reads_as_the_draft(distribution: str) -> None:
    apart = (DraftHost("api-1", "10.0.0.9"),) if DISTROS[distribution].allows_separate_api_hosts else ()
    workers = (DraftHost("node-1", "10.0.0.21"),)
    found = read(Draft("prod", distribution, Login("ops", "cp-1", 2222), "/home/ops/a key", MASTERS, apart, workers))
    assert (found.cluster, found.distribution) == ("prod", distribution)
    assert [(host.name, host.address, host.role) for host in found.hosts] == [
        *((host.name, host.address, Role.MASTER) for host in MASTERS),
        *((host.name, host.address, Role.WORKER) for host in workers),
        *((host.name, host.address, Role.API) for host in apart),
    ]
    assert {(host.user, host.port, host.key) for host in found.hosts} == {("ops", 2222, "/home/ops/a key")}
    assert [host.host_key for host in found.masters] == [(KEY,), (), ()]


def test_characters_that_only_yaml_minds_are_escaped() -> None:
    draft = Draft("prod", "kubeadm", Login("", "cp-1", None), "/a\x85b\x7f", MASTERS[:1])
    assert '"/a\\U00000085b\\U0000007f"' in render_draft(draft, read_templates())


def test_file_says_what_starts_etcd() -> None:
    draft = Draft("prod", "kubeadm", Login("", "cp-1", None), "", MASTERS[:1], etcd="a unit of systemd")
    assert "distribution: kubeadm   # etcd is a unit of systemd\n" in render_draft(draft, read_templates())
    assert read(draft) == read(replace(draft, etcd=""))


def test_without_a_login_the_ssh_config_decides() -> None:
    (host,) = read(Draft("prod", "kubeadm", Login("", "cp-1", None), "", MASTERS[:1])).hosts
    assert (host.user, host.port, host.key) == (None, None, None)


def test_names_of_hosts_cannot_add_keys() -> None:
    """A name is what a host says: it must not get into the file as anything but a name."""
    evil = DraftHost("cp: {address: x}\n  defaults: {config: /evil}", "10.0.0.1")
    (host,) = read(Draft("no", "kubeadm", Login("", "x", None), "", (evil,))).hosts
    assert (host.address, host.config) == ("10.0.0.1", None)
    with pytest.raises(UsageError, match="neither an IP address nor a DNS name"):
        read(Draft("x", "kubeadm", Login("", "x", None), "", (DraftHost("cp-1", "a}, config: /evil, b: {"),)))


@pytest.mark.parametrize(
    ("names", "cluster"),
    [
        (("prod-2-cp-1", "prod-2-cp-2"), "prod-2-cp"),
        (("master1.a.example.com", "master2.a.example.com"), "master"),
        (("a", "b"), "cluster"),
        (("10.0.0.1",), "cluster"),
    ],
)
def test_the_cluster_is_named_after_its_masters(names: tuple[str, ...], cluster: str) -> None:
    assert derive_cluster_name(tuple(DraftHost(name, "x") for name in names)) == cluster


@pytest.mark.parametrize(
    ("typed", "login"),
    [
        ("10.0.0.11", Login("", "10.0.0.11", None)),
        ("ops@10.0.0.11:2222", Login("ops", "10.0.0.11", 2222)),
        ("ssh://ops@cp-1.example.com", Login("ops", "cp-1.example.com", None)),
        ("ana@corp.example@cp-1", Login("ana@corp.example", "cp-1", None)),
        ("[fd00::1]:22", Login("", "fd00::1", 22)),
        ("fd00::1", Login("", "fd00::1", None)),
    ],
)
def test_logins_as_ssh_takes_them(typed: str, login: Login) -> None:
    assert parse_login(typed) == login


@pytest.mark.parametrize("typed", ["", "ops@", "cp-1:port", "cp-1:99999", "cp 1", "[fd00::1", "cp-1:"])
def test_other_logins_are_refused(typed: str) -> None:
    with pytest.raises(UsageError, match="is not a login"):
        parse_login(typed)


@pytest.mark.parametrize(
    ("cluster", "file_stem", "name"),
    [
        ("prod-cp", "other", "prod-cp"),
        ("master", "prod-1", "prod-1"),
        *((generic, "orchestrator", "cluster-203.0.113.7") for generic in ("master", "k8s-Control-Plane", "m", "node")),
    ],
)
def test_init_does_not_name_a_cluster_after_a_role(cluster: str, file_stem: str, name: str) -> None:
    assert distinctive_name(Draft(cluster, "kubeadm", Login("", "", None), "", MASTERS), file_stem) == name


def test_left_out_names_stay_comments() -> None:
    draft = Draft("prod", "kubeadm", Login("", "", None), "", MASTERS, left_out=("a\ndefaults: {user: root}",))
    assert read(draft).masters[0].user is None
