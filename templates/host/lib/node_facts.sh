# node_facts: whether this host's kubelet and container runtime are well. Nothing that is down is asked: a question may
# start it. Sets `hung` to the runtimes that do not answer.
node_facts() {
    systemctl show --property=Id,LoadState,ActiveState -- docker.service containerd.service crio.service 2>/dev/null |
        fact runtime_units
    hung=$(
        hangs docker /run/docker.sock docker info &
        hangs containerd /run/containerd/containerd.sock ctr version &
        hangs crio /run/crio/crio.sock crictl -r unix:///run/crio/crio.sock version &
        wait
    )
    printf %s "$hung" | fact hung_runtimes
    runtimes_with_running_pods | fact pods_run_on
    runtimes_with_stored_pods | fact pods_ran_on
    # kubelet's own port for health checks (Kubernetes, KubeletConfiguration, healthzPort)
    ! command -v curl >/dev/null || ! grep -qE '^ *[0-9]+: 0100007F:2808 [0-9A-F]+:[0-9A-F]+ 0A ' /proc/net/tcp ||
        { curl -q --silent --noproxy '*' --max-time 3 http://127.0.0.1:10248/healthz || echo "no answer"; } | fact kubelet_health
}
hangs() { # NAME SOCKET QUESTION...: prints NAME if its unit runs and does not answer for 7 s: a busy one takes seconds
    name=$1 socket=$2
    shift 2
    [ -S "$socket" ] && command -v "$1" >/dev/null && systemctl is-active --quiet "$name.service" 2>/dev/null || return 0
    timeout 7 "$@" >/dev/null 2>&1
    case $? in 124 | 143) echo "$name" ;; esac # GNU's timeout, busybox's
}
# Kubernetes' containers are in containerd's namespace k8s.io; Docker's own containerd uses another. In Docker their names
# begin with k8s_.
runtimes_with_running_pods() {
    set -- /run/containerd/io.containerd.runtime.*/k8s.io/*
    [ ! -e "$1" ] || echo containerd
    case $hung in *docker*) return 0 ;; esac
    if [ -S /run/docker.sock ] && systemctl is-active --quiet docker.service 2>/dev/null; then
        [ -z "$(timeout 5 docker ps --quiet --filter name=k8s_ 2>/dev/null)" ] || echo docker
    fi
}
runtimes_with_stored_pods() {
    set -- /var/lib/containerd/io.containerd.grpc.v1.cri/sandboxes/*
    [ ! -e "$1" ] || echo containerd
    ! grep -qs '"Name":"/k8s_' /var/lib/docker/containers/*/config.v2.json || echo docker
}
