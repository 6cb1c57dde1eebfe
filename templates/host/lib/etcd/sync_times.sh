# Measures how long etcd waits for its disk, from its own metrics. Needs query_client.sh.
sync_totals() { # Prints how often etcd has synced its WAL, how often that took over half a second, and the total time.
    query_client GET /metrics | awk '
        $1 == "etcd_disk_wal_fsync_duration_seconds_bucket{le=\"0.512\"}" { quick = $2 }
        $1 == "etcd_disk_wal_fsync_duration_seconds_sum" { total_ms = $2 * 1000 }
        $1 == "etcd_disk_wal_fsync_duration_seconds_count" { printf "%.0f %.0f %.0f\n", $2, $2 - quick, total_ms }'
}
reads_quickly() ( # A read that needs the quorum waits for the member's current sync.
    fetch_s=0.3
    case $(query_client GET /health) in *'"true"'*) exit 0 ;; esac
    exit 1
)
# The totals count from etcd's start, so only their growth shows the present. That takes a wait, which a member is spared
# unless it has had slow syncs, and these are either frequent or it is slow now.
sync_times() (
    fetch_s=3
    totals=$(sync_totals)
    set -- $totals
    syncs=${1:-0} slow=${2:-0}
    [ "$slow" -ge 2 ] || exit 0
    if [ "$((slow * 100))" -lt "$syncs" ] && reads_quickly; then exit 0; fi
    echo "$totals"
    sleep 6
    sync_totals
)
