{% include "host/lib/kubernetes/certificate.sh" %}
{% include "host/lib/kubernetes/kubeconfig.sh" %}
# kubelet_facts UNIT: reports kubelet's runtime and Node name. Only the settings named here leave the host.
kubelet_facts() {
    settings=$(kubelet_settings "$1")
    [ -n "$settings" ] || return 0
    kubelet_endpoint | fact kubelet_endpoint
    kubelet_flag hostname-override | fact kubelet_name
    pod_path_fact
    image_gc_facts
    kubeconfig=$(kubelet_flag kubeconfig)
    kubeconfig=${kubeconfig:-/etc/kubernetes/kubelet.conf}
    if [ -r "$kubeconfig" ] && command -v openssl >/dev/null; then
        pem=$(kubeconfig_file client-certificate)
        [ -n "$pem" ] || return 0
        echo "$pem" | certificate "$kubeconfig" | fact kubelet_certificate
        echo "$pem" | SSL_CERT_FILE=/dev/null openssl x509 -noout -subject 2>/dev/null | fact kubelet_subject
    fi
}
# kubelet_settings UNIT: prints the command line of the running kubelet, or else its unit and environment files.
# A kubelet in another network namespace belongs to a different cluster, which runs in containers on this host.
kubelet_settings() {
    # shellcheck disable=SC2013 # these paths contain no spaces
    for comm in $(grep -lsx kubelet /proc/[0-9]*/comm); do
        if [ "${comm%/comm}/ns/net" -ef /proc/self/ns/net ]; then # Compare /proc/PID/ns/net with our own.
            tr '\0' ' ' 2>/dev/null <"${comm%/comm}/cmdline" && return
        fi
    done
    unit_text=$(systemctl show --property=ExecStart,Environment,EnvironmentFiles -- "$1" 2>/dev/null)
    echo "$unit_text"
    # Print each environment file without its comments.
    echo "$unit_text" | sed -n 's/^EnvironmentFiles*=\([^ ]*\).*/\1/p' | while read -r file; do
        grep -sv '^ *#' "$file"
    done
}
kubelet_flag() { # NAME: prints the flag's last value. Fails if it is missing or refers to a variable.
    echo "$settings" | grep -oE -e "--$1[= ][^ \"';]+" | tail -n 1 | sed "s/^--$1.//" | grep -vF '$'
}
# kubelet_endpoint: prints the runtime endpoint, from a flag or else from the configuration file. `docker` means
# dockershim, up to Kubernetes 1.23.
kubelet_endpoint() {
    if [ "$(kubelet_flag container-runtime)" = docker ]; then
        echo docker
    elif ! kubelet_flag container-runtime-endpoint; then
        grep -sho 'containerRuntimeEndpoint"*:[^,]*' "$(kubelet_flag config)"
    fi
}
kubelet_setting() { # KEY: prints the last value in the configuration file and its drop-ins, in YAML or JSON.
    drop_ins=$(kubelet_flag config-dir)
    cat "$(kubelet_flag config)" "${drop_ins:-/dev/null}"/*.conf 2>/dev/null | sed 's/#.*//' | tr -d "\"'\r" |
        grep -oE "(^|[ ,{])$1 *: *[^ ,}]+" | tail -n 1 | sed 's/^[^:]*: *//'
}
# pod_path_fact: reports kubelet's static pod directory, but only if it is known to be unset or to differ from
# MANIFESTS.
pod_path_fact() {
    [ -n "$manifests" ] || return 0
    pod_path=$(kubelet_flag pod-manifest-path) || pod_path=$(kubelet_setting staticPodPath)
    kubelet_config=$(kubelet_flag config)
    case $pod_path in
    '') # An empty path is certain only if the configuration is readable and no flag has an unknown value.
        [ -r "$kubelet_config" ] || return 0
        if echo "$settings" | grep -q pod-manifest-path; then return 0; fi
        ;;
    /*) ;;
    *) pod_path=${kubelet_config%/*}/$pod_path ;; # A relative path starts at the configuration file.
    esac
    if [ "${pod_path%/}" != "$manifests" ] && ! [ "$pod_path" -ef "$manifests" ]; then
        echo "$pod_path" | fact kubelet_pod_path
    fi
}
image_gc_facts() { # Reports the disk that holds the images, and the usage at which kubelet deletes unused ones.
    [ -r "$(kubelet_flag config)" ] || return 0
    { kubelet_flag image-gc-high-threshold || kubelet_setting imageGCHighThresholdPercent; } | fact image_gc_percent
    case $(kubelet_endpoint) in
    *docker*) store=/var/lib/docker ;;
    *crio*) store=/var/lib/containers/storage ;;
    *) store=/var/lib/containerd ;;
    esac
    df -P -k "$store" 2>/dev/null | fact image_disk
}
