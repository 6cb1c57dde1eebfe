"""Deciding which masters can forward a file to each other."""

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
ENDPOINTS = {name: ((f"10.0.0.{number}", 22),) for number, name in enumerate(("a", "b", "c"), 1)}
KEYS = {name: f"ssh-ed25519 KEY-{name}" for name in ENDPOINTS}
EXECUTABLES = SENDER_EXECUTABLES | {"zstd", "gzip"}


def transfer_facts(**changes: dict[str, object]) -> dict[str, TransferFacts]:
    """Return the facts of three masters that can reach each other; ``changes`` overrides fields by host."""
    host_keys = {(name, *endpoints[0]): KEYS[name] for name, endpoints in ENDPOINTS.items()}
    default = TransferFacts(EXECUTABLES, "ops", "/home/ops/.ssh/authorized_keys", "", host_keys)
    return {name: replace(default, **changes.get(name, {})) for name in ENDPOINTS}  # type: ignore[arg-type]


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
def test_public_key_must_be_exactly_one_key(text: str) -> None:
    assert is_public_key(KEY)
    assert not is_public_key(text)


def test_all_masters_are_linked_and_laptop_sends_once() -> None:
    relay = plan_relay(transfer_facts(), ENDPOINTS, KEYS)
    assert len(relay.links) == 6 and relay.refused == {} and relay.packing is TransferCompression.ZSTD
    link = relay.link("a", "b")
    assert (link.address, link.port, link.login, link.host_key) == ("10.0.0.2", 22, "ops", KEYS["b"])
    assert count_laptop_uploads(relay, list(ENDPOINTS)) == 1
    assert describe_relay(relay, list(ENDPOINTS)).endswith("this laptop -> a -> b -> c")
    assert describe_relay(relay, list(ENDPOINTS), "b").endswith("b -> a -> c")
    assert count_laptop_uploads(relay, list(ENDPOINTS), "b") == 0


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"b": {"login_problem": "its sshd has a ForceCommand"}}, "its sshd has a ForceCommand"),
        (
            {"a": {"peer_host_keys": {}}, "c": {"peer_host_keys": {}}},
            "the other masters cannot reach its sshd at 10.0.0.2:22",
        ),
        (
            {name: {"peer_host_keys": {("b", "10.0.0.2", 22): "ssh-ed25519 OTHER"}} for name in "ac"},
            "the other masters see a different host key there than this laptop",
        ),
    ],
)
def test_reason_why_master_cannot_receive(changes: dict[str, dict[str, object]], reason: str) -> None:
    relay = plan_relay(transfer_facts(**changes), ENDPOINTS, KEYS)
    assert relay.refused["b"] == reason
    assert all(link.taker != "b" for link in relay.links)


def test_master_that_can_only_send_comes_first() -> None:
    relay = plan_relay(transfer_facts(b={"login_problem": "no"}), ENDPOINTS, KEYS)
    assert count_laptop_uploads(relay, list(ENDPOINTS)) == 1
    assert describe_relay(relay, list(ENDPOINTS)).endswith("this laptop -> b -> a -> c")


def test_without_ssh_client_no_links() -> None:
    no_ssh: dict[str, object] = {"executables": frozenset({"gzip"})}
    relay = plan_relay(transfer_facts(**dict.fromkeys(ENDPOINTS, no_ssh)), ENDPOINTS, KEYS)
    assert relay.links == () and relay.packing is TransferCompression.GZIP
    assert count_laptop_uploads(relay, list(ENDPOINTS)) == 3
    note = describe_relay(relay, list(ENDPOINTS))
    assert note == (
        "directly from this laptop, compressed with gzip, to a, b, c (no other master has an OpenSSH client)"
    )


def test_compression_must_be_available_on_all_masters() -> None:
    assert (
        plan_relay(transfer_facts(c={"executables": SENDER_EXECUTABLES | {"gzip"}}), ENDPOINTS, KEYS).packing
        is TransferCompression.GZIP
    )
    assert (
        plan_relay(transfer_facts(c={"executables": SENDER_EXECUTABLES}), ENDPOINTS, KEYS).packing
        is TransferCompression.NONE
    )


def test_transfer_facts_are_parsed() -> None:
    facts = parse_transfer_facts(
        "has zstd\nhas ssh\nkeys ops /home/ops/.ssh/authorized_keys\nnoise\n"
        "sees b 10.0.0.2 2222 ssh-ed25519 AAAA\nsees c 10.0.0.3 22 ssh-rsa BBBB\n"
    )
    assert facts.executables == {"zstd", "ssh"} and facts.login_problem == ""
    assert (facts.login, facts.authorized_keys) == ("ops", "/home/ops/.ssh/authorized_keys")
    assert facts.peer_host_keys == {("b", "10.0.0.2", 2222): "ssh-ed25519 AAAA", ("c", "10.0.0.3", 22): "ssh-rsa BBBB"}
    assert parse_transfer_facts("closed its sshd takes no keys\n").login_problem == "its sshd takes no keys"
    assert parse_transfer_facts("").login_problem


@pytest.mark.parametrize(
    ("key", "kind"),
    [("ssh-ed25519 A", "ed25519"), ("ecdsa-sha2-nistp256 A", "ecdsa"), ("ssh-rsa A", "rsa")],
)
def test_key_type_uses_ssh_keyscan_names(key: str, kind: str) -> None:
    assert keyscan_type(key) == kind
