# Prints POD_UID ROLE TIMELINE for each PostgreSQL server in a pod, without connecting to it. Changes nothing.
# core/hosts/postgres.py explains the roles. A server's processes have its data directory as their working directory.
{% include "host/lib/facts/facts.sh" %}
titled() { # TITLE: prints the /proc directory of each process that PostgreSQL has given this title.
    grep -lsE "^postgres: ([^ ]+: )?$1" /proc/[0-9]*/cmdline | sed 's#/cmdline$##'
}
pod_of() { # PROCESS
    sed -nE 's#.*kubepods.*[/-]pod([0-9a-f_-]{36}).*#\1#p' "$1/cgroup" | tr _ - | head -n 1
}
timeline_of() ( # PROCESS: the name of a WAL segment starts with its timeline.
    wal=$1/cwd/pg_wal
    target=$(readlink "$wal")
    case $target in /*) wal=$1/root$target ;; esac # An absolute link is valid only inside the container.
    printf '%s\n' "$wal"/* | sed -nE 's#.*/([0-9A-F]{8})[0-9A-F]{16}$#\1#p' | LC_ALL=C sort | tail -n 1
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
role_of() { # PROCESS
    if ! is_standby "$1"; then
        echo primary
    elif has_upstream "$1"; then
        echo replica
    elif has_followers "$1"; then
        echo source
    else
        echo detached
    fi
}

senders=$(titled 'wal ?sender')
begin_fact servers
for process in $(titled checkpointer); do
    # The timeline is read last. A server that has exited looks like a primary, but its line is then incomplete.
    echo "$(pod_of "$process") $(role_of "$process") $(timeline_of "$process")"
done
end_fact
