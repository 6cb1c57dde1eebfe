"""Which member reaches which other member's peer port."""

from collections import Counter
from itertools import permutations

from orchestrator.core.diagnosis.observations.host_health import Peer
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Answer, Cause
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.hosts.network import url_host, url_port
from orchestrator.core.text import join_names

_SHOW_FIREWALL = ("iptables -S || true", "nft list ruleset || true", "ip route")


def listens(observations: Observations, host: str) -> bool:
    facts = observations.facts.get(host)
    if facts is None or facts.member.config is None:
        return False
    return facts.member.live is not None or url_port(facts.member.config.peer_url) in facts.machine.listens


def is_running(observations: Observations, host: str) -> bool:
    """Count a member that does not respond: it can hang, and a firewall can cut it off even from its own host."""
    member = observations.facts[host].member
    if member.live or member.started_new_cluster:
        return True
    symptoms = observations.etcd_symptoms(host)
    holds_data = symptoms is not None and symptoms.is_locked and not symptoms.log.fatal
    return holds_data and listens(observations, host)


def peers_of(host: str, observations: Observations, membership: Membership) -> list[Peer]:
    """Return the peers that a master should probe. Skip those that are known to be down, to save time."""
    etcd = observations.facts[host].member.config
    if etcd is None:
        return []
    peers = []
    for name, url in membership.peer_urls.items():
        is_unseen = name not in membership.configured
        if name != host and (is_unseen or listens(observations, name)):
            peers.append(Peer(url, etcd.aliases.get(url_host(url), url_host(url)), is_expected=not is_unseen))
    return peers


class Links:
    """The results of probing the peer ports."""

    def __init__(self, observations: Observations, membership: Membership) -> None:
        self._observations = observations
        self._urls = membership.peer_urls
        listed = self._urls.keys() - set(membership.outsiders)
        examined = (name for name in membership.configured if name in listed)
        self._running = [name for name in examined if is_running(observations, name)]
        self._answers = {pair: self._reaches(*pair) for pair in permutations(self._running, 2)}

    def _reaches(self, origin: str, target: str) -> Answer:
        host_health = self._observations.host_health.get(origin)
        return host_health.peers.get(self._urls.get(target, "")) if host_health else None

    def is_heard(self, host: str) -> Answer:
        answers = {self._reaches(origin, host) for origin in self._observations.masters} - {None}
        return any(answers) if answers else None

    def reaches_peers(self, host: str) -> Answer:
        answers = [answer for pair, answer in self._answers.items() if host in pair]
        if False in answers:
            return False
        return True if host in self._running and all(answers) else None

    def fault_of(self, host: str) -> Cause | None:
        """Blame each broken link on the end with more broken links or, in a tie, on the destination."""
        broken = [pair for pair, answer in self._answers.items() if answer is False]
        counts = Counter(name for pair in broken for name in pair)
        origins = []
        targets = []
        for origin, target in broken:
            if target == host and counts[host] >= counts[origin]:
                origins.append(origin)
            elif origin == host and counts[host] > counts[target]:
                targets.append(target)
        clauses = []
        if origins:
            clauses.append(f"port {url_port(self._urls[host])} cannot be reached from {join_names(origins)}")
        if targets and targets == origins:
            clauses.append("the other direction fails too")
        elif targets:
            clauses.append(f"etcd cannot reach port {url_port(self._urls[targets[0]])} of {join_names(targets)}")
        if not clauses:
            return None
        remedy = "open that port in the firewalls and security groups, or fix routing or name resolution"
        return Cause(", and ".join(clauses), remedy, _SHOW_FIREWALL)
