"""Sample findings of the preflight checks."""

from orchestrator.core.model.finding import Finding, Severity

HOSTS = ("master-1", "master-2", "master-3", "worker-1", "worker-2")


FINDINGS = (
    Finding(
        name="disk",
        severity=Severity.BLOCK,
        host="master-2",
        what="the disk under /mnt/master-pd has 210 MiB free; 1640 MiB are needed",
        remedy="free some space, or set `paths.state` to a larger disk",
    ),
    Finding(
        name="other-cluster",
        severity=Severity.BLOCK,
        what="the snapshot came from members a, b; the masters are etcd0, etcd1",
        remedy="take a snapshot of this cluster",
        can_override=True,
    ),
    Finding(
        name="quorum-healthy",
        severity=Severity.BLOCK,
        what="the cluster has a healthy quorum",
        remedy="for one bad member use `join HOST`; to restore anyway: --override quorum-healthy",
        can_override=True,
    ),
    Finding(name="clock", severity=Severity.WARN, host="worker-1", what="its clock is 3 s away", can_override=True),
    Finding(name="docker", severity=Severity.INFO, host="master-1", what="Docker 20.10 stops its containers"),
)
