# control_plane_in_containers: prints PID START_TIME NAME for the first process of each running control plane container.
# Queries the container runtimes, so it finds a component even if the binary has an unusual name. Only such a binary can
# be missed if a runtime hangs. A runtime that is down is not queried, because using its socket would start it. The
# containerd that Docker starts for itself has a different socket, and is not queried.
control_plane_in_containers() {
    # Usually none is running, which one query shows.
    [ -n "$(container_pids 'kube-apiserver|kube-controller-manager|kube-scheduler')" ] || return 0
    for component in kube-apiserver kube-controller-manager kube-scheduler; do
        container_pids "$component" | while read -r pid; do
            start=$(start_time_of "$pid") && echo "$pid $start $component"
        done
    done
}
# container_pids NAME[|NAME...] [TIMEOUT_S]: prints the first process of each running kube-system container with such a
# name.
container_pids() {
    timeout_s=${2:-5}
    if runtime_is_up dockerd docker /run/docker.sock; then
        timeout "$timeout_s" docker ps -q --filter "name=^/?k8s_($1)_[^_]*_kube-system_" 2>/dev/null | while read -r id; do
            timeout "$timeout_s" docker top "$id" -o pid 2>/dev/null | { read -r _ && read -r pid && echo "$pid"; }
        done
    fi
    if runtime_is_up containerd ctr /run/containerd/containerd.sock; then
        containerd_pids "$1"
    fi
    if runtime_is_up crio crictl /run/crio/crio.sock; then
        cri="timeout $timeout_s crictl -r unix:///run/crio/crio.sock"
        $cri ps -q --state Running --name "^($1)\$" --label io.kubernetes.pod.namespace=kube-system 2>/dev/null | while read -r id; do
            $cri inspect "$id" 2>/dev/null | while read -r name pid; do
                if [ "$name" = '"pid":' ]; then echo "${pid%,}"; fi # the number without the JSON comma
            done
        done
    fi
}
containerd_pids() ( # NAME[|NAME...]
    filter="labels.\"io.kubernetes.container.name\"~=\"^($1)\$\",labels.\"io.kubernetes.pod.namespace\"==kube-system"
    ids=$(timeout "$timeout_s" ctr -n k8s.io containers list -q "$filter" 2>/dev/null)
    [ -n "$ids" ] || exit 0
    timeout "$timeout_s" ctr -n k8s.io tasks list 2>/dev/null | while read -r task pid state; do
        for id in $ids; do
            case "$task $state" in
            "$id RUNNING" | "$id CREATED") echo "$pid" ;; # A created task has a process, and is about to run.
            esac
        done
    done
)
{% include "host/lib/services/runtime_is_up.sh" %}
