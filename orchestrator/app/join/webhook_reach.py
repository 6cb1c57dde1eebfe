"""Check which webhooks the new masters can already reach. This changes nothing."""

import asyncio
from collections.abc import Sequence
from copy import replace

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.finding import Finding, on_hosts
from orchestrator.core.plans.join.webhook_pass import WebhookPass


async def confirm_pass(
    cluster: Cluster, passing: WebhookPass, hosts: Sequence[str]
) -> tuple[WebhookPass | None, tuple[Finding, ...]]:
    """Return the webhook bypass that the run needs and can use, and what the plan says about it."""
    if not passing.obstacles:
        return None, ()
    script = Script(file="observe/webhooks.sh", values={"urls": passing.outside_urls})
    outputs = await asyncio.gather(*(cluster.query(host, script) for host in hosts))
    answers = {host: parse_facts(output.text) for host, output in zip(hosts, outputs, strict=True)}
    reached = set.intersection(*(set(facts.get("answering", "").split()) for facts in answers.values()))
    passing = passing.without(reached)
    if not passing.obstacles:
        return None, ()
    lacking = [host for host, facts in answers.items() if not facts.get("kubectl", "").strip()]
    if lacking:
        remedy = "the run needs kubectl to bypass them, but it was not found there: install it, and plan again"
        return None, (on_hosts(replace(passing.announce(), remedy=remedy), lacking),)
    return passing, (passing.announce(),)
