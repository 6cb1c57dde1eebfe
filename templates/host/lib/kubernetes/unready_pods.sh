# Needs pods.sh and as_kubelet.sh.
# unready_pods PRIVATE_DIRECTORY RUN: prints `before` or `since`, the UID and the name of each pod of this Node that should be
# ready and is not. The run's id begins with its time. Fails if the API server does not list the pods.
unready_pods() (
    bound=$(list_bound_pods "$1") || exit 1
    # A pod keeps its old status until kubelet reports. A fresh status names containers that run on this host.
    running=$(containers_of_pods | cut -d ' ' -f 4 | tr '\n' ' ')
    echo "$bound" | awk -F '"' -v running="$running" -v since="${2%%z*}" '
        function digits(time) { gsub(/[^0-9]/, "", time); return time + 0 }
        function unready() {
            if (pod["deletionTimestamp"] != "" || pod["phase"] ~ /Succeeded|Failed/) return ""
            if (pod["ready.status"] == "False" && digits(pod["ready.lastTransitionTime"]) < digits(since)) return "before"
            return pod["ready.status"] != "True" || pod["is_stale"] ? "since" : ""
        }
        { depth = length($1) / 2 }
        NF > 1 && depth == 4 { field = $2; pod[field] = $4 }
        field == "conditions" && $2 == "type" { condition = $4 }
        field == "conditions" && condition == "Ready" { pod["ready." $2] = $4 }
        field == "containerStatuses" && depth == 6 && $2 == "containerID" {
            sub(/.*\//, "", $4)
            if (!index(running, $4)) pod["is_stale"] = 1
        }
        /^    }/ {
            if (unready()) print unready(), pod["uid"], pod["namespace"] "/" pod["name"]
            split("", pod)
        }'
)
# Call this before kubelet starts. It may give these pods a new transition time, and the next batch would wait for them.
record_unready_pods() (
    find_pod_directory
    unready_pods "$STATE/$RUN" "$RUN" | while read -r when pod _; do
        # A restored pod that kubelet has yet to start is worth the wait.
        if [ "$when" = before ] && [ -d "$pod_directory/$pod" ]; then printf '%s ' "$pod"; fi
    done >>"$STATE/$RUN/pods.unready"
)
