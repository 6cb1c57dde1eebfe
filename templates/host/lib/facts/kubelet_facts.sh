{% include "host/lib/kubernetes/certificate.sh" %}
{% include "host/lib/kubernetes/kubeconfig.sh" %}
# kubelet_facts UNIT: reports kubelet's arguments, runtime and Node name. Its environment never leaves the host.
kubelet_facts() {
    kubelet_words=$(running_kubelet)
    fact kubelet_arguments printf %s "$kubelet_words"
    if [ -n "$kubelet_words" ]; then
        settings=$(printf %s "$kubelet_words" | tr '\n' ' ')
    else
        settings=$(kubelet_unit_settings "$1")
        fact kubelet_units kubelet_unit_files /etc/systemd/system /run/systemd/system /lib/systemd/system /usr/lib/systemd/system
    fi
    [ -n "$settings" ] || return 0
    kubelet_flags | {
        read_kubelet_flags
        endpoint=$(kubelet_endpoint)
        fact kubelet_endpoint print_if_set "$endpoint"
        fact kubelet_name print_if_set "$node_name"
        pod_path_fact
        image_gc_facts
        fact kubelet_missing missing_kubelet_files
        kubelet_certificate_facts
        fact kubelet_authorities kubelet_authorities 2>/dev/null
    }
}
kubelet_unit_files() { # DIRECTORY...: prints the units that seem to start a kubelet, whatever the inventory calls it.
    for directory; do
        grep -lsE '^ExecStart=[^ ]*(kubelet|kublr)' "$directory"/*.service
        ls "$directory"/*kubelet*.service 2>/dev/null
    done
}
kubelet_authorities() { # Prints the CAs that kubelet trusts, unless its kubeconfig has several clusters.
    [ "$(kubeconfig_value server | grep -c .)" -le 1 ] || return 0
    kubeconfig_file certificate-authority | sed -n '/^-----BEGIN CERTIFICATE-----/,/^-----END CERTIFICATE-----/p'
}
missing_kubelet_files() { # Prints `kubeconfig` if kubelet has none and cannot get one, and `config` if it lacks that file.
    if is_missing "$kubeconfig" && ! [ -e "$bootstrap_kubeconfig" ]; then echo kubeconfig; fi
    if is_missing "$kubelet_config"; then echo config; fi
}
is_missing() { # PATH: fails for an unknown or relative path, and without root, who alone sees every file.
    case $1 in /*) [ "$(id -u)" = 0 ] && ! [ -e "$1" ] ;; *) false ;; esac
}
print_if_set() { if [ -n "$1" ]; then echo "$1"; fi; }
kubelet_certificate_facts() {
    kubeconfig=${kubeconfig:-/etc/kubernetes/kubelet.conf}
    if [ -r "$kubeconfig" ] && command -v openssl >/dev/null; then
        pem=$(kubeconfig_file client-certificate)
        [ -n "$pem" ] || return 0
        fact kubelet_certificate certificate "$kubeconfig" "$pem"
        fact kubelet_subject x509 "$kubeconfig" "$pem" -subject
    fi
}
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
kubelet_unit_settings() { # UNIT: prints the unit's command and environment.
    unit_text=$(systemctl show --property=ExecStart,Environment,EnvironmentFiles -- "$1" 2>/dev/null)
    echo "$unit_text"
    # Print each environment file without its comments.
    echo "$unit_text" | sed -n 's/^EnvironmentFiles*=\([^ ]*\).*/\1/p' | while read -r file; do
        grep -sv '^ *#' "$file"
    done
}
kubelet_flags() { # Prints each flag that has a value on its own line.
    echo "$settings" | grep -oE -e "--[a-z-]+(=| [^- \"';])[^ \"';]*"
}
read_kubelet_flags() { # Sets a variable to the last value of each flag. A value that refers to a variable is unknown.
    kubelet_config='' drop_ins='' kubeconfig='' node_name='' runtime_kind='' endpoint='' pod_path='' gc_percent=''
    bootstrap_kubeconfig=''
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
kubelet_setting() { # KEY: prints the last value in the configuration file and its drop-ins, in YAML or JSON.
    cat "$kubelet_config" "${drop_ins:-/dev/null}"/*.conf 2>/dev/null | sed "s/#.*//; s/[\"'[:cntrl:]]//g" |
        grep -oE "(^|[ ,{])$1 *: *[^ ,}]+" | sed -n '$s/^[^:]*: *//p'
}
# pod_path_fact: reports kubelet's static pod directory, but only if it is known to be unset or to differ from
# MANIFESTS.
pod_path_fact() {
    [ -n "$manifests" ] || return 0
    pod_path=${pod_path:-$(kubelet_setting staticPodPath)}
    case $pod_path in
    '') # An empty path is certain only if the configuration is readable and no flag has an unknown value.
        [ -r "$kubelet_config" ] || return 0
        case $settings in *pod-manifest-path*) return 0 ;; esac
        ;;
    /*) ;;
    *) pod_path=${kubelet_config%/*}/$pod_path ;; # A relative path starts at the configuration file.
    esac
    if [ "${pod_path%/}" != "$manifests" ] && ! [ "$pod_path" -ef "$manifests" ]; then
        fact kubelet_pod_path echo "$pod_path"
    fi
}
image_gc_facts() { # Reports the disk that holds the images, and the usage at which kubelet deletes unused ones.
    [ -r "$kubelet_config" ] || return 0
    fact image_gc_percent print_if_set "${gc_percent:-$(kubelet_setting imageGCHighThresholdPercent)}"
    case $endpoint in
    *docker*) store=/var/lib/docker ;;
    *crio*) store=/var/lib/containers/storage ;;
    *) store=/var/lib/containerd ;;
    esac
    fact image_disk df -P -k "$store" 2>/dev/null
}
