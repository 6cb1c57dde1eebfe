# Gathers what a host knows about why one component of the control plane does not work. Changes nothing.
# values: node kubelet [docker] [runtime] [unit] [namespace] [pod] [container] [data] [member] [wal] settings...
#   docker              not empty if Docker runs and responds; a query would start it otherwise
#   runtime             the container runtime's unit, if it is down
#   data, member, wal   etcd's directories, if the component is etcd
#   settings            the files that the component reads when it starts
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/data/has_database_header.sh" %}
{% include "host/lib/kubernetes/recent_log.sh" %}
{% include "host/lib/kubernetes/mirrored_images.sh" %}
read_only_disks() {
    for directory in "$data" "$wal"; do
        disk=$(df -P "$directory" 2>/dev/null) || continue
        # The last word of df's output is the mount point. Of several mounts there, the last one counts.
        awk -v point="${disk##* }" '$2 == point { options = $4 } END { if (options ~ /^ro(,|$)/) print point }' /proc/self/mounts
    done
}
database_facts() { # DATABASE
    [ -f "$1" ] || return 0
    fact database_exists echo yes
    fact database_born stat -c %W "$1"
    fact database_written stat -c %Y "$1"
    fact snap_files ls "${1%/*}"
    if [ -s "$1" ] && command -v od >/dev/null && ! has_database_header "$1"; then fact database_headless echo yes; fi
    if ! flock -n "$1" true; then fact database_locked echo yes; fi
}
wal_facts() { # FILE...: reports the first file's name and birth, the last write, and the control plane's images.
    [ -f "$1" ] || return 0
    fact wal_span echo "${1##*/}" "$(stat -c %W "$1")" "$(stat -c %Y "$@" | sort -n | tail -n 1)"
    fact wal_files ls "$wal"
    fact wal_images mirrored_images "$@"
}

existing_files() { # Reads a log, and prints those of the files that it misses which exist.
    grep -aoE '/[^ ":\\]+: no such file' | tail -n 10 | sort -u | while IFS=: read -r file _; do
        if [ -f "$file" ]; then echo "$file"; fi
    done
}
last_change() { # Reads paths, and prints when the content, name or owner of one of those files last changed.
    while IFS= read -r file; do
        if [ -f "$file" ]; then stat -L -c %Z -- "$file"; fi
    done | sort -n | tail -n 1
}

if [ -n "$member" ]; then
    fact read_only read_only_disks
    database_facts "$member/snap/db"
    wal_facts "$wal"/*.wal
    # A running etcd writes to its database all the time, which is no repair.
    if [ -f "$member/snap/db" ] && flock -n "$member/snap/db" true; then set -- "$@" "$member/snap/db"; fi
fi

since=1
log=$(component_log "$unit" "$namespace" "$pod" "$container")
existing=$(printf '%s\n' "$log" | existing_files)
fact existing_files printf %s "$existing"
changed=$(printf '%s\n' "$@" | last_change)
returned=$(printf '%s\n' "$existing" | last_change)
if [ -n "$log" ] && [ -n "$changed$returned" ]; then
    since=$((${changed:-2} - 1)) # etcd closes its database just after it has logged why.
    # A crash in the second in which a missing file has returned may still have missed it.
    if [ "${returned:-0}" -ge "$since" ]; then since=$((returned + 1)); fi
    log=$(component_log "$unit" "$namespace" "$pod" "$container")
    if [ -z "$log" ]; then fact log_outdated echo yes; fi
fi
fact component_log printf %s "$log"
fact kubelet_log unit_log "$kubelet"
fact etcd_units ls /etc/systemd/system/*etcd*.service /lib/systemd/system/*etcd*.service 2>/dev/null
if [ -n "$runtime" ]; then fact runtime_log unit_log "$runtime"; fi
# A crash loop repeats within minutes, so an older kill explains nothing.
timeout 5 journalctl -q -k -o cat --since=-15min 2>/dev/null | grep -aE 'Killed process [0-9]+ \((etcd|kube-)' |
    tail -n 10 | fact oom_kills
