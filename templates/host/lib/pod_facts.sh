# static_pods: the files that kubelet runs from its folder MANIFESTS, and those that an open run has moved out of its sight.
# kubelet runs all files, links to files too, whose name does not begin with a dot. The first line of each is its path.
static_pods() {
    number=0 unread=
    for file in "$manifests"/* "$manifests".kr-*/*; do
        [ -f "$file" ] || continue
        number=$((number + 1))
        if [ "$number" -le 100 ] && [ "$(wc -c <"$file")" -le 100000 ]; then
            { echo "$file" && cat "$file"; } | fact "static_pod_$number"
            pod_configs "$file"
        else
            unread="$unread$file
"
        fi
    done
    printf %s "$unread" | fact unread_pods
}
# pod_configs MANIFEST: the files on this host that may be the --config-file of its etcd. The laptop knows the pod's
# mounts and picks one. Only a file with etcd's settings is printed.
pod_configs() {
    grep -qE 'config-file|ETCD_CONFIG_FILE' "$1" || return 0
    count=0
    mounted_files "$1" | sort -u | while read -r config; do
        if [ "$(wc -c <"$config")" -le 100000 ] && grep -qE 'client-urls|peer-urls' "$config"; then
            count=$((count + 1)) id=${number}_$count
            { echo "$config" && cat "$config"; } | fact "pod_config_$id"
        fi
    done
}
mounted_files() { # MANIFEST: each of its paths that is a file, and each end of one of its paths below another
    paths=$(grep -oE '/[A-Za-z0-9_./@+-]+' "$1" | sort -u | head -n 100)
    for directory in $paths; do
        if [ -f "$directory" ]; then echo "$directory"; fi
        [ -d "$directory" ] || continue
        for rest in $paths; do
            while [ "$rest" != "${rest#*/}" ]; do
                rest=${rest#*/}
                if [ -f "$directory/$rest" ]; then echo "${directory%/}/$rest"; fi
            done
        done
    done
}
agent_facts() { # UNIT...: the last one is the runtime. It is asked only while it is up, because a question would start it
    for runtime; do :; done
    {
        grep -hs '"live-restore" *: *true' /etc/docker/daemon.json
        systemctl show --property=ExecStart -- "$runtime" 2>/dev/null | grep -oE -e '--live-restore( |$|=[1tT])'
        [ -n "$hung" ] || ! systemctl is-active --quiet -- "$runtime" 2>/dev/null ||
            timeout 10 docker info 2>/dev/null | grep 'Live Restore Enabled: true'
    } | fact live_restore
    [ -e "$agent" ] || return 0
    open=$(open_parts "$agent") || { printf '%s\n' "$open" | fact open_to_agent; return 0; }
    seconds=15
    [ -z "$hung" ] || seconds=5 # it may wait for a runtime, which has had its time
    timeout "$seconds" "$agent" validate 2>/dev/null | fact kublr_validate
}
