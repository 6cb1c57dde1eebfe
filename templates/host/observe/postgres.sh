# Prints POD_UID ROLE TIMELINE SYSTEM_ID for each PostgreSQL server in a pod, without connecting to it. For those of
# `pods` that run no server, reads their mounted volumes. Changes nothing.
# core/hosts/postgres.py explains the roles. A server's processes have its data directory as their working directory.
# values: pods
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/pods.sh" %}
titled() { # TITLE: prints the /proc directory of each process that PostgreSQL has given this title.
    grep -lsE "^postgres: ([^ ]+: )?$1" /proc/[0-9]*/cmdline | sed 's#/cmdline$##'
}
pod_of() { # PROCESS
    sed -nE 's#.*kubepods.*[/-]pod([0-9a-f_-]{36}).*#\1#p' "$1/cgroup" | tr _ - | head -n 1
}
highest_timeline() { # Reads paths. The name of a WAL segment starts with its timeline.
    sed -nE 's#.*/([0-9A-F]{8})[0-9A-F]{16}$#\1#p' | LC_ALL=C sort | tail -n 1
}
system_id() { # CONTROL_FILE
    if [ -f "$1" ] && [ ! -L "$1" ]; then timeout 2 od -A n -t u8 -N 8 "$1" | tr -dc 0-9; fi
}
timeline_of() ( # PROCESS
    wal=$1/cwd/pg_wal
    target=$(readlink "$wal")
    case $target in /*) wal=$1/root$target ;; esac # An absolute link is valid only inside the container.
    printf '%s\n' "$wal"/* | highest_timeline
)
is_standby() { # PROCESS
    [ -e "$1/cwd/standby.signal" ] || [ -e "$1/cwd/recovery.signal" ] || [ -e "$1/cwd/recovery.conf" ]
}
has_upstream() ( # PROCESS
    [ -f "$1/cwd/postgresql.conf" ] || exit 0 # The settings are elsewhere, so nothing rules an upstream out.
    for file in "$1"/cwd/*.conf; do
        if [ -f "$file" ] && grep -qs "^primary_conninfo *= *'[^']" "$file"; then exit 0; fi
    done
    exit 1
)
has_followers() ( # PROCESS
    for sender in $senders; do
        if [ "$sender/cwd" -ef "$1/cwd" ]; then exit 0; fi
    done
    exit 1
)
was_demoted() ( # PROCESS: succeeds if Patroni has logged no role since it gave up the leader's for lack of an API.
    # shellcheck disable=SC2011,SC2012 # kubelet chooses these names
    log=$(ls -t /var/log/pods/*_"$(pod_of "$1")"/*/*.log 2>/dev/null | xargs -r grep -ls 'DCS is not accessible' | head -n 1)
    [ -n "$log" ] || exit 1
    # Its cached lock still names it after the demotion.
    grep -aE 'INFO: (Lock owner: |no action\. |demot(ed|ing) self because DCS)' "$log" |
        grep -av 'Lock owner: \(.*\); I am \1$' | tail -n 1 | grep -q 'because DCS'
)
role_of() { # PROCESS
    if ! is_standby "$1"; then
        echo primary
    elif has_upstream "$1"; then
        echo replica
    elif has_followers "$1"; then
        echo source
    elif was_demoted "$1"; then
        echo demoted
    else
        echo detached
    fi
}
# describe_stopped POD_UID: the pod controls these files, so no link is followed. A dead NFS mount would hang.
describe_stopped() (
    files=$(timeout -s KILL 5 find "$pod_directory/$1/volumes" -maxdepth 7 -name base -prune -o -type f \
        \( -name pg_control -o -name '*.signal' -o -name recovery.conf -o -name backup_label -o -path '*_wal/0*' \) \
        -print 2>/dev/null) || exit 0
    control=$(printf '%s\n' "$files" | grep '/global/pg_control$')
    [ "$(printf '%s\n' "$control" | grep -c .)" = 1 ] || exit 0 # Nothing shows which of several directories is in use.
    case $control in "$pod_directory/$1/"*) ;; *) exit 0 ;; esac # A name has a newline.
    role=stopped-primary
    # A backup label marks a copy that has not started yet.
    if printf '%s\n' "$files" | grep -qE '/(standby.signal|recovery.signal|recovery.conf|backup_label)$'; then
        role=detached
    fi
    echo "$1 $role $(printf '%s\n' "$files" | highest_timeline) $(system_id "$control")"
)

senders=$(titled 'wal ?sender')
serving=''
find_pod_directory
begin_fact servers
for process in $(titled checkpointer); do
    pod=$(pod_of "$process")
    serving="$serving $pod"
    # The timeline is read after the role. A server that has exited looks like a primary, but has no timeline.
    echo "$pod $(role_of "$process") $(timeline_of "$process") $(system_id "$process/cwd/global/pg_control")"
done
for pod in $pods; do
    case $serving in *"$pod"*) ;; *) describe_stopped "$pod" & ;; esac
done
wait
end_fact
