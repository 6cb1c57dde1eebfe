"""Evaluate an API server's reads and writes. A failed request is only a symptom, so the cause is often unknown."""

import re
from collections.abc import Sequence
from http import HTTPStatus

from orchestrator.core.diagnosis.observations.api_trial import ApiTrial, Reply
from orchestrator.core.diagnosis.second_etcd import second_etcd_fault
from orchestrator.core.diagnosis.state import Answer, Cause, Outlook, Service, ServiceKind
from orchestrator.core.diagnosis.subject import Subject
from orchestrator.core.text import join_names

_MAX_CACHE_LAG_S = 30
"""The controller-manager renews its Lease every 2 s, and a cache follows within milliseconds."""
_UNFIT_PATCH = re.compile(r"operation does not apply|error in \w+ for path")
"""How the API server's library, evanphx/json-patch, reports a patch for a field that the object lacks."""
_UNDECRYPTABLE = re.compile(
    r"unable to transform|invalid (PKCS7 data|padding)|no matching (key|prefix)|message authentication failed|"
    r"not large enough for encryption|not transformable|tried to read encrypted data"
)
"""The errors of k8s.io/apiserver, pkg/storage/value, if a key is wrong or missing."""


def evaluate_reads(server: Subject, trial: ApiTrial, all_trials: Sequence[ApiTrial]) -> Service:
    unreadable = find_unreadable(trial, server.facts.api.encryption)
    if unreadable and not unreadable.files:
        unreadable = second_etcd_fault(server) or unreadable
    fault = _failed_login(trial, all_trials) or unreadable or _stale_cache(server, trial)
    if fault:
        return Service(ServiceKind.READS, server.host.name, False, fault)
    served = {reply.kind for reply in trial.reads if reply.status != HTTPStatus.NOT_FOUND}
    read = {reply.kind for reply in trial.reads if reply.is_success}
    return Service(ServiceKind.READS, server.host.name, True if read and read == served else None)


def evaluate_writes(host: str, trial: ApiTrial, is_lease_held: Answer) -> Service:
    """Distinguish an outage from a policy or role that denies only our request, in which case leases still renew."""
    if failures := list(filter(_is_failure, trial.writes)):
        return _failed_write(host, failures[0])
    if any(reply.is_success for reply in trial.writes):
        return Service(ServiceKind.WRITES, host, True)
    denials = [reply for reply in trial.writes if _is_denial(reply)]
    if denials and is_lease_held is False:
        return _failed_write(host, denials[0])
    statuses = {reply.status for reply in trial.writes}
    is_read_only_login = statuses == {HTTPStatus.FORBIDDEN} and not denials
    return Service(ServiceKind.WRITES, host, True if is_read_only_login and is_lease_held else None)


def find_unreadable(trial: ApiTrial, encryption: str = "") -> Cause | None:
    """``encryption`` is the path of the API server's encryption configuration."""
    failures: dict[str, Reply] = {}
    for reply in trial.reads:
        if _is_failure(reply) or _is_failed_cache(reply):
            failures.setdefault(reply.kind, reply)
    if not failures:
        return None
    first = next(iter(failures.values()))
    summary = f'the API server cannot read {join_names([first.kind], total=len(failures))}: "{first.message}"'
    remedy = "find out what has changed: its keys, its settings or those objects"
    files = (encryption,) if encryption and _UNDECRYPTABLE.search(first.message) else ()
    return Cause(summary, remedy, outlook=Outlook.UNKNOWN, files=files)


def _is_denial(reply: Reply) -> bool:
    """Recognise a denial by a webhook or an admission policy, which may come with any status."""
    if _UNFIT_PATCH.search(reply.message):  # the webhook works, but expects other objects than ours
        return True
    return " denied the request" in reply.message or " denied request" in reply.message


def _is_failure(reply: Reply) -> bool:
    if _is_denial(reply):
        return False
    return reply.status == 0 or reply.status >= HTTPStatus.INTERNAL_SERVER_ERROR


def _is_failed_cache(reply: Reply) -> bool:
    """Distinguish a failed cache from an initializing cache, whose message ends before the colon."""
    return reply.message.startswith("storage is (re)initializing: ")


def _failed_write(host: str, reply: Reply) -> Service:
    summary = f'the API server fails a dry-run write of {reply.kind}: "{reply.message}"'
    cause = Cause(summary, "fix or revert whatever blocks the write", outlook=Outlook.UNKNOWN)
    return Service(ServiceKind.WRITES, host, False, cause)


def _failed_login(trial: ApiTrial, all_trials: Sequence[ApiTrial]) -> Cause | None:
    if trial.login is None:
        return None
    remedy = "compare that kubeconfig with the API server's certificate and its client CA"
    if trial.login.status == HTTPStatus.UNAUTHORIZED:
        return Cause("the API server rejects the credentials in the host's kubeconfig", remedy, outlook=Outlook.UNKNOWN)
    # If all fail alike, the kubeconfigs may be for a proxy that has a certificate of its own.
    should_work = trial.distrusts_endpoint or any(other.reads for other in all_trials)
    if trial.login.status == 0 and should_work:
        summary = f'the kubeconfig does not work with the API server: "{trial.login.message}"'
        return Cause(summary, remedy, outlook=Outlook.UNKNOWN)
    return None


def _stale_cache(server: Subject, trial: ApiTrial) -> Cause | None:
    stored = trial.stored
    cached = trial.cached
    if stored is None or cached is None:
        return None
    is_of_other_history = cached.revision > stored.revision and cached.at_s < stored.at_s
    if not is_of_other_history and abs(cached.at_s - stored.at_s) <= _MAX_CACHE_LAG_S:
        return None
    return server.restart("the API server returns stale data: its watch cache lags behind etcd", "restart it")
