# Limits how long stateless pods can keep a kubelet or an API server down. Needs the variable `chosen`, with the UIDs of
# pods that count as stateful although the host sees neither an identity nor a volume.
{% include "host/lib/services/stop_containers.sh" %}
{% include "host/lib/kubernetes/describe_pods.sh" %}
stateless_pods() { # POD_UID...
    describe_pods "$@" | awk '$2 == "no" && $5 == "-" { print $1 }' | except_pods "$(printf '%s\n' $chosen)"
}
stop_pods_promptly() { stop_pods "$1" "$(stateless_pods $1)"; } # POD_UIDS, one on each line
