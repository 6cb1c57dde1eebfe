"""Which of a restore's findings are about the backup. The state of the cluster never fails a rehearsal."""

from collections.abc import Iterable, Iterator, Mapping

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, warn

_ABOUT_THE_BACKUP = frozenset(
    {
        Check.ALARM,
        Check.ALARM_AUTH,
        Check.CHANGED_SINCE,
        Check.CORRUPT_ALARM,
        Check.DOWNGRADE,
        Check.ENCRYPTION_KEY,
        Check.KUBERNETES_VERSION,
        Check.NEWER_VERSION,
        Check.NO_QUORUM,
        Check.OTHER_CA,
        Check.OTHER_CLUSTER,
        Check.OTHER_FACTS,
        Check.QUOTA,
        Check.REFUSED_VERSION,
        Check.ROLE_BINDING,
    }
)


def about_the_backup(findings: Iterable[Finding], facts_by_host: Mapping[str, HostFacts]) -> Iterator[Finding]:
    emptied = {host for host, facts in facts_by_host.items() if facts.member.started_new_cluster}
    for finding in findings:
        if finding.name == Check.OTHER_CLUSTER and finding.host in emptied:
            # This is the disaster for which the backup was taken.
            yield warn(Check.OTHER_CLUSTER, finding.host, "its etcd has started a new cluster", "run `check`")
        elif finding.name in _ABOUT_THE_BACKUP:
            yield finding
