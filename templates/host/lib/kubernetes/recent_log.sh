# Each function prints the last 256 KiB of a log, which leaves room for the stack traces after a crash.
# It omits what has ended before the time in `since`.
last_bytes() { tail -c 262144; }
unit_log() { # UNIT
    timeout 5 journalctl -q -a -o cat -n 2000 --since "@$since" -u "$1" 2>/dev/null | last_bytes
}
# component_log UNIT NAMESPACE POD CONTAINER: prints the log of a static pod's container, or of UNIT if POD is empty.
# In a crash loop, the newest run may not have failed yet, so the run before it is included.
# kubelet appends the Node's name to POD. NODE is only the likely name, but it tells `etcd` from `etcd-events`.
component_log() (
    if [ -z "$3" ]; then
        unit_log "$1"
        exit
    fi
    for name in "$3-${node}_" "$3-"; do
        # shellcheck disable=SC2012 # only ls sorts by time everywhere
        files=$(ls -Ltr /var/log/pods/"$2_$name"*/"$4"/*.log 2>/dev/null | tail -n 2)
        if [ -n "$files" ]; then
            echo "$files" | while IFS= read -r file; do
                if [ "$(stat -L -c %Y "$file")" -ge "$since" ]; then tail -c 262144 "$file"; fi
            done | last_bytes
            exit
        fi
    done
    [ -n "$docker" ] || exit 0
    # Docker lists the newest container first; sed reverses the first two.
    # shellcheck disable=SC2016 # `$` is sed's last line
    timeout 5 docker ps -a --format '{{.Names}}' 2>/dev/null | grep -F "k8s_$4_$3-" | sed -n '1h; 2p; ${x;p;}' |
        while read -r name; do timeout 5 docker logs --since "$since" --tail 2000 "$name" 2>&1; done | last_bytes
)
