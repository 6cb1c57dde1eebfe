# Exits 0 if no pod container on this master is older than the restored etcd or API server.
# values: state
{% include "host/lib/kubernetes/pods.sh" %}
containers_older_than "$(restored_at "$state")" | {
    code=0
    while read -r _ _ pod _; do
        echo "$(pod_name "$pod") is older than the restored cluster"
        code=1
    done
    exit $code
}
