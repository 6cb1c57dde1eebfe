# Gathers what a host knows about why its etcd or its API server is down. Reads a log only then. Changes nothing.
# values: node kubelet [docker] [runtime] [data] [member] [wal] [port] addresses...
# values: [etcd_unit] [etcd_namespace] [etcd_pod] [etcd_container] [api_unit] [api_namespace] [api_pod] [api_container]
#   docker              not empty if Docker runs and responds; a query would start it otherwise
#   runtime             the container runtime's unit, if it is down
#   data, member, wal   etcd's directories, if its member is down
#   port, addresses     where the API server should respond, if it is to be examined
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/data/has_database_header.sh" %}
{% include "host/lib/kubernetes/readyz.sh" %}
{% include "host/lib/kubernetes/recent_log.sh" %}
storage_facts() {
    for directory in "$data" "$wal"; do
        disk=$(df -P "$directory" 2>/dev/null) || continue
        # The last word of df's output is the mount point. Of several mounts there, the last one counts.
        awk -v point="${disk##* }" '$2 == point { options = $4 } END { if (options ~ /^ro(,|$)/) print point }' /proc/self/mounts
    done | fact read_only
    if [ -s "$member/snap/db" ] && command -v od >/dev/null && ! has_database_header "$member/snap/db"; then
        echo yes | fact database_headless
    fi
    for file in "$wal"/*.wal; do
        if [ -f "$file" ]; then fact first_wal_file echo "${file##*/}"; fi
        break
    done
    begin_fact kept_data
    for kept in "$data".kr-* "$data"/.kr-*; do
        if [ -d "$kept" ]; then echo "$kept"; fi
    done
    end_fact
}

down=
if [ -n "$member" ]; then
    down=yes
    storage_facts
    fact etcd_log component_log "$etcd_unit" "$etcd_namespace" "$etcd_pod" "$etcd_container"
elif [ -n "$port" ] && { command -v curl || command -v openssl; } >/dev/null; then
    find_api "$port" "$@"
    if [ "$ready" != ok ] && ! needs_login; then
        down=yes
        if [ -n "$ready" ]; then echo "$address: $ready" | head -c 2000; fi | fact api_unready
        fact api_log component_log "$api_unit" "$api_namespace" "$api_pod" "$api_container"
    fi
fi
if [ -n "$down" ]; then
    fact kubelet_log unit_log "$kubelet"
    if [ -n "$runtime" ]; then fact runtime_log unit_log "$runtime"; fi
    # A crash loop repeats within minutes, so an older kill explains nothing.
    timeout 5 journalctl -q -k -o cat --since=-15min 2>/dev/null | grep -aE 'Killed process [0-9]+ \((etcd|kube-apiserver)\)' |
        tail -n 10 | fact oom_kills
fi
