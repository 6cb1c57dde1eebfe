"""The file that `init` writes loads as an inventory of the discovered hosts."""

from dataclasses import replace

import pytest

from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.adapters.templates import read_templates
from orchestrator.core.inventory.draft import Draft, DraftHost, derive_cluster_name, distinctive_name, render_draft
from orchestrator.core.inventory.inventory import Inventory, Role
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.core.inventory.values import Login, parse_login
from orchestrator.distros import DISTROS
from orchestrator.errors import UsageError

KEY = "SHA256:" + "a+/" * 14 + "b"
MASTERS = (DraftHost("cp-1", "203.0.113.7", KEY), DraftHost("cp-2", "fd00::12"), DraftHost("cp-3", "cp-3.example.com"))


def round_trip(draft: Draft) -> Inventory:
    return parse_inventory(read_yaml(render_draft(draft, read_templates())), "x.yml", DISTROS)


@pytest.mark.parametrize("distribution", DISTROS)
def test_rendered_file_matches_the_draft(distribution: str) -> None:
    api_servers = (DraftHost("api-1", "10.0.0.9"),) if DISTROS[distribution].allows_separate_api_hosts else ()
    workers = (DraftHost("node-1", "10.0.0.21"),)
    inventory = round_trip(
        Draft("prod", distribution, Login("ops", "cp-1", 2222), "/home/ops/a key", MASTERS, api_servers, workers)
    )
    assert (inventory.cluster, inventory.distribution) == ("prod", distribution)
    assert [(host.name, host.address, host.role) for host in inventory.hosts] == [
        *((host.name, host.address, Role.MASTER) for host in MASTERS),
        *((host.name, host.address, Role.WORKER) for host in workers),
        *((host.name, host.address, Role.API) for host in api_servers),
    ]
    assert {(host.user, host.port, host.key) for host in inventory.hosts} == {("ops", 2222, "/home/ops/a key")}
    assert [host.host_key for host in inventory.masters] == [(KEY,), (), ()]


@pytest.mark.parametrize(("count", "batch", "max_failures"), [(19, 1, 0), (24, 2, 0), (500, 50, 10)])
def test_batch_and_tolerated_failures_grow_with_the_cluster(count: int, batch: int, max_failures: int) -> None:
    workers = tuple(DraftHost(f"w-{number}", f"w-{number}.example") for number in range(count))
    draft = Draft("prod", "kubeadm", Login("", "cp-1", None), "", MASTERS, workers=workers)
    policy = round_trip(draft).policies.workers
    assert policy.batch_size(count) == batch
    assert policy.max_failures == max_failures


def test_characters_special_to_yaml_are_escaped() -> None:
    draft = Draft("prod", "kubeadm", Login("", "cp-1", None), "/a\x85b\x7f", MASTERS[:1])
    assert '"/a\\U00000085b\\U0000007f"' in render_draft(draft, read_templates())


def test_comment_describes_how_etcd_runs() -> None:
    draft = Draft("prod", "kubeadm", Login("", "cp-1", None), "", MASTERS[:1], etcd="a systemd unit")
    assert "distribution: kubeadm   # etcd is a systemd unit\n" in render_draft(draft, read_templates())
    assert round_trip(draft) == round_trip(replace(draft, etcd=""))


def test_missing_login_is_left_to_ssh_config() -> None:
    (host,) = round_trip(Draft("prod", "kubeadm", Login("", "cp-1", None), "", MASTERS[:1])).hosts
    assert (host.user, host.port, host.key) == (None, None, None)


def test_host_names_cannot_inject_keys() -> None:
    """Names come from the hosts, so they must not be able to change the file's structure."""
    malicious = DraftHost("cp: {address: x}\n  defaults: {config: /evil}", "10.0.0.1")
    (host,) = round_trip(Draft("no", "kubeadm", Login("", "x", None), "", (malicious,))).hosts
    assert (host.address, host.config) == ("10.0.0.1", None)
    with pytest.raises(UsageError, match="neither an IP address nor a DNS name"):
        round_trip(Draft("x", "kubeadm", Login("", "x", None), "", (DraftHost("cp-1", "a}, config: /evil, b: {"),)))


@pytest.mark.parametrize(
    ("names", "cluster"),
    [
        (("prod-2-cp-1", "prod-2-cp-2"), "prod-2-cp"),
        (("master1.a.example.com", "master2.a.example.com"), "master"),
        (("a", "b"), "cluster"),
        (("10.0.0.1",), "cluster"),
    ],
)
def test_cluster_name_is_derived_from_master_names(names: tuple[str, ...], cluster: str) -> None:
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
def test_ssh_style_logins_are_parsed(typed: str, login: Login) -> None:
    assert parse_login(typed) == login


@pytest.mark.parametrize("typed", ["", "ops@", "cp-1:port", "cp-1:99999", "cp 1", "[fd00::1", "cp-1:"])
def test_invalid_logins_are_refused(typed: str) -> None:
    with pytest.raises(UsageError, match="is not an SSH destination"):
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


def test_left_out_notes_cannot_escape_their_comment() -> None:
    draft = Draft("prod", "kubeadm", Login("", "", None), "", MASTERS, left_out=("a\ndefaults: {user: root}",))
    assert round_trip(draft).masters[0].user is None
