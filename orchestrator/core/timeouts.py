"""The timeouts and polling intervals, in seconds, each with the reason for its value."""

from orchestrator.errors import UsageError

QUERY_S = 60.0
"""The timeout of a read-only query, which reads small files and connects to local ports. The slowest query runs curl
four times, for up to 8 s each. `--host-timeout` raises this limit, and every other per-host limit in proportion."""

HOST_TIMEOUT_ENV = "ORCHESTRATOR_HOST_TIMEOUT"
"""The environment variable for `--host-timeout`."""

SLOW_HOST_ADVICE = "the host is overloaded, or a command hangs there; to wait longer, add --host-timeout SECONDS"

KEY_PAGE_S = 90.0
"""Reading a page of keys from a busy member over a slow link. Two certificates may be tried, for 30 s each."""

INSPECT_MEMBER_S = 90.0
"""Inspecting a member's data. This takes four requests, each of which may be retried with a second certificate.
Hashing takes a second per GB."""

HASH_S = 1800.0
"""Computing the sha256 of a file of up to about 100 GB on a slow disk (60 MB/s)."""

SMALL_WRITE_S = 60.0
"""Writing a few small files with fsync, on a busy disk."""

STOP_UNIT_S = 300.0
"""Stopping a systemd unit. systemd sends SIGKILL 90 s after SIGTERM (DefaultTimeoutStopSec), and Docker stops its
containers within that time."""

COPY_S = 7200.0
"""Copying old data of up to about 100 GB on a slow disk (15 MB/s)."""

BACKUP_S = 1800.0
"""Taking a snapshot of a live member. etcd limits its database to 8 GiB, which is assumed to be read at 5 MB/s."""

START_UNIT_S = 120.0
"""Running `systemctl start` for the node's agent. A separate probe waits for the services that the agent starts."""

SETTLE_WAIT_S = 600.0
"""How long a new attempt waits for an older attempt's action to release a host. The longest actions copy data."""

FENCE_QUERY_S = 10.0
"""Checking, after a failure, whether a later attempt has taken over. Unreachable masters are not waited for."""

DOWN_QUERY_S = 10.0
"""Checking, after a failure, which services are still down. On a timeout, the error is printed without that list."""

NOTIFY_S = 30.0
"""Running the operator's notification command at the end of a run. The operator has to wait for it."""

END_HEARTBEAT_S = 10.0
"""Telling the masters that an attempt has ended, so that the next attempt need not wait for a stale heartbeat."""

STOPPED_WAIT_S = 180.0
"""Waiting for processes to exit. Kubernetes kills a container that ignores SIGTERM after 30 s by default."""

MEMBER_GRACE_S = 30
"""How long etcd gets to exit. This is kubelet's own grace period (Kubernetes, `terminationGracePeriodSeconds`)."""

IDLE_MEMBER_GRACE_S = 2
"""How long etcd gets to exit if there is no quorum. It has no request to finish and no leadership to hand over."""

LEADER_WAIT_S = 13
"""How long the leader waits for the other members to stop first, in addition to two election timeouts. A stopping
member may itself wait for 5 s plus two election timeouts (etcd 3.5, server/config/config.go, ReqTimeout). A leader
that gave up during that time would then wait just as long for its own stop."""

LEADER_WAIT_WITH_LATE_S = 2
"""Replaces LEADER_WAIT_S if the run continues without a late master. The other members have stopped by then, and if
the late one is frozen, the leader steps down after this time."""

STOPPED_DWELL_S = 2.0
"""How long all hosts must stay down. A supervisor would restart a stopped process after about a second."""

RESOLVE_WAIT_S = 10.0
"""Waiting for a name to resolve. A hosts file entry works at once, but a caching resolver may take a few seconds."""

PROOF_WAIT_S = 600.0
"""Waiting for a member to respond on its peer port. This covers the start of the container runtime and kubelet, and a
restore of up to 8 GiB inside the pod."""

RESTART_S = 30
"""The estimated time to stop and start a control plane. Three masters on two shared CPUs need about 20 s."""

STAGGER_S = 20.0
"""How long to wait for a member before starting the next one anyway. kubelet starts a pod within a few seconds."""

LATE_S = 5.0
"""How long a master may be unresponsive during the start before it counts as late. A busy host responds sooner."""

LATE_POLL_S = 1.0
"""The interval between checks that a master still responds, while the other masters may be waiting for it."""

OVERDUE_S = 60.0
"""How much longer than the quorum a member may take to start. All members open the same database."""

WORKER_POLL_S = 2.0
"""The polling interval for a restarting worker. A restart takes a minute, and each poll also queries every master."""

POLL_PER_WORKER_S = 0.1
"""The minimum polling interval per worker in a batch. It limits each master to ten queries per second."""

READY_WAIT_S = 600.0
"""Waiting for an API server to become ready. If it crashed while etcd was down, kubelet backs off for up to 300 s."""

CONTROLLERS_WAIT_S = 60
"""How long the controllers wait for their host's API server before they start anyway. It normally takes seconds."""

API_REQUEST_S = 35.0
"""One request to an API server, which may call a webhook for up to 30 s first (Kubernetes, `timeoutSeconds`)."""

DEPENDENCY_WAIT_S = 30.0
"""Waiting for what a recovered object depends on: a new kind to be served, or an object that a controller creates.
This takes seconds, or somewhat longer on a busy cluster."""

WEBHOOK_S = 180.0
"""Waiting for a recovered pod to serve its webhook. The pod may have to pull its image first."""

DEPENDENCY_POLL_S = 1.0
"""The interval between attempts to write an object whose dependencies are not ready yet."""

COUNT_OBJECTS_S = 180.0
"""Counting the objects of a few hundred resources through an API server, one resource at a time."""

RENEWAL_S = 15.0
"""How long a watch may take to deliver a renewal of every node's lease. A kubelet renews its 40 s lease every 10 s,
with 4 % jitter (Kubernetes 1.34, pkg/kubelet/kubelet.go, nodeLeaseRenewIntervalFraction)."""

MAX_QUERY_SKEW_S = 5.0
"""The maximum time between the responses of different hosts for them to count as simultaneous."""

SERVED_WAIT_S = 60.0
"""Waiting for the controllers to elect leaders and for Nodes to become Ready. A controller first waits 15 s for the
lease that the snapshot brought back to expire (client-go, tools/leaderelection). A Node that was Unknown needs two more
status updates from its kubelet."""

SERVED_POLL_S = 2.0
"""The polling interval while waiting for the controllers and Nodes."""

# --- the connection -------------------------------------------------------------------------------------

SSH_CONFIG_S = 120.0
"""Running `ssh -G` for one host. A `Match exec` may wait for the operator to sign in with a browser."""

CONNECT_S = 10.0
"""Each of the three login attempts. Even a host behind two bastions on a bad link responds within a few seconds."""

RECONNECT_S = 30.0
"""Reconnecting to a host that has responded before. A restarting switch or sshd is back within this time."""

HEARTBEAT_S = 15.0
"""The interval of heartbeats and keep-alives. A heartbeat is stale after four missed intervals."""

ACTION_POLL_S = 20
"""How long one request waits for an action to finish. After that, the request is repeated."""

STALLED_S = 120.0
"""Transferring one chunk of up to 1 MB. If it takes longer, the host has stalled or the link is below 70 kbit/s."""

ACTION_GRACE_S = 60.0
"""Extra time beyond an action's own timeout, because the action may have had to wait for the host's lock."""

SLACK_S = 30.0
"""Extra time beyond a shell function's own timeout, for a host under load."""

BECOME_ROOT_S = 30.0
"""Finding out how the login user can become root. sudo may query a slow directory service."""

SSH_CLOSE_S = 3.0
"""Closing a connection cleanly. After this time, the connection is aborted."""

FLEET_JOB_S = 3600.0
"""The work on one cluster of a fleet. The longest job takes, copies and reads a backup of 8 GiB, each at 5 MB/s."""

CLEANUP_S = 10.0
"""Cleaning up after the job on one cluster of a fleet is interrupted. The job deletes its snapshot from the host, which
takes a second, and from the laptop."""

DASK_WORKER_WAIT_S = 60.0
"""How long a zone may have no Dask worker before its clusters count as failed. A restarting worker is back by then."""

MAX_CLOCK_AHEAD_S = 15 * 60
"""How far in the future a backup may be dated, because clocks differ. Beyond this, a clock is or was wrong."""


def parse_host_timeout(text: str) -> float:
    """Parse the value of `--host-timeout`. Return QUERY_S if it is empty. Raises UsageError."""
    if not text:
        return QUERY_S
    if not (text.isascii() and text.isdecimal() and len(text) <= 6 and int(text) >= QUERY_S):
        raise UsageError(f"the host timeout must be a whole number of seconds, at least {QUERY_S:g}, not {text!r}")
    return float(text)
