"""`year SEED DIRECTORY [EVENT...]`, in the demo's namespaces: hold the status to its word after every event."""

import asyncio
import json
import random
import sys
from pathlib import Path

from orchestrator.core.text import format_utc
from tests.e2e.backup_years.events import EVENTS
from tests.e2e.backup_years.site import Site

STATUS = "orchestrator backup status -i demo.yml --json"
PLAN = "orchestrator plan -i demo.yml --snapshot latest --override quorum-healthy --json"


async def live_through(seed, directory, names):
    generator = random.Random(seed)
    site = Site(directory, is_shared=seed % 2 == 0)
    await site.boot()
    follow_advice(site, "ok", "command")  # a new schedule has run its jobs
    for host in site.scheduled * 3:
        await site.start(host, "backup", "wal", "verify")
    events = [event for event in EVENTS if not names or event.__name__ in names]
    replayed = set()
    for event in generator.sample(events, len(events)):
        for scheduled in site.scheduled:
            await site.start(scheduled, "wal")
        host = generator.choice(site.scheduled)
        print(f"{event.__name__}: {host.name}", flush=True)
        async for expected in event(site, host):
            verdict, advice = (expected, "command") if isinstance(expected, str) else expected
            status = follow_advice(site, verdict, advice)
            if status["verdict"] == "ok":
                assert_restorable(site, status, replayed)


def follow_advice(site, verdict, advice):
    status = json.loads(site.run(STATUS, exit_code=3 if verdict == "critical" else 0))
    problems = [problem for problem in status["problems"] if problem["level"] != "ok"]
    print("".join(f"    {problem['level']}: {problem['what']}\n" for problem in status["problems"]), end="")
    assert status["verdict"] == verdict, problems
    if verdict == "critical":
        assert '"bad"' in site.run("orchestrator fleet status fleet.yml --json", exit_code=3)
    commands = {problem["next"] for problem in problems}
    if advice == "check":
        assert commands == {"orchestrator check -i demo.yml"}
    elif advice == "repair":
        assert not problems[0]["next"]
    elif problems:
        site.run(problems[0]["next"])
        status = json.loads(site.run(STATUS))
        assert status["verdict"] == "ok", status["problems"]
    return status


def assert_restorable(site, status, replayed):
    """Plan a restore of the latest backup, and of both ends of each window that is new."""
    assert status["latest"].rpartition("/")[2] in site.run(PLAN)
    for master in status["masters"]:
        for window in master["wal"]["windows"]:
            if (key := (window["backup"], window["is_live"])) not in replayed:
                replayed.add(key)
                for end in ("from_s", "until_s"):
                    site.run(f"{PLAN} --at {format_utc(window[end])}")


if __name__ == "__main__":
    asyncio.run(live_through(int(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]))
