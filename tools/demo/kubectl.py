"""Stand-in for `kubectl get`, on the demo's laptop.

It lists objects from etcd, because the stand-in for the API server cannot list. Like kubectl, it fails while etcd has
no quorum. The demo's cluster has no Pod objects.

    python -m tools.demo.kubectl LAPTOP ADDRESS,... get KIND,... [-n NAMESPACE | --all-namespaces]
"""

import argparse
import contextlib
import signal
import sys
from pathlib import Path

from orchestrator.kubernetes.nodes import read_node
from tools.demo.etcd import Member, MemberUnavailableError

KINDS = ("nodes", "pods", "configmaps")
NODE_KEYS = "/registry/minions/"


def _kinds(text: str) -> list[str]:
    kinds = text.split(",")
    if not set(kinds) <= set(KINDS):
        raise argparse.ArgumentTypeError(f"the demo has only {', '.join(KINDS)}")
    return kinds


def _serving_member(laptop: Path, addresses: list[str]) -> Member:
    for address in addresses:
        member = Member(address, laptop)
        with contextlib.suppress(MemberUnavailableError):
            member.revision()
            return member
    raise SystemExit("Error from server: etcd has no quorum")


def _table(member: Member, kind: str, namespace: str | None) -> list[tuple[str, ...]]:
    """Return a header, and a row for each object. Without a namespace, list the objects of all namespaces."""
    rows: list[tuple[str, ...]] = []
    if kind == "nodes":
        for key, value in member.pairs(NODE_KEYS).items():
            status = "Ready" if read_node(value).ready == "True" else "NotReady"
            rows.append((key.removeprefix(NODE_KEYS), status))
        return [("NAME", "STATUS"), *rows]
    for key in member.pairs(f"/registry/{kind}/"):
        *_, its_namespace, name = key.split("/")
        if namespace in (None, its_namespace):
            rows.append((its_namespace, name))
    return [("NAMESPACE", "NAME"), *rows]


def main(laptop: str, addresses: str, *words: str) -> None:
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # end quietly after `| head`
    parser = argparse.ArgumentParser(prog="kubectl", description="the demo's stand-in for kubectl")
    parser.add_argument("verb", choices=["get"])
    parser.add_argument("kinds", type=_kinds)
    parser.add_argument("-n", "--namespace", default="default")
    parser.add_argument("-A", "--all-namespaces", dest="namespace", action="store_const", const=None)
    arguments = parser.parse_args(words)
    member = _serving_member(Path(laptop), addresses.split(","))
    texts = []
    for kind in arguments.kinds:
        table = _table(member, kind, arguments.namespace)
        if len(table) > 1:
            texts.append("\n".join(f"{first:11} {second}" for first, second in table))
    print("\n\n".join(texts) or "No resources found")


if __name__ == "__main__":
    main(*sys.argv[1:])
