"""An operator who only pastes gets from each exit to a healthy cluster and exit code 0, within four commands.

Only a decision, a secret or a repair outside our reach may stop them. Each story lists those as a `Stop`, whose words
the screen must have. A suggestion may add an override or a confirmation only at such a stop.

The simulator has no encrypted files, manifests or `check`. `--identity FILE` is a secret, and its prompt is tested in
`integration/cli/test_snapshot.py`. `unit/core/diagnosis/test_rules.py` follows the advice of `check`.
"""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from unittest.mock import Mock

import pytest

from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.leaders.cloudnative_pg import FENCE_ANNOTATION
from tests.sim.commands.pasting import Operator
from tests.sim.commands.shop import Shop, begin_work, finish_work, hide_servers, key_of
from tests.sim.commands.site import simulate
from tests.sim.history import RESTORED
from tests.sim.scenario import check_host_released
from tests.unit.core.applications.objects import pvc, volume

MAX_COMMANDS = 4
RESTORE = "orchestrator restore -i prod-1.yml --snapshot backup.db --strategy manual"
DRILL = f"{RESTORE} --override quorum-healthy"
DECISIONS = re.compile(r"--(?:override \S+|confirm|destroyed|volumes-done|without|late)")
STORIES = []


@dataclass(frozen=True)
class Stop:
    """Something that no paste can do.

    Attributes:
        act: What the operator does outside the terminal.
        accepts: The option with which the next command decides.
        choose: Takes the screen, and returns the command that the operator has decided on.
        is_final: Whether the cluster is healthy, and only a decision against that would go on.
    """

    words: str
    act: Callable | None = None
    accepts: str | None = None
    choose: Callable | None = None
    is_final: bool = False


def story(code, *stops, **site_options):
    """Register a function that prepares the site, and returns the command that then exits with ``code``."""

    def register(begin):
        STORIES.append(pytest.param(begin, code, stops, site_options, id=f"{code}-{begin.__name__}"))
        return begin

    return register


def first_task(screen):
    return screen.task_lines[0]


def release_fence(site):
    database = site.store.live.database
    del database["metadata"]["annotations"][FENCE_ANNOTATION]
    site.store.write({key_of("PostgresCluster", "shop/db"): json.dumps(database).encode()})


def reconnect(site):
    for host in site.world.hosts.values():
        host.is_reachable = True


def disconnect(site, name):
    site.world.hosts[name].is_reachable = False


@story(3, Stop("--override quorum-healthy", accepts="--override quorum-healthy"))
async def healthy_cluster(site, operator):
    return RESTORE


@story(3)
async def abort_of_a_complete_run(site, operator):
    await operator.paste(DRILL)
    return f"orchestrator abort -i prod-1.yml {site.shown_plan.run}"


@story(3)
async def rollback_of_a_halted_run(site, operator):
    site.events["commit"] = lambda: site.send_signal(2)
    await operator.paste(DRILL)
    return "orchestrator rollback -i prod-1.yml"


@story(3, Stop("if that data is intact: --override old-quorum", is_final=True))
async def rollback_to_an_outage(site, operator):
    site.destroy_etcd()
    await operator.paste(RESTORE)
    return "orchestrator rollback -i prod-1.yml"


@story(5, Stop("no terminal for a prompt", accepts="--confirm"))
async def no_terminal(site, operator):
    site.patch.setattr("sys.stdin", Mock(isatty=lambda: False))
    return DRILL


@story(5, Stop("the cluster is prod-1, not 'prod-2'", choose=lambda _: f"{DRILL} --confirm prod-1"))
async def wrong_name(site, operator):
    return f"{DRILL} --confirm prod-2"


@story(5)
async def stale_plan(site, operator):
    await site.change(lambda shop: shop.add(volume("spare")))
    await site.back_up()
    await operator.paste(f"{DRILL.replace('restore', 'plan')} -o my.plan")
    kind, name, content = volume("spare", "spare")
    await site.change(lambda shop: shop.add((kind, name, content | {"status": {"phase": "Bound"}}), pvc("spare")))
    return "orchestrator apply my.plan"


@story(5)
async def used_plan(site, operator):
    await operator.paste(f"{DRILL.replace('restore', 'plan')} -o my.plan")
    await operator.paste("orchestrator apply my.plan")
    return "orchestrator apply my.plan"


@story(5)
async def failover_at_the_prompt(site, operator):
    site.events["confirmation"] = lambda: site.change_now(Shop.switch_over)
    return DRILL


@story(10)
async def failover_during_the_run(site, operator):
    site.events["stop"] = lambda: site.change_now(Shop.switch_over)
    return DRILL


@story(10, Stop("when all hosts respond", reconnect), masters=3)
async def master_is_cut_off(site, operator):
    site.events["commit"] = lambda: disconnect(site, "master-2")
    return DRILL


@story(10, Stop("a worker that is lost for good", reconnect))
async def worker_is_cut_off(site, operator):
    site.events["api"] = lambda: disconnect(site, "worker-2")
    return DRILL


@story(10, Stop("Only if worker-2 is lost for good", choose=first_task))
async def worker_is_lost(site, operator):
    site.events["api"] = lambda: disconnect(site, "worker-2")
    site.world.gone_workers.add("worker-2")
    return DRILL


@story(10, Stop("volumes", accepts="--volumes-done"), volumes=Volumes.PAUSE)
async def pause_without_a_terminal(site, operator):
    return DRILL


@story(20, Stop("CloudNativePG shop/db is fenced", release_fence))
async def required_health(site, operator):
    await site.change(hide_servers)
    site.destroy_etcd()
    return f"{RESTORE} --require-healthy"


@story(20)
async def restored_member_exits(site, operator):
    site.world.masters[0].error_messages[RESTORED] = "invalid downgrade"
    return DRILL


@story(21, Stop("resume or delete Job shop/pay", choose=first_task))
async def suspended_job(site, operator):
    begin_work(site.shop)
    await site.back_up()
    await site.change(finish_work)
    site.destroy_etcd()
    return RESTORE


@story(21, Stop("choose the primary of CloudNativePG shop/db", release_fence))
async def fenced_database(site, operator):
    await site.change(hide_servers)
    site.destroy_etcd()
    return RESTORE


def is_done(screen):
    """A plan is not the end."""
    return screen.code == 0 and not (screen.next_line or "").startswith(("orchestrator restore", "orchestrator apply"))


async def go_on(operator, screen, stop):
    """Return the next screen. ``stop`` is the one that this screen has named, if any."""
    if stop and stop.act:
        stop.act(operator.site)
    if stop and stop.choose and (chosen := await operator.paste(stop.choose(screen))):
        return chosen
    assert screen.next_line, screen.text
    decided = {*DECISIONS.findall(" ".join(operator.pasted)), stop and stop.accepts}
    assert set(DECISIONS.findall(screen.next_line)) <= decided, screen.text
    return await operator.paste(screen.next_line)


@pytest.mark.parametrize(("begin", "code", "stops", "site_options"), STORIES)
def test_pasting_leads_to_a_healthy_cluster(begin, code, stops, site_options):
    async def paste_until_done(site):
        operator = Operator(site)
        await site.back_up()
        screen = await operator.paste(await begin(site, operator))
        assert screen.code == code, screen.text
        earlier_count = len(operator.pasted)
        left = list(stops)
        while not is_done(screen):
            stop = left.pop(0) if left and left[0].words in screen.text else None
            if stop and stop.is_final:
                break
            screen = await go_on(operator, screen, stop)
            assert len(operator.pasted) - earlier_count <= MAX_COMMANDS, operator.pasted

        assert not left, "no screen has named this stop"
        assert all(map(site.world.api_ready, site.world.masters))
        hosts = [host for host in site.world.hosts.values() if host.name not in site.world.gone_workers]
        assert not [*check_host_released(host) for host in hosts]

    simulate(paste_until_done, **site_options)


def test_resume_prints_the_restart_while_it_waits_for_a_corrected_member():
    async def resume_too_early(site):
        operator = Operator(site)
        await site.back_up()
        halted = await operator.paste(await restored_member_exits(site, operator))
        restart, resume = halted.task_lines
        assert restart not in site.notes
        await operator.paste(resume)
        assert site.notes.count(restart) == 1

    simulate(resume_too_early)
