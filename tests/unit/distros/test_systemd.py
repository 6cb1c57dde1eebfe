"""etcd as a systemd unit: parsing its configuration, and the commands that control it."""

import pytest

from orchestrator.core.hosts.etcd_config import EtcdConfig, Tls
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.hosts.host_facts import ApiServerFacts, HostFacts
from orchestrator.core.inventory.declared import Restart, Units
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.plan import Phase, Probe
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.distros import SYSTEMD
from orchestrator.distros.unit import parse_environment_file, parse_service
from tests.support import builders
from tests.support.builders import LAPTOP, RUN, altered, snapshot_facts
from tests.unit.distros.systemd_host import CLUSTER, DEBIAN, MASTER_UNITS, busctl_output, fault, host, read, text

PKI = "/etc/etcd/pki"


def test_debian_unit_is_parsed() -> None:
    facts = read()
    assert facts.faults == ()
    assert facts.member.config == EtcdConfig(
        client_ports=frozenset({2379}),
        member="master-1",
        peer_url="https://10.40.0.11:2380",
        client_url="https://10.40.0.11:2379",
        initial_cluster=CLUSTER,
        token="systemd-lab",
        data="/mnt/master-pd/etcd/default",
        member_path="/mnt/master-pd/etcd/default/member",
        peer_tls=Tls(f"{PKI}/ca.crt", f"{PKI}/peer.crt", f"{PKI}/peer.key"),
        client_tls=Tls(f"{PKI}/ca.crt", f"{PKI}/server.crt", f"{PKI}/server.key"),
        address="10.40.0.11",
        client_address="10.40.0.11",
        owner="101:102",
        lists_all=False,
        program="/usr/bin/etcd",
        join_flags=(
            "--listen-peer-urls=https://10.40.0.11:2380",
            "--advertise-client-urls=https://10.40.0.11:2379",
            "--peer-client-cert-auth=true",
            "--heartbeat-interval=200",
            "--election-timeout=1500",
        ),
    )


def test_config_file_overrides_flags_and_environment() -> None:
    path = "/etc/etcd/etcd.conf.yml"
    unit = busctl_output("/usr/bin/etcd", "--name=not-this-one", "--config-file", path)
    facts = read(etcd_unit=unit, config_path=f"{path}\n", config=text("etcd.conf.yml"))
    by_variable = busctl_output("/usr/bin/etcd", environment=f'as 1 "ETCD_CONFIG_FILE={path}"')
    assert (
        facts.member.config == read(etcd_unit=by_variable, config_path=path, config=text("etcd.conf.yml")).member.config
    )
    assert facts.member.config is not None
    assert (facts.member.config.member, facts.member.config.wal_dir) == ("master-1", "/mnt/master-pd/etcd/wal")
    plain = read().member.config
    assert plain is not None
    assert (facts.member.config.peer_tls, facts.member.config.client_tls) == (plain.peer_tls, plain.client_tls)


@pytest.mark.parametrize(
    ("facts", "what"),
    [
        ({"etcd_unit": ""}, "cannot query systemd for what etcd.service starts"),
        ({"etcd_unit": busctl_output("/bin/sh", "-c", "exec etcd")}, "etcd.service starts /bin/sh, not etcd itself"),
        ({"etcd_unit": busctl_output("/usr/bin/etcd", root="/srv/x")}, "RootDirectory=/srv/x"),
        ({"etcd_unit": busctl_output("/usr/bin/etcd", "--config-file=/etc/gone")}, "/etc/gone cannot be read"),
        (
            {"etcd_unit": busctl_output("/usr/bin/etcd", "--config-file=/c"), "config_path": "/c", "config": "[1]"},
            "/c is not an etcd configuration",
        ),
        (
            {"etcd_unit": busctl_output("/usr/bin/etcd", "--config-file=/c"), "config_path": "/c", "config": "a: ["},
            "/c is not YAML",
        ),
    ],
)
def test_unsupported_unit_is_reported(facts: dict[str, str], what: str) -> None:
    assert what in fault(read(facts=facts))


def test_missing_etcd_unit_is_reported() -> None:
    assert "no unit etcd.service" in fault(read(installed=MASTER_UNITS[1:]))


def test_hash_covers_configuration_but_not_process_id() -> None:
    before = read().member.manifest_sha256
    assert len(before) == 64
    assert read(etcd_unit=DEBIAN.replace("4711", "4712")).member.manifest_sha256 == before
    assert (
        read(etcd_environment_1=text("etcd.default") + "ETCD_AUTO_COMPACTION_RETENTION=1\n").member.manifest_sha256
        != before
    )
    assert read(api_unit=busctl_output("/usr/bin/kube-apiserver", "--v=2")).member.manifest_sha256 != before


def test_api_server_is_read_on_master_and_on_separate_host() -> None:
    unit = busctl_output(
        "/usr/bin/kube-apiserver", "--secure-port=6444", "--client-ca-file", "/pki/ca.crt", "--etcd-prefix=kube"
    )
    facts = read(api_unit=unit, listens="22\n6444\n")
    assert (facts.api.is_installed, facts.api.port, facts.machine.listens) == (True, 6444, frozenset((22, 6444)))
    assert facts.api == ApiServerFacts(port=6444, client_ca="/pki/ca.crt", etcd_prefix="/kube")
    assert not read(installed=MASTER_UNITS[:1]).api.is_installed
    single_role = read(Role.API, MASTER_UNITS[1:], api_unit=unit)
    assert (single_role.member.config, single_role.api.is_installed, single_role.faults) == (None, True, ())
    assert "kube-apiserver.service" in fault(read(Role.API, ()))


def test_units_stop_and_start_in_dependency_order() -> None:
    distro, facts = SYSTEMD, read()
    controllers = ("kube-controller-manager.service", "kube-scheduler.service")
    assert (
        distro.control.units_stopped_before_etcd(host())
        == (controllers, ("kube-apiserver.service",))
        == distro.control.units_stopped_before_etcd(host(Role.API))
    )
    assert (distro.units_stopped_with_etcd(host()), distro.units_stopped_with_etcd(host(Role.API))) == (
        (("etcd.service",),),
        (),
    )
    worker = host(Role.WORKER).model_copy(update={"units": Units(kubelet="my-kubelet")})
    assert distro.units_stopped_with_etcd(worker) == (("my-kubelet.service",),), "as the host's inventory names it"
    assert started_units(distro.etcd.start_etcd(host(), facts)) == ("etcd.service",)
    assert started_units(distro.control.start_api(host(), facts, "r")) == ("kube-apiserver.service",)
    assert started_units(distro.control.start_controllers(host(), facts, "r")) == ("kube-scheduler.service",)
    single_role = read(installed=MASTER_UNITS[:1])
    assert distro.control.start_api(host(), single_role, "r") is None
    assert distro.control.start_controllers(host(), single_role, "r") is None


def started_units(action: Exec | Script | None) -> tuple[str, ...]:
    """Return the units that an action starts. It must not block, because etcd's unit waits for a quorum."""
    assert isinstance(action, Exec)
    assert action.leaves_daemon
    assert action.argv[:3] == ("systemctl", "start", "--no-block")
    return action.argv[3:]


@pytest.mark.parametrize(
    ("written", "read_as"),
    [
        ("A=b c # d", "b c # d"),
        ('A="b c" ', "b c"),
        ("A='b \"c\\'", 'b "c\\'),
        ('A=b"c"', 'b"c"'),
        ("A=\"b\" 'c'd", "bcd"),
        ("A=b \\\n  c", "b   c"),
        ('A="b\nc"', "b\nc"),
        ('A="b\\"c\\$d\\e"', 'b"c$d\\e'),
        ("A=b\\ c", "b c"),
        ("A=", ""),
        ("A=1\nA=2", "2"),
    ],
)
def test_environment_file_is_parsed_like_systemd(written: str, read_as: str) -> None:
    """The expected values come from systemd 252, with `systemd-run -p EnvironmentFile=... env`."""
    assert parse_environment_file(f"# A=0\n ; A=0\nB-C=1\n{written}\n") == {"A": read_as}


def test_command_line_variables_are_expanded() -> None:
    unit = busctl_output(
        "/usr/bin/etcd", "$MANY", "--x=${ONE}", "${NONE}", "$NONE", "--y=$ONE", "$$ONE", environment='as 1 "ONE=a b"'
    )
    service = parse_service(unit, ["MANY=\"--a 'b c'\"\n"])
    assert service.argv == ("/usr/bin/etcd", "--a", "b c", "--x=a b", "", "--y=$ONE", "$ONE")


def test_escaped_bytes_are_decoded_as_utf8() -> None:
    unit = busctl_output("/usr/bin/etcd", environment=r'as 1 "ETCD_DATA_DIR=/srv/donn\303\251es\t\"x\""')
    assert parse_service(unit, []).environment == {"ETCD_DATA_DIR": '/srv/données\t"x"'}


# --- API servers on hosts of their own ---------------------------------------------------------------------


def plan_phases() -> dict[PhaseName, Phase]:
    """Plan a restore of three masters whose only API server runs on the separate host api-1."""
    inventory, facts_by_host = builders.inventory(restart=Restart.NONE), builders.masters()
    single_role = Host(name="api-1", role=Role.API, address="10.20.0.31", node="api-1")
    inventory = inventory.model_copy(update={"hosts": (*inventory.hosts, single_role)})
    tool = RestoreTool(ToolLocation.HOST, "/usr/bin/etcdutl", "3.5.21")
    units = {"etcd.service": "active", "kube-apiserver.service": "not-found"}
    facts_by_host = {
        name: altered(facts, tools=(tool,), units=units, is_installed=False, port=6443)
        for name, facts in facts_by_host.items()
    }
    facts_by_host["api-1"] = altered(HostFacts("api-1"), units=dict.fromkeys(MASTER_UNITS[1:], "active"), systemd=True)
    strategy = make_strategy("manual", snapshot_facts(), build_masters(inventory, facts_by_host, RUN), SYSTEMD, RUN)
    phases = RestorePlanner(inventory, facts_by_host, SYSTEMD, strategy, RUN, LAPTOP).phases()
    return {phase.name: phase for phase in phases}


def probed_hosts(probe: Probe | None) -> list[str]:
    assert probe is not None
    return [query.host for query in probe.looks]


def test_separate_api_servers_stop_before_data_changes() -> None:
    phases = plan_phases()
    masters = ["master-1", "master-2", "master-3"]
    steps = [(phase.name, step.name) for phase in phases.values() for step in phase.steps if step.host == "api-1"]
    assert steps == [
        (PhaseName.STOP, "stop.hold"),
        (PhaseName.STOP, "stop.unit.kube-scheduler"),
        (PhaseName.STOP, "stop.unit.kube-apiserver"),
        (PhaseName.STOP, "stop.processes"),
        (PhaseName.API, "api.lift"),
        (PhaseName.API, "api.start"),
        (PhaseName.API, "api.wait"),
        (PhaseName.API, "api.controllers"),
        (PhaseName.API, "api.leases"),
        (PhaseName.WORKERS, "workers.pods"),
        (PhaseName.RELEASE, "release.hold"),
    ]
    assert (
        probed_hosts(phases[PhaseName.STOP].barrier)
        == [*masters, "api-1"]
        == probed_hosts(phases[PhaseName.DOWN].barrier)
    )
    for name in (PhaseName.KEEP, PhaseName.COMMIT):
        assert probed_hosts(phases[name].requires) == [*masters, "api-1"]
    assert probed_hosts(phases[PhaseName.API].barrier) == ["api-1"], "the masters have none"
    assert {step.name for step in phases[PhaseName.API].steps if step.host in masters} == {"api.proven"}
