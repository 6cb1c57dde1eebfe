# Releases the leader Leases of the controller-manager and the scheduler, so that the new processes need not wait for
# them to expire. Never fails, because a Lease that stays only costs time. See core/plans/leases.py for why this is safe.
# values: port seconds private kubeconfig [manager_kubeconfig] [scheduler_kubeconfig] late holders [revision] stopped_by
# values: addresses...
#   seconds      how long to wait for the API server
#   private      a directory that holds the client's key while this script runs
#   late         the start of the name of a late master's marker
#   holders      the host names whose Leases may be released, separated by spaces
#   revision     the revision of the data that etcd started on, if it is known
#   stopped_by   the id of the run that stopped the controllers
{% include "host/lib/kubernetes/await_ready.sh" %}
{% include "host/lib/kubernetes/leader_leases.sh" %}
is_among_holders() { # IDENTITY: a controller calls itself HOSTNAME_UUID.
    case " $holders " in *" ${1%_*} "*) return 0 ;; esac
    return 1
}
predates_stop() { # Succeeds if the Lease was last renewed before the stop phase ended here. Times are YYYYMMDDhhmmss.
    stopped_s=$(stat -c %Y "$STATE/$stopped_by"/steps/stop.*/*/exit 2>/dev/null | sort -n | tail -n 1)
    [ -n "$stopped_s" ] || return 1
    [ "$stopped_s" -lt "$(date +%s)" ] || return 1 # The clock has been set back.
    renewed=$(lease_field renewTime | tr -dc 0-9 | cut -c 1-14)
    [ "$renewed" -le "$(date -u -d "@$stopped_s" +%Y%m%d%H%M%S)" ]
}
is_unchanged() {
    if [ -n "$revision" ]; then
        [ "$(lease_field resourceVersion)" -le "$revision" ]
    else
        predates_stop
    fi
}
# clear_holder NAME: prints the HTTP status. The body has the resourceVersion that was read, so the API server refuses
# the write if anybody has written since. A controller's own user may update its Lease, but not patch it.
clear_holder() {
    printf %s "$lease" | sed 's/"holderIdentity": *"[^"]*"/"holderIdentity":""/' >"$folder/lease"
    api_request "$leader_leases/$1" --request PUT --header 'Content-Type: application/json' \
        --data-binary "@$folder/lease" --output /dev/null --write-out '%{http_code}'
}
release() ( # NAME KUBECONFIG: fails if another kubeconfig might do better.
    kubeconfig=$2
    log_in "$private" || exit 1
    lease=$(api_request "$leader_leases/$1" --fail) || exit 1
    holder=$(lease_field holderIdentity)
    if [ -z "$holder" ]; then
        echo "$1: its Lease is free"
    elif ! is_among_holders "$holder"; then
        echo "$1: its Lease was not released, because the holder is on another host"
    elif ! is_unchanged; then
        echo "$1: its Lease was not released, because the holder may be a new process"
    else
        case $(clear_holder "$1") in
        200) echo "$1: its Lease is released" ;;
        409) echo "$1: its Lease has just changed" ;;
        *) exit 1 ;;
        esac
    fi
)
release_with_either() { # NAME OWN_KUBECONFIG
    release "$1" "$kubeconfig" || release "$1" "$2" || echo "$1: its Lease cannot be read or written"
}
# serves_leases_early ADDRESS...: succeeds once the API server serves the Leases, which it does some seconds before it is
# ready. A controller that starts meanwhile tries for its Lease at once, but then only every 2 to 4.4 s.
serves_leases_early() (
    log_in "$private" || exit 1
    until_s=$(($(date +%s) + 10))
    while find_api "$port" "$@" && [ -n "$ready" ] && [ "$ready" != ok ] && [ "$(date +%s)" -lt "$until_s" ]; do
        if api_request "$leader_leases/kube-scheduler" --fail >/dev/null; then exit 0; fi
        sleep 0.2
    done
    exit 1
)

for marker in "$STATE/$RUN/steps/$late"*; do
    if [ -e "$marker" ]; then
        echo "the Leases were not released, because a late master may still run its old controllers"
        exit 0
    fi
done
if serves_leases_early "$@" && find_api "$port" "$@"; then
    release kube-controller-manager "$kubeconfig" && release kube-scheduler "$kubeconfig" && exit 0
fi
if ! await_ready "$seconds" "$@"; then
    echo "the Leases were not released, because the API server is not ready after $seconds s"
    exit 0
fi
find_api "$port" "$@"
release_with_either kube-controller-manager "$manager_kubeconfig"
release_with_either kube-scheduler "$scheduler_kubeconfig"
