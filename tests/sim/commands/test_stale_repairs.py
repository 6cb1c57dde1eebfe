"""The last check of `put-back` and `join`, from the prompt on. Their planners get prepared facts.

Stand-ins replace the scripts that need kubeadm or kubectl. A `join` that passes the check fails at its first change.
"""

from dataclasses import replace

import pytest

from orchestrator.adapters.push_source import BytesSource
from orchestrator.app.runs.execute import Attempt, run_plan
from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.session.confirm import confirm_plan
from orchestrator.app.session.plan_header import assemble_plan, no_outage_estimate
from orchestrator.core.hosts.host_facts import MemberFacts, VolumeFacts
from orchestrator.core.hosts.join.kubeadm import KubeadmCluster, KubeadmMachine, Replacement
from orchestrator.core.model.new_master import NewMasterSettings
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.plans.join.empty_machine import ReplacementPlanner
from orchestrator.core.plans.master import build_masters
from orchestrator.distros import KUBEADM
from orchestrator.errors import HaltedError, NotConfirmedError
from tests.sim import put_back
from tests.sim.cluster import LAPTOP, RUN, SNAPSHOT_FILE
from tests.sim.commands.at_rest import configure_keys
from tests.sim.commands.site import simulate
from tests.sim.host import STATE
from tests.sim.host_scripts import ACTIONS
from tests.sim.probes import PROBES
from tests.support import builders
from tests.support.encryption import NEW_KEY, OLD_KEY, rule

NEWCOMER = "master-3"


class Uploads(RunExtension):
    async def open_push(self, push, session):
        return BytesSource(SNAPSHOT_FILE)


async def run_repair(site, kind, make_phases, amend_facts, **details):
    async def command(_, session):
        cluster = session.connected
        observed = (await cluster.observe([host.name for host in site.world.masters])).facts_by_host
        facts = amend_facts(dict(observed))
        plan = assemble_plan(cluster, kind, RUN, facts, make_phases(facts), no_outage_estimate(10), **details)
        await confirm_plan(session, plan)
        return await run_plan(cluster, plan, Attempt(extension=Uploads))

    return await site._run(command, None)


def replace_key_at_the_prompt(site):
    site.events["confirmation"] = lambda: configure_keys(site, rule(NEW_KEY))


def is_locked(site):
    return any(host.disk.is_file(f"{STATE}/claim") for host in site.world.masters)


def put_files_back(site, amend_facts=lambda facts: facts):
    """`put-back` needs the masters' services stopped."""
    site.facts["units"] = {"kublr.service": "inactive"}
    return run_repair(site, PlanKind.PUT_BACK, lambda _: put_back.make_put_back_plan().phases, amend_facts)


def has_archived_files(site):
    return all(site.world.masters[0].disk.is_file(path) for path in put_back.PATHS)


def test_put_back_goes_on_where_a_lost_etcd_manifest_has_hidden_the_keys():
    def without_manifest(facts):
        return facts | {"master-1": replace(facts["master-1"], member=MemberFacts(), volume=VolumeFacts())}

    async def story(site):
        configure_keys(site, rule(OLD_KEY))
        assert (await put_files_back(site, without_manifest)).error is None
        assert has_archived_files(site)

    simulate(story, masters=3)


def test_stale_put_back_leaves_nothing():
    async def story(site):
        configure_keys(site, rule(OLD_KEY))
        replace_key_at_the_prompt(site)
        with pytest.raises(NotConfirmedError, match="key1 has changed") as error:
            await put_files_back(site)
        assert "nothing was changed" in error.value.message
        assert not any(path.startswith(f"{STATE}/{RUN}/files") for path in site.world.masters[0].disk.files)
        assert not has_archived_files(site)
        assert not is_locked(site)

    simulate(story, masters=3)


def stand_in_for_kubeadm(site):
    """Return the list of the scripts that run, each with its host."""
    calls = []

    def stand_in(name, exit_code):
        async def run(world, host, call):
            calls.append((name, host.name))
            return exit_code

        return run

    for name in ("stage/credentials", "stage/invite", "stage/kubeadm", "start/revoke", "release/uninstall"):
        site.patch.setitem(ACTIONS, f"{name}.sh", stand_in(name, 0))
    for name in ("commit/nodes", "commit/invite", "commit/kubeadm"):
        site.patch.setitem(ACTIONS, f"{name}.sh", stand_in(name, 1))
    site.patch.setitem(PROBES, "stage/is_received.sh", stand_in("stage/is_received", 0))
    return calls


def join_empty_machine(site, sponsor_keys=None):
    def replacement(facts):
        sponsor = facts["master-1"]
        live = replace(sponsor.member.live, members={"master-1": (sponsor.member.config.peer_url,)})
        machine = KubeadmMachine({"kubeadm": 34, "kubelet": 34})
        host = site.world.inventory.host(NEWCOMER)
        cluster = KubeadmCluster(34, "cp:6443")
        return Replacement(host, facts[NEWCOMER], machine, builders.altered(sponsor, live=live), machine, cluster)

    def make_phases(facts):
        peers = build_masters(site.world.inventory.leave_out([NEWCOMER]), facts, RUN)
        return ReplacementPlanner(replacement(facts), peers, KUBEADM, LAPTOP, SNAPSHOT_FILE).phases()

    def expect(facts):
        expected = replacement(facts).expected_facts
        return facts | {NEWCOMER: builders.altered(expected, trust=sponsor_keys or expected.member.trust)}

    newcomer = NewMasterSettings(host=NEWCOMER, sponsor="master-1", renames={}, etcd_flags={}, configuration="{}")
    return run_repair(site, PlanKind.JOIN, make_phases, expect, newcomer=newcomer)


def test_join_goes_on_with_a_machine_that_keeps_other_keys_than_its_plan_has():
    async def story(site):
        calls = stand_in_for_kubeadm(site)
        configure_keys(site, rule(NEW_KEY))
        planned = site.facts["trust"]
        configure_keys(site, rule(OLD_KEY))
        with pytest.raises(HaltedError):
            await join_empty_machine(site, planned)
        assert ("commit/nodes", "master-1") in calls

    simulate(story, masters=3)


def test_stale_join_revokes_its_token_and_deletes_the_keys():
    async def story(site):
        calls = stand_in_for_kubeadm(site)
        configure_keys(site, rule(OLD_KEY))
        replace_key_at_the_prompt(site)
        with pytest.raises(NotConfirmedError, match="key1 has changed") as error:
            await join_empty_machine(site)
        assert "nothing was changed" in error.value.message
        assert calls[-3] == ("stage/kubeadm", NEWCOMER)
        assert set(calls[-2:]) == {("start/revoke", "master-1"), ("release/uninstall", NEWCOMER)}
        assert not is_locked(site)

    simulate(story, masters=3)
