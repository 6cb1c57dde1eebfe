"""The time limits of plans and probes, in seconds, each with its reason."""

from orchestrator.errors import UsageError

LOOK_S = 60.0
"""A look reads small files and queries local ports; the slowest part is curl with 8 s, up to four times in sequence.
`--host-timeout` raises this limit, and every other limit for one host by the same factor."""

HOST_TIMEOUT = "ORCHESTRATOR_HOST_TIMEOUT"
"""The environment variable for `--host-timeout`."""

SLOW_REMEDY = "the host is overloaded, or a program hangs there; to wait longer, add --host-timeout SECONDS"

KEYS_S = 90.0
"""A page of live keys from a member under load, over a slow line: asked with each of two certificates, 30 s each."""

HOLDS_S = 90.0
"""Four questions to one member, each with a second certificate if necessary; a hash takes a second per GB."""

HASH_S = 1800.0
"""sha256 of a file of up to about 100 GB on a slow disk: 60 MB/s."""

MARK_S = 60.0
"""Writing a few small files with fsync, on a busy disk."""

STOP_UNIT_S = 300.0
"""systemd sends SIGKILL 90 s after SIGTERM (DefaultTimeoutStopSec); Docker stops its containers within that."""

COPY_S = 7200.0
"""Copying old data of up to about 100 GB on a slow disk: 15 MB/s."""

BACKUP_S = 1800.0
"""A snapshot of a live member: etcd limits its database to 8 GiB; read at 5 MB/s."""

START_UNIT_S = 120.0
"""`systemctl start` of the agent alone; a look waits for what the agent then starts."""

SETTLE_WAIT_S = 600.0
"""How long an act of an older attempt may hold a host before a new attempt gives up: the longest acts copy data."""

FENCE_LOOK_S = 10.0
"""After a failure: asking each master whether a later attempt has taken over. Silent masters are not waited for."""

DOWN_LOOK_S = 10.0
"""After a failure: asking the hosts what runs have left down. The error is printed without that if it takes longer."""

NOTIFY_S = 30.0
"""The operator's own program that tells others of the end: whoever types the next command waits for it."""

FAREWELL_S = 10.0
"""Informing each master that an attempt has ended, so that the next one need not wait for silence."""

STOPPED_WAIT_S = 180.0
"""Containers that ignore SIGTERM die by SIGKILL after their grace period, 30 s by default in Kubernetes."""

MEMBER_GRACE_S = 30
"""How long etcd has to end: kubelet's own grace period (Kubernetes, `terminationGracePeriodSeconds`)."""

IDLE_MEMBER_GRACE_S = 2
"""The same without a quorum: the member has no request to finish and no leadership to hand over."""

LAST_S = 13
"""How long a leader lets the others stop first, besides two election timeouts. A member that stops may itself wait for
5 s and two election timeouts (etcd 3.5, server/config/config.go, ReqTimeout); a leader that gave up then would wait
twice."""

LAST_WITH_LATE_S = 2
"""The same if a master is late. The others have stopped by then; if it is frozen, the leader steps down after that."""

STOPPED_DWELL_S = 2.0
"""Supervisors restart a stopped process after about a second; two quiet seconds on all hosts show that none does."""

RESOLVE_WAIT_S = 10.0
"""A name in the hosts file resolves at once; a caching resolver may take a few seconds."""

PROVEN_WAIT_S = 600.0
"""Runtime, kubelet and the pod's restore of up to 8 GiB, until the member answers on its peer port."""

RESTART_S = 30
"""For estimates: a control plane stops and starts again. Three masters on two shared processors need about 20 s."""

STAGGER_S = 20.0
"""How long a member may take to answer before the next one starts: kubelet starts a pod within a few seconds."""

LATE_S = 5.0
"""How long a master may stay silent while all are started, before the others go on: a busy one answers sooner."""

LATE_POLL_S = 1.0
"""Between two questions whether a master still answers, if the others would go on without it: they may wait so long."""

OVERDUE_S = 60.0
"""How much longer than a quorum of members one may take to come up. All open the same database."""

WORKER_POLL_S = 2.0
"""A worker takes a minute to come back, and each question goes to it and to every master."""

WORKER_POLL_EACH_S = 0.1
"""The least interval per worker of a large batch: a master answers at most ten questions a second."""

READY_WAIT_S = 600.0
"""An API server waits for etcd, with kubelet's back-off of up to 300 s if it crashed meanwhile."""

CONTROLLERS_AFTER_S = 60
"""How long the controllers wait for their host's API server before they start anyway. It is ready within seconds."""

ANSWER_S = 35.0
"""One request to an API server. It may ask a webhook first, for 30 s at most (Kubernetes, `timeoutSeconds`)."""

EARLY_S = 30.0
"""Until a new kind is served, or a controller has written what others need: seconds, on a busy cluster some more."""

WEBHOOK_S = 180.0
"""Until a recovered pod serves its webhook: it may have to pull its image first."""

EARLY_POLL_S = 1.0
"""Between two attempts to write what came too early."""

SERVED_LOOK_S = 180.0
"""Asking an API server for the number of objects of some hundred resources, one after another."""

RENEWAL_S = 15.0
"""How long a watch may take to deliver a renewal of every node's lease. A kubelet renews each 10 s: a quarter of 40 s,
jittered by 4 % (Kubernetes 1.34, pkg/kubelet/kubelet.go, nodeLeaseRenewIntervalFraction)."""

ASKED_WITHIN_S = 5.0
"""By how much the moments may differ at which all hosts of a cluster are asked the same."""

SERVED_WAIT_S = 60.0
"""Until controllers lead and Nodes are Ready. A controller awaits the end of the lease that the snapshot brought back:
15 s from when it sees it (client-go, tools/leaderelection). A Node that was Unknown needs two more kubelet rounds."""

SERVED_POLL_S = 2.0
"""Between two rounds of these questions."""

# --- the connection -------------------------------------------------------------------------------------

SSH_CONFIG_S = 120.0
"""`ssh -G` for one host. A `Match exec` may wait for the operator to sign in with a browser."""

CONNECT_S = 10.0
"""One login attempt of three. A host behind two bastions on a bad line answers within a few seconds.
"""

UNANSWERED_S = 30.0
"""Reconnecting to a host that has answered before: a switch or an sshd that restarts is back by then."""

BEAT_S = 15.0
"""The interval of heartbeats and keep-alives: a holder counts as silent after four missed ones."""

JOIN_S = 20
"""How long one request for the end of an act stays open; then it is repeated."""

STALLED_S = 120.0
"""How long one piece of a file may take, a megabyte at most: then the host has stopped, or the line has 70 kbit/s."""

GRACE_S = 60.0
"""How much longer than its own timeout an act is waited for: it may have had to wait for the lock."""

SLACK_S = 30.0
"""How much longer than its own limit a function may take on a host under load."""

LOGIN_S = 30.0
"""Finding out how a login becomes root: sudo may query a slow directory service."""

GOODBYE_S = 3.0
"""Closing a connection cleanly. After that it is cut."""

CLUSTER_S = 3600.0
"""One cluster of a fleet: the longest is a backup of 8 GiB, taken, copied and read at 5 MB/s each."""

LEAVE_S = 10.0
"""An interrupted cluster of a fleet: it deletes its snapshot from a host, which takes a second, and from the laptop."""

WORKER_S = 60.0
"""How long no Dask worker may reach a zone before its clusters have failed: one that restarts is back by then."""

AHEAD_S = 15 * 60
"""A backup may be dated this far in the future: clocks differ. More means that one of them is or was wrong."""


def parse_host_timeout(text: str) -> float:
    """Parse the value of `--host-timeout`; return LOOK_S if it is empty. Raises UsageError."""
    if not text:
        return LOOK_S
    if not (text.isascii() and text.isdecimal() and len(text) <= 6 and int(text) >= LOOK_S):
        raise UsageError(f"the host timeout must be a whole number of seconds, at least {LOOK_S:g}, not {text!r}")
    return float(text)
