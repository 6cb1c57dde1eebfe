# Compares what kubelet has set up with the pods that the cluster binds to this host. Needs newer_pods.sh.

# missing_pods: prints the UID of each bound pod that kubelet has not set up. Fails if the pods cannot be listed.
missing_pods() (
    bound=$(list_bound_pods "$STATE/$RUN") || exit 1
    case $bound in *'"items"'*) ;; *) exit 1 ;; esac
    find_pod_directory
    echo "$bound" | awk -F '"' '
        NF > 1 && length($1) == 8 { pod[$2] = $4 }
        $2 == "kubernetes.io/config.mirror" { pod["is_static"] = 1 }
        /^    }/ {
            has_ended = pod["deletionTimestamp"] != "" || pod["phase"] ~ /Succeeded|Failed/
            if (!has_ended && !pod["is_static"]) print pod["uid"]
            split("", pod)
        }' | while read -r uid; do
        [ -d "$pod_directory/$uid" ] || echo "$uid"
    done
)
renews_lease() ( # kubelet renews its Lease every 10 s, with this host's time.
    lease=$(as_kubelet "$STATE/$RUN" "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/$node") || exit 1
    renewed=$(echo "$lease" | sed -n 's/.*"renewTime": *"\([^"]*\)".*/\1/p' | tr -dc 0-9 | cut -c 1-14)
    [ "${renewed:-0}" -ge "$(date -u -d "@$(($(date +%s) - 20))" +%Y%m%d%H%M%S)" ]
)
lacks_node() { # kubelet registers its Node only when it starts.
    [ "$(as_kubelet "$STATE/$RUN" "/api/v1/nodes/$node" --output /dev/null --write-out '%{http_code}')" = 404 ]
}
# pending_disks: prints `attached` or `attaching` for each disk in this Node's status that kubelet has not begun to mount.
pending_disks() (
    csi=${pod_directory%/*}/plugins/kubernetes.io/csi
    as_kubelet "$STATE/$RUN" "/api/v1/nodes/$node" | grep -oE '"kubernetes\.io/csi/[^"]*' | cut -d / -f 3- | sort -u |
        while IFS=^ read -r driver handle; do
            if grep -qsF "\"$handle\"" "$csi"/*/*/vol_data.json "$csi"/volumeDevices/*/data/vol_data.json \
                "$pod_directory"/*/volumes/kubernetes.io~csi/*/vol_data.json; then continue; fi
            name=csi-$(printf %s "$handle$driver$node" | sha256sum | cut -d ' ' -f 1)
            case $(as_kubelet "$STATE/$RUN" "/apis/storage.k8s.io/v1/volumeattachments/$name" | tr -d ' ') in
            *'"deletionTimestamp"'*) ;;
            *'"attached":true'*) echo attached ;;
            *) echo attaching ;;
            esac
        done
)
# ignores_disk UNTIL_S POD_UID...: succeeds if the pods do not start, and kubelet leaves an attached disk unmounted.
# It mounts a disk only once its cached Node lists it, and that cache may relist a minute later than the pods.
ignores_disk() (
    attach_until_s=$1
    shift
    if await_running 12 "$@"; then exit 1; fi
    while [ "$(pending_disks | sort -u)" = attaching ]; do # A cloud may take a minute, which no restart shortens.
        read_clock
        [ "$now_s" -le "$attach_until_s" ] || exit 1
        sleep 2
    done
    pending_disks | grep -q attached || exit 1
    if await_running 3 "$@"; then exit 1; fi # The disk may have come just now.
    pending_disks | grep -q attached
)
await_catch_up() ( # UNTIL_S since boot: succeeds once kubelet reports, and has set up every restored pod.
    while missing=$(missing_pods); do
        if [ -z "$missing" ] && renews_lease; then exit 0; fi
        if [ -z "$missing" ] && lacks_node; then exit 1; fi
        read_clock
        [ "$now_s" -le "$1" ] || exit 1
        sleep 2
    done
    exit 1
)
# await_running SECONDS POD_UID...: fails once kubelet has neither set up nor started one of the pods for that long. A parked
# pod may be released at any moment, and gets the whole time from then. The total is at most twice that time.
await_running() (
    allowed_s=$1
    shift
    most=0
    read_clock
    first_until_s=$((now_s + allowed_s))
    until_s=$first_until_s
    while :; do
        started=$(printf '%s\n' "$@" | only_pods "$(running_pods)" | wc -l)
        [ "$started" -lt $# ] || exit 0
        progress=$started
        for pod; do
            if [ -d "$pod_directory/$pod" ]; then progress=$((progress + 1)); fi
        done
        read_clock
        if [ "$progress" -gt "$most" ] && [ "$now_s" -le "$first_until_s" ]; then
            most=$progress
            until_s=$((now_s + allowed_s))
        fi
        [ "$now_s" -le "$until_s" ] || exit 1
        sleep 1
    done
)
