"""The timeouts and polling intervals, in seconds, each with the reason for its value.

A docstring that names an activity, such as "Stopping a systemd unit", describes the timeout for that activity.
"""

from contextlib import suppress

from orchestrator.core.times import parse_period
from orchestrator.errors import UsageError

QUERY_S = 60.0
"""The timeout of a read-only query, which reads small files and connects to local ports. The slowest query runs curl
four times, for up to 8 s each. `--host-timeout` raises it, and scales every other per-host timeout with it."""

HOST_TIMEOUT_ENV = "ORCHESTRATOR_HOST_TIMEOUT"
"""The environment variable for `--host-timeout`."""

SLOW_HOST_ADVICE = "the host is overloaded, or a command hangs there; to wait longer, add --host-timeout SECONDS"
"""The advice in an error message if a host accepts a connection but does not respond in time."""

KEY_PAGE_S = 90.0
"""Reading a page of keys from a busy etcd member over a slow link. Two client certificates may be tried, 30 s each."""

INSPECT_MEMBER_S = 90.0
"""Inspecting an etcd member's data. This takes four requests, each of which may be retried with a second client
certificate. Hashing takes a second per GB."""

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
"""Running `systemctl start` without waiting for the units. A separate check waits until the services are up."""

SETTLE_WAIT_S = 600.0
"""How long a new attempt waits for an older attempt's action to release a host. The longest actions copy data."""

FENCE_QUERY_S = 10.0
"""The maximum age of the check for a takeover by a later attempt, when a hook starts on the laptop."""

DOWN_QUERY_S = 10.0
"""Checking, after a failure, which services are still down. On a timeout, the error is printed without that list."""

ADVICE_S = 15.0
"""How long planning waits to diagnose an outage, and to find what `--at end` would save. Each takes a few seconds."""

LIVE_OBJECTS_S = 300.0
"""How long a restore reads the live objects while the API is down, to protect PVs, Jobs, CronJobs and databases."""

DIAGNOSIS_S = 45.0
"""How long `status` and `join` wait for the diagnosis. It also tries API servers and ports that may never respond."""

WAL_TRIAL_S = 30.0
"""How long `check` reads the WALs after a backup. The cluster is down, and the restore reads them again."""

COMPARE_FILES_S = 10.0
"""How long snapshots without metadata are read, to find the newest. Names and file times order the remaining files."""

FIRST_FILE_S = 300.0
"""How long `check` tries to read one usable snapshot without metadata, if the cluster has no better data."""

NOTIFY_S = 30.0
"""Running the operator's notification command at the end of a run. The operator has to wait for it."""

END_HEARTBEAT_S = 10.0
"""Telling the masters that an attempt has ended, so that the next attempt need not wait for its heartbeat to expire."""

STOPPED_WAIT_S = 180.0
"""Waiting for processes to exit. Kubernetes kills a container that ignores SIGTERM after 30 s by default."""

STOP_PODS_S = 120.0
"""Finding a host's pods, and stopping or starting its kubelet. The pods' grace periods are added to this."""

STOPPING_NOTICE_S = 2.0
"""How long the run waits for pods to terminate before it lists the hosts that it is waiting for."""

REACH_API_S = 60.0
"""How long a batch waits for its workers to reach an API server. Load balancers are slow to notice a ready backend."""

HELD_KUBELET_S = 30.0
"""How long held kubelets wait for the slowest master to start. The controllers on the other masters mark a Node
without heartbeats NotReady 40 s after they have started (Kubernetes, `--node-monitor-grace-period`)."""

PAUSED_KUBELET_S = 40
"""How long a master's kubelet stays stopped to keep its newer DNS pods running. Any longer risks a NotReady Node."""

PAUSE_GUARD_S = 60
"""The delay after which a master starts its paused kubelet by itself, in case the laptop is gone."""

RESTORED_PODS_S = 30
"""How long the early restarts wait for one batch's pods. After that, the other kubelets are about to relist anyway."""

STALLED_RESTARTS_S = 30
"""How long the run restarts kubelets that have only backed off. By then, many of the others have relisted."""

RELIST_S = 150
"""How long a kubelet may need to see the restored data. It repeats a failed watch, and then the list, each after up to
a minute (client-go, tools/cache/reflector.go)."""

UNMOUNT_S = 60.0
"""How long kubelet gets to unmount the volumes of a pod that has terminated, or that it finds after a restart."""

PARKED_POLL_S = 1.0
"""The polling interval while waiting for an API server, or for a parked pod's replacement pods to terminate."""

API_POLL_S = 0.2
"""The interval between queries for a ready API server, before the early restarts. Each query also waits on the host."""

UNREADY_API_S = 30.0
"""How long the run delays the workers' steps while an API server responds but is not ready. kubelet does not wait."""

RELEASE_S = 150.0
"""Releasing parked pods. Admission webhooks may hang until the API server's own timeout, so `api/parked.sh` allows a
request 65 s. It may try two kubeconfigs."""

RELEASE_RETRY_S = 5.0
"""The delay before the run retries releasing a parked pod, after the API server has rejected the request."""

MEMBER_GRACE_S = 30
"""How long etcd gets to exit. This is kubelet's own grace period (Kubernetes, `terminationGracePeriodSeconds`)."""

IDLE_MEMBER_GRACE_S = 2
"""How long etcd gets to exit if there is no quorum. It has no request to finish and no leadership to hand over."""

LEADER_WAIT_S = 13
"""How long the leader waits for the other members to stop first, in addition to two election timeouts. A stopping
member may itself wait for 5 s plus two election timeouts (etcd 3.5, server/config/config.go, ReqTimeout). If the leader
stopped waiting sooner, its own shutdown would be delayed by the same amount."""

LEADER_WAIT_WITH_LATE_S = 2
"""The value that replaces LEADER_WAIT_S if the run continues without a late master. The other members have stopped
within this time. If the late master's member is frozen, the leader has stepped down by the end of the wait."""

SWEEP_PAUSE_S = 0.5
"""The first pause between two sweeps of a host (see `core.runs.sweeps`)."""

STOPPED_DWELL_S = 2.0
"""How long the stopped services must stay down on all hosts. A supervisor would restart one after about a second."""

RESOLVE_WAIT_S = 10.0
"""Waiting for a name to resolve. A hosts file entry works at once, but a caching resolver may take a few seconds."""

VERIFICATION_WAIT_S = 600.0
"""Waiting for a restored member to respond on its peer port, so that its data can be verified. This covers the start of
the container runtime and kubelet, and a restore of up to 8 GiB inside the pod."""

FIRST_WRITE_WAIT_S = 180
"""How long a rebuilt master waits for its API server, which has just been started, to accept a write."""
NODE_NETWORK_WAIT_S = 300
"""How long a new master's kube-proxy and network plugin may bypass webhooks. Their images may have to be pulled."""
NODE_NETWORK_SETTLE_S = 30
"""How long a webhook has to respond once the network pods are ready. Routes appear a little later than the pods."""
KUBEADM_S = 900
"""How long `kubeadm join` may take, and how long its token is valid."""

RESTART_S = 30
"""The estimated time to stop and start a control plane. Three masters on two shared CPUs need about 20 s."""

STAGGER_S = 20.0
"""How long to wait for a member before starting the next one anyway. kubelet starts a pod within a few seconds."""

LATE_S = 5.0
"""The interval between checks for an unreachable master, if the operator decides whether to skip it."""

LATE_POLL_S = 1.0
"""The value that replaces LATE_S if an unreachable master is skipped automatically."""

OVERDUE_S = 60.0
"""How long a member may take to start after a quorum has started. All members open the same data, so they keep pace."""

WORKER_POLL_S = 2.0
"""The polling interval for a restarting worker. A restart takes a minute, and each poll also queries every master."""

POLL_PER_WORKER_S = 0.1
"""The polling interval per worker in a batch, if that exceeds WORKER_POLL_S. Each master gets ten queries a second."""

READY_WAIT_S = 600.0
"""Waiting for an API server to become ready. If it crashed while etcd was down, kubelet backs off for up to 300 s."""

CONTROLLERS_WAIT_S = 60
"""How long the controllers wait for their host's API server before they start anyway. It normally takes seconds."""

LEASES_WAIT_S = 30
"""How long the release of the controllers' Leases waits for its host's API server. It can save only 15 s."""

LEASES_S = 180.0
"""Releasing the controllers' Leases: LEASES_WAIT_S, plus up to eight requests of 10 s each."""

LEADERS_WAIT_S = 30.0
"""How long the workers wait for leader election. A Lease that was not released expires after 15 s."""

LEADERS_QUERY_S = 5
"""How long one query for the leaders waits on the host. Ctrl-C takes effect between two queries."""

LEADERS_POLL_S = 0.2
"""The interval between queries for the leaders."""

API_REQUEST_S = 35.0
"""One request to an API server, which may call a webhook for up to 30 s first (Kubernetes, `timeoutSeconds`)."""

DEPENDENCY_WAIT_S = 30.0
"""Waiting for a dependency of a Kubernetes object that is recovered from a snapshot. The API server may have to serve a
new kind, or a controller may have to create an object. This takes seconds, or somewhat longer on a busy cluster."""

WEBHOOK_S = 180.0
"""Waiting for a recovered pod to serve its webhook. The pod may have to pull its image first."""

THROTTLED_S = 120.0
"""Retrying requests that an API server rejects with status 429. Its Retry-After can be up to 32 s."""

DEPENDENCY_POLL_S = 1.0
"""The interval between retries to write an object whose dependencies are not ready yet."""

COUNT_OBJECTS_S = 180.0
"""Counting the objects of a few hundred resources through an API server, one resource at a time."""

RENEWAL_S = 15.0
"""How long a watch may take to deliver a renewal of every node's lease. A kubelet renews its 40 s lease every 10 s,
with 4 % jitter (Kubernetes 1.34, pkg/kubelet/kubelet.go, nodeLeaseRenewIntervalFraction)."""

MAX_QUERY_SKEW_S = 5.0
"""The maximum time between the responses of different hosts for them to count as simultaneous."""

SERVED_WAIT_S = 60.0
"""Waiting for the controllers to elect leaders and for Nodes to become Ready. The snapshot contains an old leader
lease, which expires after 15 s unless the run releases it (client-go, tools/leaderelection). A Node that was
Unknown needs two more status updates from its kubelet."""

SERVED_POLL_S = 2.0
"""The polling interval while waiting for the controllers and Nodes."""

# --- the connection -------------------------------------------------------------------------------------

SSH_CONFIG_S = 120.0
"""Running `ssh -G` for one host. A `Match exec` may wait for the operator to sign in with a browser."""

CONNECT_S = 10.0
"""About the interval of a login's tries, which run side by side until sshd greets one. Each stage of a login may take
three times as long, which allows for the 25 s after which PAM stops waiting for a hung logind."""

APPROVAL_S = 75.0
"""Waiting for a host to verify a password or a second factor. Approval on a phone may take a minute."""

DNS_S = 30.0
"""Resolving a host's name. The resolver waits 5 s for each name server that is down, and knows up to three."""

SILENT_S = 8.0
"""Waiting for a needed host to accept the TCP connection. The request is sent at least four times: after 0, 1, 3 and
7 s (RFC 6298). A host that accepts it is slow, not dead, and gets all its tries."""

BRIEFLY_SILENT_S = 2.0
"""The value that replaces SILENT_S for an optional host. This allows for one lost packet."""

WORKERS_S = 15.0
"""How long a command waits after the last response from a worker before it skips the rest. A worker's login, its
facts and its list of pods each take a second or two."""

PING_S = 2.0
"""The interval of pings on a connection that is in use, and the time after which a reply is overdue."""

LINK_LOST_S = 90.0
"""How long all timeouts are paused while no host responds. That is enough to join another network and its VPN."""

RECONNECT_S = 30.0
"""Reconnecting to a host that has responded before, and waiting for a blocked sshd. A restarting switch or sshd
recovers within this time."""

HEARTBEAT_S = 15.0
"""The interval of SSH keep-alives, and the longest interval of the heartbeats that tell the masters that an attempt is
still running. A heartbeat is stale after four of these intervals."""

ACTION_POLL_S = 20
"""How long one request waits for an action to finish. After that, the request is repeated."""

STALLED_S = 120.0
"""Transferring one chunk of up to 1 MB. If it takes longer, the host has stalled or the link is below 70 kbit/s."""

ACTION_GRACE_S = 60.0
"""Extra time beyond an action's own timeout, because the action may have had to wait for the host's lock."""

SLACK_S = 30.0
"""Extra time beyond the timeout that a shell function enforces on the host itself, in case the host is under load."""

BECOME_ROOT_S = 30.0
"""Finding out how the login user can become root. sudo may query a slow directory service."""

SSH_CLOSE_S = 3.0
"""Closing a connection cleanly. After this time, the connection is aborted."""

FLEET_JOB_S = 3600.0
"""The job on one cluster in a `fleet` command, which works on many clusters. The longest job takes, copies and reads a
backup of 8 GiB, each at 5 MB/s."""

CLEANUP_S = 10.0
"""Cleaning up after such a job is interrupted. The job deletes its snapshot from the host, which takes a second,
and from the laptop."""

DASK_WORKER_WAIT_S = 60.0
"""How long a zone (a group of a fleet's clusters) may have no Dask worker before those clusters count as failed. A
restarting Dask worker has reconnected by then."""

SCHEDULED_BACKUP_S = 7200
"""The time limit of `templates/units/backup.service`."""
OPTIONAL_COPY_S = 60
"""How long a rollback may be delayed by a copy on which no data depends."""

UNHURRIED_COPY_S = 15 * 60
"""The same while the API is up. Without the copy, finished Jobs run again, and every pod restarts without a drain."""

OPTIONAL_UPLOAD_S = 2 * OPTIONAL_COPY_S
"""When the upload of that copy is abandoned, at the earliest: see ``COPY_MARGIN``."""

COPY_MARGIN = 4
"""How many times its estimate the reading or the upload of an unhurried copy may take.

The estimate expects the database to compress to a third, which encrypted objects do not. The link may also slow down.
"""

LONGEST_COPY_S = 2 * UNHURRIED_COPY_S
"""When that reading or upload is abandoned, at the latest."""

API_RECHECK_S = 30
"""How often a rollback that waits for that copy checks that the API is still up."""

MAX_CLOCK_AHEAD_S = 15 * 60
"""How far in the future a backup may be dated, because clocks differ. A later date means that a clock is wrong."""


def reading_s(size_bytes: int) -> float:
    """Return the timeout for examining this much data. The link may carry only 2 MB/s."""
    return DIAGNOSIS_S + size_bytes / 2e6


def parse_host_timeout(text: str) -> float:
    """Parse the value of `--host-timeout`. Return QUERY_S if it is empty. Raises UsageError."""
    if not text:
        return QUERY_S
    with suppress(UsageError):
        if QUERY_S <= (seconds := parse_period(text, bare_unit_s=1)) < 1_000_000:
            return float(seconds)
    raise UsageError(
        f"the host timeout must be a period from 1m to 11d, or a whole number of seconds, at least {QUERY_S:g}, "
        f"not {text!r}"
    )


STATIC_PODS_WAIT_S = 45
"""How long a rebuild waits at its end for a static pod. One that has exited three times restarts within 40 s."""
LONGEST_OUTAGE_S = 30 * 86400
"""Data that is this much older than other data of its cluster is a leftover."""


def unhurried_transfer_s(estimate_s: float) -> float:
    return min(COPY_MARGIN * estimate_s, LONGEST_COPY_S)
