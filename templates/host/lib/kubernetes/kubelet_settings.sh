# Reads kubelet's flags and configuration. `settings` has its command line.
# running_kubelet: prints the command line of the running kubelet, with one word on each line.
# A kubelet in another network namespace belongs to a different cluster, which runs in containers on this host.
running_kubelet() {
    # shellcheck disable=SC2013 # these paths contain no spaces
    for comm in $(grep -lsx kubelet /proc/[0-9]*/comm); do
        if [ "${comm%/comm}/ns/net" -ef /proc/self/ns/net ]; then # Compare /proc/PID/ns/net with our own.
            command_line=$(tr '\0' '\n' 2>/dev/null <"${comm%/comm}/cmdline")
            # Another query runs `kubelet --version` at the same time. Once that has exited, its command line is empty.
            case $command_line in '' | *--version) continue ;; esac
            echo "$command_line"
            return
        fi
    done
}
kubelet_flags() { # Prints each flag that has a value on its own line.
    echo "$settings" | grep -oE -e "--[a-z-]+(=| [^- \"';])[^ \"';]*"
}
# shellcheck disable=SC2034 # a script may need only some of the flags
read_kubelet_flags() { # Sets a variable to the last value of each flag. A value that refers to a variable is unknown.
    kubelet_config='' drop_ins='' kubeconfig='' node_name='' runtime_kind='' endpoint='' pod_path='' gc_percent=''
    bootstrap_kubeconfig='' root_dir=/var/lib/kubelet
    while IFS= read -r flag; do
        value=${flag#*[= ]}
        case $value in '') continue ;; *'$'*) value= ;; esac
        case ${flag%%[= ]*} in
        --config) kubelet_config=$value ;;
        --config-dir) drop_ins=$value ;;
        --kubeconfig) kubeconfig=$value ;;
        --bootstrap-kubeconfig) bootstrap_kubeconfig=$value ;;
        --hostname-override) node_name=$value ;;
        --container-runtime) runtime_kind=$value ;;
        --container-runtime-endpoint) endpoint=$value ;;
        --pod-manifest-path) pod_path=$value ;;
        --root-dir) root_dir=$value ;;
        --image-gc-high-threshold) gc_percent=$value ;;
        esac
    done
}
# kubelet_endpoint: prints the runtime endpoint, from a flag or else from the configuration file. `docker` means
# dockershim, up to Kubernetes 1.23.
kubelet_endpoint() {
    if [ "$runtime_kind" = docker ]; then
        echo docker
    elif [ -n "$endpoint" ]; then
        echo "$endpoint"
    else
        grep -sho 'containerRuntimeEndpoint"*:[^,]*' "$kubelet_config"
    fi
}
kubelet_configuration() { # Prints the configuration file and its drop-ins, without comments and quotes.
    cat "$kubelet_config" "${drop_ins:-/dev/null}"/*.conf 2>/dev/null | sed "s/#.*//; s/[\"'[:cntrl:]]//g"
}
kubelet_setting() { # KEY: prints its last value, in YAML or JSON.
    kubelet_configuration | grep -oE "(^|[ ,{])$1 *: *[^ ,}]+" | sed -n '$s/^[^:]*: *//p'
}
image_store() { # Prints the runtime's directory.
    case $(kubelet_endpoint) in
    *docker*) echo /var/lib/docker ;;
    *crio*) echo /var/lib/containers/storage ;;
    *) echo /var/lib/containerd ;;
    esac
}
