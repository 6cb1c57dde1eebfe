{% include "host/lib/services/runtime_is_up.sh" %}
ask_runtime() { # RUNTIME ARGUMENT...: runs the runtime's client, for `runtime_timeout_s` at most.
    case $1 in
    docker) shift && timeout "${runtime_timeout_s:-5}" docker "$@" ;;
    crio) shift && timeout "${runtime_timeout_s:-5}" crictl -r unix:///run/crio/crio.sock "$@" ;;
    containerd) shift && timeout "${runtime_timeout_s:-5}" ctr -n k8s.io "$@" ;;
    esac
} </dev/null 2>/dev/null
find_runtimes() { # Sets `runtimes` to those that respond. One that hangs would cost a timeout for every container.
    runtimes=''
    if runtime_is_up dockerd docker /run/docker.sock; then add_runtime docker; fi
    if runtime_is_up crio crictl /run/crio/crio.sock; then add_runtime crio; fi
    if runtime_is_up containerd ctr /run/containerd/containerd.sock; then add_runtime containerd; fi
}
add_runtime() { if ask_runtime "$1" version >/dev/null; then runtimes="$runtimes $1"; fi; }

# inspect_container ID: prints what the runtimes know about the container. That includes its environment, which must not
# leave the host.
inspect_container() (
    for runtime in $runtimes; do
        if [ "$runtime" = containerd ]; then
            info=$(ask_runtime containerd containers info "$1") || continue
            # containerd reports kubelet's request in base64.
            echo "$info" | sed -n 's/^ *"value": "\(.*\)".*/\1/p' | while read -r value; do echo "$value" | base64 -d; done
            echo "$info"
        else
            ask_runtime "$runtime" inspect "$1"
        fi
    done 2>/dev/null
)
# container_settings ID: prints lines of KEY VALUE, with the same keys for every runtime. Only `mount` can repeat.
container_settings() {
    inspect_container "$1" | grep -aoE '"[A-Za-z._]+": ?"[^"\\ ]+"' | awk -F '"' '
        function first(key) { if (!seen[key]++) print key, $4 }
        $2 == "io.kubernetes.container.name" { first("container") }
        $2 == "io.kubernetes.pod.namespace" { first("namespace") }
        $2 == "io.kubernetes.pod.name" { first("name") }
        $2 ~ /io\.kubernetes\.pod\.terminationGracePeriod$/ && $4 ~ /^(0|[1-9][0-9]*)$/ { first("grace") }
        $2 ~ /^(S|org\.opencontainers\.image\.s)topSignal$/ && $4 ~ /^[A-Za-z0-9][A-Za-z0-9+-]*$/ { first("signal") }
        $2 ~ /^([Ii]mage|user_specified_image)$/ && $4 !~ /^(sha256:)?[0-9a-f]+$/ { first("image") }
        $2 ~ /^(host_path|hostPath|Source)$/ { print "mount", $4 }'
}
