# node_facts: reports the health of this host's kubelet and container runtimes, and sets `hung` to the runtimes that do not
# respond. A service that is down is not queried, because the query might start it.
node_facts() {
    fact runtime_units systemctl show --property=Id,LoadState,ActiveState -- \
        docker.service containerd.service crio.service 2>/dev/null
    fact boot_times systemctl show \
        --property=FirmwareTimestampMonotonic,UserspaceTimestampMonotonic,FinishTimestampMonotonic 2>/dev/null
    hung=$(
        print_if_hung docker /run/docker.sock docker info &
        print_if_hung containerd /run/containerd/containerd.sock ctr version &
        print_if_hung crio /run/crio/crio.sock crictl -r unix:///run/crio/crio.sock version &
        wait
    )
    fact hung_runtimes printf %s "$hung"
    fact pods_run_on runtimes_with_running_pods
    fact pods_ran_on runtimes_with_stored_pods
    # kubelet's health port is 127.0.0.1:10248, or 0100007F:2808 in hex (Kubernetes, KubeletConfiguration, healthzPort).
    if command -v curl >/dev/null && grep -qE '^ *[0-9]+: 0100007F:2808 [0-9A-F]+:[0-9A-F]+ 0A ' /proc/net/tcp; then
        { curl -q --silent --noproxy '*' --max-time 3 http://127.0.0.1:10248/healthz || echo "no response"; } | fact kubelet_health
    fi
}
# print_if_hung NAME SOCKET COMMAND...: prints NAME if its unit is active but COMMAND takes over 7 s. A runtime that is
# merely busy takes a few seconds.
print_if_hung() {
    name=$1 socket=$2
    shift 2
    [ -S "$socket" ] || return 0
    command -v "$1" >/dev/null || return 0
    systemctl is-active --quiet "$name.service" 2>/dev/null || return 0
    timeout 7 "$@" >/dev/null 2>&1
    case $? in 124 | 143) echo "$name" ;; esac # the exit codes of GNU's and BusyBox's timeout
}
# The next two functions print the runtimes that run pods, and those that have pods on disk. In containerd, Kubernetes'
# containers are in the namespace k8s.io; Docker's own containerd uses a different one. In Docker, their names start
# with k8s_.
runtimes_with_running_pods() {
    set -- /run/containerd/io.containerd.runtime.*/k8s.io/*
    if [ -e "$1" ]; then echo containerd; fi
    case $hung in *docker*) return 0 ;; esac
    if [ -S /run/docker.sock ] && systemctl is-active --quiet docker.service 2>/dev/null; then
        if [ -n "$(timeout 5 docker ps --quiet --filter name=k8s_ 2>/dev/null)" ]; then echo docker; fi
    fi
}
runtimes_with_stored_pods() {
    set -- /var/lib/containerd/io.containerd.grpc.v1.cri/sandboxes/*
    if [ -e "$1" ]; then echo containerd; fi
    if grep -qs '"Name":"/k8s_' /var/lib/docker/containers/*/config.v2.json; then echo docker; fi
}
