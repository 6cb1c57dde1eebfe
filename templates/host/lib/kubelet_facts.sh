{% include "host/lib/certificate.sh" %}
{% include "host/lib/kubeconfig.sh" %}
# kubelet_facts UNIT: which runtime this host's kubelet uses, and which Node it is. Only the named settings leave the host.
kubelet_facts() {
    settings=$(kubelet_settings "$1")
    [ -n "$settings" ] || return 0
    kubelet_endpoint | fact kubelet_endpoint
    kubelet_flag hostname-override | fact kubelet_name
    kubeconfig=$(kubelet_flag kubeconfig)
    kubeconfig=${kubeconfig:-/etc/kubernetes/kubelet.conf}
    if [ -r "$kubeconfig" ] && command -v openssl >/dev/null; then
        pem=$(kubeconfig_file client-certificate)
        [ -n "$pem" ] || return 0
        echo "$pem" | certificate "$kubeconfig" | fact kubelet_certificate
        echo "$pem" | SSL_CERT_FILE=/dev/null openssl x509 -noout -subject 2>/dev/null | fact kubelet_subject
    fi
}
# kubelet_settings UNIT: the command line of the running kubelet, or else the text of its unit and environment files.
# A kubelet in another network namespace belongs to a cluster that runs in containers here.
kubelet_settings() {
    # shellcheck disable=SC2013 # these paths have no blanks
    for comm in $(grep -lsx kubelet /proc/[0-9]*/comm); do
        if [ "${comm%/comm}/ns/net" -ef /proc/self/ns/net ]; then
            tr '\0' ' ' 2>/dev/null <"${comm%/comm}/cmdline" && return
        fi
    done
    unit_text=$(systemctl show --property=ExecStart,Environment,EnvironmentFiles -- "$1" 2>/dev/null)
    echo "$unit_text"
    echo "$unit_text" | sed -n 's/^EnvironmentFiles*=\([^ ]*\).*/\1/p' | while read -r file; do
        grep -sv '^ *#' "$file"
    done
}
kubelet_flag() { # NAME: its last value. A value that names a variable is unknown.
    echo "$settings" | grep -oE -e "--$1[= ][^ \"';]+" | tail -n 1 | sed "s/^--$1.//" | grep -vF '$'
}
kubelet_endpoint() { # a flag overrides the configuration file; `docker` is dockershim, until Kubernetes 1.23
    if [ "$(kubelet_flag container-runtime)" = docker ]; then
        echo docker
    elif ! kubelet_flag container-runtime-endpoint; then
        grep -sho 'containerRuntimeEndpoint"*:[^,]*' "$(kubelet_flag config)"
    fi
}
