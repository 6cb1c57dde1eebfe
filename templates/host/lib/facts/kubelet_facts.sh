{% include "host/lib/kubernetes/certificate.sh" %}
{% include "host/lib/kubernetes/kubeconfig.sh" %}
{% include "host/lib/kubernetes/disk_pressure.sh" %}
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
        fact kubelet_endpoint kubelet_endpoint
        fact kubelet_name print_if_set "$node_name"
        pod_path_fact
        image_gc_facts
        if [ -n "$kubelet_words" ]; then restart_facts "$1"; fi
        fact kubelet_missing missing_kubelet_files
        kubelet_certificate_facts
        fact kubelet_authorities kubelet_authorities 2>/dev/null
    }
}
restart_facts() { # UNIT: reports what decides whether a restart of the running kubelet harms its pods.
    fact kubelet_full_disks full_disks
    if [ -z "$kubelet_config" ] || [ -r "$kubelet_config" ]; then
        fact kubelet_status_gate kubelet_setting ChangeContainerStatusOnKubeletRestart
    fi
    if runs_installed_program "$1"; then fact kubelet_is_current echo yes; fi
}
runs_installed_program() ( # UNIT: fails if its program has been replaced since it started, or is a wrapper.
    shown=$(systemctl show --property=MainPID,ExecStart -- "$1" 2>/dev/null)
    pid=${shown#*MainPID=}
    program=${shown#*path=}
    [ "/proc/${pid%%[!0-9]*}/exe" -ef "${program%% ;*}" ]
)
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
kubelet_unit_settings() { # UNIT: prints the unit's command and environment.
    unit_text=$(systemctl show --property=ExecStart,Environment,EnvironmentFiles -- "$1" 2>/dev/null)
    echo "$unit_text"
    # Print each environment file without its comments.
    echo "$unit_text" | sed -n 's/^EnvironmentFiles*=\([^ ]*\).*/\1/p' | while read -r file; do
        grep -sv '^ *#' "$file"
    done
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
    fact image_disk df -P -k "$(image_store)" 2>/dev/null
}
