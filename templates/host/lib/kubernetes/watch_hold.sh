# Ends a hold of kubelet if no laptop does. The watcher is a detached copy of the script that includes this file, so it has
# the same values. That script must call watch_hold, and nothing else, if is_watcher succeeds. Needs newer_pods.sh.
watch_poll_s=5
laptop_first_s=10 # With the polls, this stays well below the 40 s after which an unreachable Node is NotReady.
longest_hold_s=3600

is_watcher() { [ "${0##*/}" = watcher.sh ]; }
start_watcher() {
    watcher=$STATE/$RUN/watcher
    cp "$0" "$watcher.part" && mv "$watcher.part" "$watcher.sh" || return 1 # An earlier watcher may be reading the file.
    echo "$RUN $ATTEMPT" >"$kubelet_watcher" || return 1
    setsid sh "$watcher.sh" </dev/null >>"$watcher.log" 2>&1 9>&- &
}
is_our_hold() { [ -e "$kubelet_hold" ] && [ "$(cat "$kubelet_watcher" 2>/dev/null)" = "$RUN $ATTEMPT" ]; }
# is_api_back: both questions need etcd. An API server that the run could not stop still lists the old pods from its cache,
# and kubelet would start those again.
is_api_back() {
    [ -n "$kubeconfig" ] || return 1
    as_kubelet "$STATE/$RUN" "/api/v1/nodes?fieldSelector=metadata.name%3D$node" | grep -q '"items"' && return 0
    # The credentials may work only for kubelet. Nothing secret is sent here, so the server need not be verified.
    server=$(kubeconfig_value server)
    [ "$(curl -q --silent --fail --globoff --noproxy '*' --insecure --max-time 3 "${server%/}/readyz")" = ok ]
}
end_hold() { # CAUSE
    if [ "$1" = api ]; then
        echo "an API server responds, and no run has started kubelet: stopping the newer pods, and starting it"
        renew_node_lease
        stop_pods_on_ready_node "$(newer_pods)"
    else
        # Without an API server, kubelet neither starts nor kills any pod but the static ones. So the stopped pods stay
        # stopped, and the others keep serving: nobody knows yet on which data the cluster will return.
        echo "no API server has responded for $longest_hold_s s: starting kubelet"
    fi
    release_kubelet
}
watch_hold() {
    read_clock
    give_up_s=$((now_s + longest_hold_s))
    cause=limit
    while [ "$now_s" -lt "$give_up_s" ]; do
        sleep "$watch_poll_s"
        is_our_hold || return 0
        if is_api_back 2>/dev/null; then
            cause=api
            sleep "$laptop_first_s"
            break
        fi
        read_clock
    done
    is_our_hold || return 0
    exec 9>>"$STATE/lock"
    flock 9 || return 1
    is_our_hold || return 0
    (end_hold "$cause") 9>&- # kubelet must not inherit the lock.
}
