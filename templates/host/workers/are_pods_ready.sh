# Exits 0 if the pods of this worker are ready, 1 if some are not, and 2 if the API server cannot be queried.
# values: private node kubeconfig since [only] [kubelet]
#   kubelet   its unit, if api.relist has restarted it
#   only      a file with UIDs. If it exists, the other pods are not waited for.
#   private   a directory that holds kubelet's key while this script runs
#   since     the run's id, which begins with its time. A pod that was unready before then is not waited for.
{% include "host/lib/kubernetes/pods.sh" %}
{% include "host/lib/kubernetes/as_kubelet.sh" %}
{% include "host/lib/kubernetes/unready_pods.sh" %}
{% include "host/lib/kubernetes/kubelet_exits.sh" %}
if kubelet_exits "$kubelet" "$private/steps/api.relist"; then exit 1; fi
[ -n "$kubeconfig$(running_pods)" ] || exit 0 # This kubelet has neither credentials nor pods.
unready=$(unready_pods "$private" "$since") || { echo "the API server does not respond, or refuses kubelet's credentials"; exit 2; }
uids=all
if [ -e "$only" ]; then uids=$(tr '\n' ' ' <"$only"); fi
echo "$unready" | awk -v uids="$uids" -v before="$(cat "$private/pods.unready" 2>/dev/null)" '
    $1 == "since" && !index(before, $2) && (uids == "all" || index(uids, $2)) { print $3 " is not ready"; code = 1 }
    END { exit code }'
