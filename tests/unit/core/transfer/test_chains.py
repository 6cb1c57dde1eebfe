"""Planning the chains in which masters forward a file, initially and after an interruption."""

import itertools

import pytest

from orchestrator.core.transfer.chains import LAPTOP, Chain, TransferState, find_slow_host, first_chains, next_chains

HOSTS = ("a", "b", "c", "d", "e")
ALL_LINKS = frozenset(itertools.permutations(HOSTS, 2))
SIZE = 1000


def plan_chains(received: dict[str, int], **overrides: object) -> tuple[Chain, ...]:
    return next_chains(TransferState(size_bytes=SIZE, received_bytes=received, **({"links": ALL_LINKS} | overrides)))  # type: ignore[arg-type]


def test_laptop_sends_once_and_hosts_forward() -> None:
    assert plan_chains(dict.fromkeys(HOSTS, 0)) == (Chain(LAPTOP, HOSTS, 0),)
    assert Chain(LAPTOP, ("a", "b", "c"), 0).links == (("a", "b"), ("b", "c"))


def test_without_links_laptop_sends_to_each() -> None:
    chains = plan_chains({"a": 0, "b": 500}, links=frozenset())
    assert chains == (Chain(LAPTOP, ("b",), 500), Chain(LAPTOP, ("a",), 0))


def test_host_without_sender_comes_first() -> None:
    links = frozenset(pair for pair in ALL_LINKS if pair[1] != "c")
    assert plan_chains(dict.fromkeys(HOSTS, 0), links=links) == (Chain(LAPTOP, ("c", "a", "b", "d", "e"), 0),)


def test_master_with_complete_file_is_sender() -> None:
    assert plan_chains({"b": 0, "c": 700}, complete=("a",)) == (Chain("a", ("c", "b"), 0),)


def test_host_far_behind_waits_for_master() -> None:
    assert plan_chains({"a": 900, "b": 890, "c": 100}) == (Chain(LAPTOP, ("a", "b"), 890),)
    assert plan_chains({"c": 100}, receiving=frozenset("ab")) == ()


def test_host_unreachable_from_receiving_masters_does_not_wait() -> None:
    assert plan_chains({"c": 100}, receiving=frozenset("ab"), links=frozenset()) == (Chain(LAPTOP, ("c",), 100),)


def test_slow_host_comes_last() -> None:
    assert plan_chains({"b": 300, "c": 100, "d": 100}, complete=("a",), slow=frozenset("b")) == (
        Chain("a", ("c", "d", "b"), 100),
    )


@pytest.mark.parametrize("links", [ALL_LINKS, frozenset(), frozenset((("a", "b"), ("b", "c"), ("c", "a")))])
def test_all_hosts_receive_file_despite_interruptions(links: frozenset[tuple[str, str]]) -> None:
    """Only the first host of each chain completes before replanning. No host is ever in two chains at once."""
    received = dict.fromkeys(HOSTS, 0)
    complete: list[str] = []
    for _ in range(len(HOSTS)):
        chains = plan_chains(received, complete=tuple(complete), links=links)
        busy = [host for chain in chains for host in chain.hosts]
        assert busy and len(set(busy)) == len(busy)
        assert all(chain.sender == LAPTOP or chain.sender in complete for chain in chains)
        assert all(pair in links for chain in chains for pair in chain.links)
        for chain in chains:
            received.pop(chain.hosts[0])
            complete.append(chain.hosts[0])
        if not received:
            return
    raise AssertionError(f"{received} never received the file")


def test_first_chains_start_at_source_host() -> None:
    assert first_chains(HOSTS, ALL_LINKS, "c") == (Chain("c", ("a", "b", "d", "e"), 0),)
    assert first_chains(HOSTS, frozenset(), "c") == tuple(Chain(LAPTOP, (host,), 0) for host in "abde")


@pytest.mark.parametrize(
    ("whole_for_s", "slow"),
    [({}, ""), ({"a": 4.0}, ""), ({"a": 6.0}, "b"), ({"a": 60.0, "b": 1.0}, ""), ({"a": 60.0, "b": 30.0}, "")],
)
def test_host_that_delays_chain_is_found(whole_for_s: dict[str, float], slow: str) -> None:
    """The last host is never reported, because it delays no other host."""
    assert find_slow_host(Chain(LAPTOP, ("a", "b", "c"), 0), whole_for_s, dict.fromkeys("abc", 10.0)) == slow


def test_allowed_delay_grows_with_duration() -> None:
    chain = Chain(LAPTOP, ("a", "b", "c"), 0)
    assert find_slow_host(chain, {"a": 20.0}, {"a": 100.0}) == ""
    assert find_slow_host(chain, {"a": 26.0}, {"a": 100.0}) == "b"
