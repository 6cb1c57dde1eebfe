# Lets kubelet terminate its newer pods, which it does better than a script. Needs newer_pods.sh, and the variables
# `patience_s` and `newer`.
{% include "host/lib/kubernetes/gone_pods.sh" %}
awaited=''
are_plugins_due=no

# with_volume_words POD_UID...: prints an item of gone_pods for each. A kubelet that restarts between a pod's end and the
# unmount of its staged volume no longer knows that volume.
with_volume_words() (
    mounts=$(mount_points)
    for pod; do
        echo "$pod=$(echo "$mounts" | grep -F "/$pod" | volume_words | tr '\n' ,)"
    done
)
longest_grace_s() { # POD_UID...
    describe_pods "$@" | awk -v limit="$limit_s" '$4 > most { most = $4 } END { print (most > limit ? limit : most + 0) }'
}
# returned_plugins: prints the plugins that kubelet has set up since the time in the run's id. The snapshot has brought
# those back. Their newer pods may have ended long before this worker's turn, and left no trace.
returned_plugins() (
    run_time=$(echo "${RUN%%z*}" | tr -cd 0-9)
    for pod in $(containers_of_pods | plugin_pods | without_static_pods | except_pods "$awaited"); do
        set_up=$(date -u -r "$pod_directory/$pod" +%Y%m%d%H%M%S 2>/dev/null) || continue
        if [ "$set_up" -ge "$run_time" ]; then stateless_pods "$pod"; fi
    done
)
# restart_plugins_if_due: kubelet starts a DaemonSet's older pod while the newer one still runs. When a newer plugin ends,
# it removes the socket or the CNI configuration that both share, and no volume can be unmounted until the older plugin
# has started again.
restart_plugins_if_due() {
    if [ -n "$awaited" ] && [ -n "$(containers_of_pods | only_pods "$awaited" | plugin_pods)" ]; then
        are_plugins_due=yes
    elif [ "$are_plugins_due" = yes ]; then
        are_plugins_due=no
        returned=$(returned_plugins)
        for pod in $returned; do echo "restarting $(pod_name "$pod"), a plugin that the restore recreated"; done
        stop_pods "$returned" "$returned"
    fi
}
await_kubelet() { # Sets `waited_s`. Fails if newer pods remain, or if it is unknown which pods are newer.
    find_pod_directory
    awaited=$(newer_among "$(present_pods)" "$newer") || return 1
    remaining=$(with_volume_words $awaited)
    read_clock
    began_s=$now_s
    allowed_s=$((patience_s + $(longest_grace_s $awaited)))
    are_plugins_due=yes
    while :; do
        remaining=$(remaining_pods "$STATE/$RUN/steps" "$remaining")
        restart_plugins_if_due
        read_clock
        waited_s=$((now_s - began_s))
        [ -n "$remaining" ] || return 0
        [ "$waited_s" -le "$allowed_s" ] || break
        sleep 1
    done
    names=$(for item in $remaining; do printf ' %s' "$(pod_name "${item%%=*}")"; done)
    echo "kubelet did not terminate these newer pods within $allowed_s s, so they will be stopped:$names"
    return 1
}
