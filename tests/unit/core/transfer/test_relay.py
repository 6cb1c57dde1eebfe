"""Which master can pass a file to which: from what each has and sees."""

from __future__ import annotations

from dataclasses import replace

import pytest

from orchestrator.core.transfer.relay import (
    SENDER_EXECUTABLES,
    TransferCompression,
    TransferFacts,
    count_laptop_uploads,
    describe_relay,
    is_public_key,
    keyscan_type,
    parse_transfer_facts,
    plan_relay,
)

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + 43 * "k"
PLACES = {name: ((f"10.0.0.{number}", 22),) for number, name in enumerate(("a", "b", "c"), 1)}
KEYS = {name: f"ssh-ed25519 KEY-{name}" for name in PLACES}
PROGRAMS = SENDER_EXECUTABLES | {"zstd", "gzip"}


def ways(**changes: dict[str, object]) -> dict[str, TransferFacts]:
    """Return three masters that see each other; ``changes`` by name."""
    seen = {(name, *places[0]): KEYS[name] for name, places in PLACES.items()}
    plain = TransferFacts(PROGRAMS, "ops", "/home/ops/.ssh/authorized_keys", "", seen)
    return {name: replace(plain, **changes.get(name, {})) for name in PLACES}  # type: ignore[arg-type]


@pytest.mark.parametrize(
    "text",
    [
        f"{KEY}\nssh-ed25519 EVIL",
        f"{KEY}\\nssh-ed25519 EVIL",
        f'{KEY} "x"',
        "ssh-rsa AAAA",
        f"restrict {KEY}",
        "",
    ],
)
def test_only_one_key_and_nothing_else_is_a_key(text: str) -> None:
    assert is_public_key(KEY)
    assert not is_public_key(text)


def test_all_masters_are_linked_and_laptop_sends_once() -> None:
    relay = plan_relay(ways(), PLACES, KEYS)
    assert len(relay.links) == 6 and relay.refused == {} and relay.packing is TransferCompression.ZSTD
    link = relay.link("a", "b")
    assert (link.address, link.port, link.login, link.host_key) == ("10.0.0.2", 22, "ops", KEYS["b"])
    assert count_laptop_uploads(relay, list(PLACES)) == 1
    assert describe_relay(relay, list(PLACES)).endswith("this laptop -> a -> b -> c")
    assert describe_relay(relay, list(PLACES), "b").endswith("b -> a -> c")
    assert count_laptop_uploads(relay, list(PLACES), "b") == 0


@pytest.mark.parametrize(
    ("changes", "why"),
    [
        ({"b": {"closed": "its sshd has a ForceCommand"}}, "its sshd has a ForceCommand"),
        ({"a": {"sees": {}}, "c": {"sees": {}}}, "the other masters cannot reach its sshd at 10.0.0.2:22"),
        (
            {name: {"sees": {("b", "10.0.0.2", 22): "ssh-ed25519 OTHER"}} for name in "ac"},
            "the other masters see a different host key there than this laptop",
        ),
    ],
)
def test_reason_why_master_takes_nothing(changes: dict[str, dict[str, object]], why: str) -> None:
    relay = plan_relay(ways(**changes), PLACES, KEYS)
    assert relay.refused["b"] == why
    assert all(link.taker != "b" for link in relay.links)


def test_master_that_only_gives_is_fed_first() -> None:
    relay = plan_relay(ways(b={"closed": "no"}), PLACES, KEYS)
    assert count_laptop_uploads(relay, list(PLACES)) == 1
    assert describe_relay(relay, list(PLACES)).endswith("this laptop -> b -> a -> c")


def test_without_ssh_client_no_links() -> None:
    without: dict[str, object] = {"programs": frozenset({"gzip"})}
    relay = plan_relay(ways(**dict.fromkeys(PLACES, without)), PLACES, KEYS)
    assert relay.links == () and relay.packing is TransferCompression.GZIP
    assert count_laptop_uploads(relay, list(PLACES)) == 3
    note = describe_relay(relay, list(PLACES))
    assert note == (
        "directly from this laptop, compressed with gzip, to a, b, c (no other master has an OpenSSH client)"
    )


def test_packing_is_available_on_all_masters() -> None:
    assert (
        plan_relay(ways(c={"programs": SENDER_EXECUTABLES | {"gzip"}}), PLACES, KEYS).packing
        is TransferCompression.GZIP
    )
    assert plan_relay(ways(c={"programs": SENDER_EXECUTABLES}), PLACES, KEYS).packing is TransferCompression.NONE


def test_answer_of_master_is_parsed() -> None:
    found = parse_transfer_facts(
        "has zstd\nhas ssh\nkeys ops /home/ops/.ssh/authorized_keys\nnoise\n"
        "sees b 10.0.0.2 2222 ssh-ed25519 AAAA\nsees c 10.0.0.3 22 ssh-rsa BBBB\n"
    )
    assert found.executables == {"zstd", "ssh"} and found.login_problem == ""
    assert (found.login, found.authorized_keys) == ("ops", "/home/ops/.ssh/authorized_keys")
    assert found.peer_host_keys == {("b", "10.0.0.2", 2222): "ssh-ed25519 AAAA", ("c", "10.0.0.3", 22): "ssh-rsa BBBB"}
    assert parse_transfer_facts("closed its sshd takes no keys\n").login_problem == "its sshd takes no keys"
    assert parse_transfer_facts("").login_problem


@pytest.mark.parametrize(
    ("key", "kind"),
    [("ssh-ed25519 A", "ed25519"), ("ecdsa-sha2-nistp256 A", "ecdsa"), ("ssh-rsa A", "rsa")],
)
def test_key_kind_as_ssh_keyscan_names_it(key: str, kind: str) -> None:
    assert keyscan_type(key) == kind
