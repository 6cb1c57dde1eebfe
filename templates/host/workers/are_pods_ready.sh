# Exits 0 if the pods of this worker are ready, 1 if some are not, and 2 if the API server cannot be queried.
# values: private node kubeconfig since [only] [kubelet]
#   kubelet   its unit, if api.relist has restarted it
#   only      a file with UIDs. If it exists, the other pods are not waited for.
#   private   a directory that holds kubelet's key while this script runs
#   since     the run's id, which begins with its time. A pod that was unready before then is not waited for.
{% include "host/lib/kubernetes/pods.sh" %}
{% include "host/lib/kubernetes/as_kubelet.sh" %}
{% include "host/lib/kubernetes/kubelet_exits.sh" %}
if kubelet_exits "$kubelet" "$private/steps/api.relist"; then exit 1; fi
[ -n "$kubeconfig$(running_pods)" ] || exit 0 # This kubelet has neither credentials nor pods.
bound=$(list_bound_pods "$private") || { echo "kubelet's credentials cannot list its pods"; exit 2; }
# A pod keeps its old status until kubelet reports. A fresh status names containers that run on this host.
running=$(containers_of_pods | cut -d ' ' -f 4 | tr '\n' ' ')
uids=all
if [ -e "$only" ]; then uids=$(tr '\n' ' ' <"$only"); fi
echo "$bound" | awk -F '"' -v uids="$uids" -v running="$running" -v since="${since%%z*}" '
    function digits(time) { gsub(/[^0-9]/, "", time); return time + 0 }
    function is_awaited() {
        if (uids != "all" && !index(uids, pod["uid"])) return 0
        if (pod["deletionTimestamp"] != "" || pod["phase"] ~ /Succeeded|Failed/) return 0
        if (pod["ready.status"] == "False") return digits(pod["ready.lastTransitionTime"]) >= digits(since)
        return pod["ready.status"] != "True" || pod["is_stale"]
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
        if (is_awaited()) { print pod["namespace"] "/" pod["name"] " is not ready"; code = 1 }
        split("", pod)
    }
    END { exit code }'
