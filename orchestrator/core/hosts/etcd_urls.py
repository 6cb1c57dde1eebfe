"""Query which etcd cluster responds at an API server's `--etcd-servers`, which may point to a load balancer."""

import re
from collections.abc import Mapping
from contextlib import suppress

from orchestrator.core.hosts.host_facts import EtcdAnswer, HostFacts
from orchestrator.core.hosts.network import is_loopback, url_host, url_port
from orchestrator.etcd.members import ResponseError, parse_range
from orchestrator.kubernetes.contents import read_uid
from orchestrator.kubernetes.fields import ObjectError

_URL = re.compile(r"https?://([\w.-]+|\[[0-9a-fA-F:]+\]):\d+")
_MAX_URLS = 20


def etcd_url_values(facts: HostFacts) -> dict[str, str]:
    """Return the values for `lib/facts/etcd_url_facts.sh`."""
    urls = (url.rstrip("/") for url in facts.api.etcd_servers[:_MAX_URLS])
    well_formed = filter(_URL.fullmatch, urls)
    unknown = [url for url in well_formed if not _is_member_url(url, facts)]
    if not unknown:
        return {}
    tls = facts.api.etcd_tls
    return {"etcd_urls": " ".join(unknown), "api_ca": tls.ca, "api_cert": tls.cert, "api_key": tls.key}


def _is_member_url(url: str, facts: HostFacts) -> bool:
    """Return whether the host's own settings show that the URL is a member's. Querying a dead member is slow."""
    etcd = facts.member.config
    if etcd is None or url_port(url) not in etcd.client_ports:
        return False
    name = url_host(url)
    peers = map(url_host, (etcd.client_url, etcd.peer_url, *etcd.initial_cluster.values()))
    return is_loopback(name) or name in peers


def read_etcd_answers(facts: Mapping[str, str]) -> dict[str, EtcdAnswer]:
    answers = {}
    for line in facts.get("etcd_urls", "").splitlines()[:_MAX_URLS]:
        url, _, body = line.partition(" ")
        try:
            response = parse_range(body)
        except ResponseError:
            continue
        uid = None
        with suppress(ObjectError):  # it may be encrypted
            if response.kvs:
                uid = read_uid(response.kvs[0].value)
        if response.cluster_id:
            answers[url] = EtcdAnswer(response.cluster_id, uid)
    return answers


def answer_at(url: str, facts: HostFacts) -> EtcdAnswer | None:
    return facts.api.etcd_answers.get(url.rstrip("/"))


def leads_to(url: str, facts: HostFacts, master: HostFacts) -> bool:
    """Return whether this master's cluster has responded at a URL of the API server that ``facts`` describe."""
    answer = answer_at(url, facts)
    live = master.member.live
    if answer is None or live is None:
        return False
    # etcd derives the id from the peer URLs and the token, so two clusters that were set up alike can share it.
    uids = {answer.kube_system_uid, live.kube_system_uid} - {None}
    return answer.cluster_id == live.cluster_id and len(uids) <= 1
