"""Where the settings do not name etcd's directory, a member that has lost it is looked for where its peers have it."""

from dataclasses import replace

import pytest

from orchestrator.core.hosts.member_paths import member_paths_from_peers
from tests.support.builders import altered, masters

VOLUME = "/mnt/master-pd/etcd"


def master(subpath, *, has_database=True, is_running=True, entries=(), exists=True, is_guess=True):
    facts = masters(quorum=True)["master-1"]
    path = f"{VOLUME}/{subpath}"
    return altered(
        facts,
        config=replace(facts.member.config, data=VOLUME, member_path=path, seeks_member=is_guess),
        live=facts.member.live if is_running else None,
        members_on_disk=(path,) if has_database else (),
        data_placed_s=int(exists),
        data_entries=entries,
    )


WELL = master("db/member")
WIPED = master("member", has_database=False, is_running=False, exists=False)


@pytest.mark.parametrize(
    ("own", "peers", "is_relocated"),
    [
        pytest.param(WIPED, [WELL, WELL], True, id="nothing is left"),
        pytest.param(WIPED, [master("db/member", is_running=False), WIPED], True, id="the only peer is stopped"),
        pytest.param(master("bak/member", is_running=False, entries=("bak", "db")), [WELL], True, id="a leftover"),
        pytest.param(master("own/member", is_running=False, entries=("own",)), [WELL], False, id="another layout"),
        pytest.param(master("own/member", entries=("own", "db")), [WELL], False, id="it runs there"),
        pytest.param(WIPED, [WELL, master("own/member")], False, id="the peers disagree"),
        pytest.param(master("member", has_database=False, exists=False, is_guess=False), [WELL], False, id="a flag"),
    ],
)
def test_peers_locate_the_directory(own, peers, is_relocated):
    paths = member_paths_from_peers({"own": own, **{f"peer-{number}": peer for number, peer in enumerate(peers)}})
    assert paths.get("own") == (f"{VOLUME}/db/member" if is_relocated else None)
