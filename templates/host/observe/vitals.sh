# Tests what works on a control plane host: its links to its peers, etcd's disk, its API server, the address in its
# kubeconfigs, and the controllers. Leaves nothing on the host.
# values: [port] kubeconfig kubelet_kubeconfig [peers] [prefix] [member] addresses...
# values: [client_url] [client_address] [client_ca] [client_cert] [client_key] [peer_ca] [peer_cert] [peer_key]
# values: node kinds selection [pod_lists] [encrypts] [wal] [lease_prefix]
#   wal      the directory of the WAL, if the member responds
#   port     the API server's port, if it is to be tested
#   peers    lines of `URL ADDRESS [expected]`; an expected peer is known to listen
#   prefix   the prefix of the API server's keys, if the member is healthy
#   lease_prefix  the same prefix, on the one host that reads the API servers' leases
#   member   etcd's directory, if an etcdctl is to be found
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/facts/side_by_side.sh" %}
{% include "host/lib/etcd/etcd_tools.sh" %}
{% include "host/lib/etcd/query_client.sh" %}
{% include "host/lib/kubernetes/api_client.sh" %}
{% include "host/lib/kubernetes/api_trial.sh" %}
{% include "host/lib/etcd/sync_times.sh" %}
{% include "host/lib/etcd/master_leases.sh" %}
{% include "host/lib/kubernetes/unelected.sh" %}
{% include "host/lib/kubernetes/certificate.sh" %}
{% include "host/lib/kubernetes/readyz.sh" %}
accepts_connection() { # ADDRESS PORT: a member that hangs still does, but a firewall does not.
    case $1 in *:*) set -- "[$1]" "$2" ;; esac
    curl -q --noproxy '*' --silent --globoff --max-time 3 --output /dev/null --write-out '%{time_connect}' "http://$1:$2/" |
        grep -q '[1-9]'
}
try_peer() { # URL ADDRESS EXPECTED: prints `yes URL` or `no URL`, or nothing if it cannot tell.
    fetch_s=2
    response=$(fetch GET "$1/version" "$2" "$peer_ca" "$peer_cert" "$peer_key" 2>/dev/null)
    code=$?
    if [ -n "$response" ]; then
        echo "yes $1"
    elif [ -z "$3" ] && [ "$code" = 28 ]; then # a timeout
        echo "no $1"
    elif command -v curl >/dev/null; then
        if accepts_connection "$2" "${1##*:}"; then echo "yes $1"; else echo "no $1"; fi
    fi
}
read_object() { # KEY
    key=$(printf '%s/%s' "$prefix" "$1" | base64 | tr -d '\n')
    query_client POST /v3/kv/range "{\"key\":\"$key\",\"serializable\":true}"
}
has_wal() {
    set -- "$wal"/*.wal
    if [ -f "$1" ]; then echo yes; else echo no; fi
}
etcd_facts() {
    echo "$peers" | while read -r url address expected; do
        if [ -n "$url" ]; then try_peer "$url" "$address" "$expected" & fi
    done | fact peer_ports
    if [ -n "$wal" ]; then fact has_wal has_wal; fi
    if [ -n "$wal" ] && [ -n "$port" ]; then fact sync_times sync_times; fi
    if [ -n "$prefix" ]; then
        fact leases_read_at date +%s
        fact controller_manager_lease read_object leases/kube-system/kube-controller-manager
        fact scheduler_lease read_object leases/kube-system/kube-scheduler
        fact kubeadm_config read_object configmaps/kube-system/kubeadm-config
    fi
    if [ -n "$lease_prefix" ]; then master_lease_facts "$lease_prefix"; fi
    if [ -n "$member" ]; then find_etcdctls "$member" | head -n 1 | fact etcdctl; fi
}

try_endpoint() ( # KUBECONFIG: prints `yes` or `no`, the address of its only cluster, KUBECONFIG and curl's error.
    kubeconfig=$1
    url=$(kubeconfig_value server 2>/dev/null)
    case $url in *[[:space:]@]*) exit 0 ;; https://*) ;; *) exit 0 ;; esac
    target=${url#https://}
    target=${target%%/*}
    case ${target##*]} in *:*) ;; *) target=$target:443 ;; esac
    response=$(get_anonymously "${target##*:}" "$(echo "${target%:*}" | tr -d '[]')" /version --show-error 2>&1)
    case $response in
    *'curl: ('*) printf 'no %s %s\t%s\n' "$url" "$1" "$(printf '%s\n' "$response" | curl_error)" ;;
    '' | *'<html'*) echo "no $url $1" ;; # A load balancer without a server sends nothing, or a page.
    *) echo "yes $url $1" ;;
    esac
)
is_connected() { # PID: succeeds if one of its sockets is an established TCP connection, which has the state 01.
    { ls -l "/proc/$1/fd" && cat /proc/net/tcp /proc/net/tcp6; } 2>/dev/null | awk '
        /socket:/ { own[$NF] = 1 }
        $4 == "01" && own["socket:[" $10 "]"] { found = 1; exit }
        END { exit !found }'
}
connected_processes() { # Even a controller that waits for its lease stays connected to an API server.
    control_plane_by_name | while read -r pid _ name; do
        # The kernel's table can miss a line while it changes.
        if [ "$name" = kube-apiserver ] || is_connected "$pid" || is_connected "$pid"; then echo "$name"; fi
    done
}
login_facts() (
    log_in /run 2>/dev/null || exit 0
    try_api
)
endpoint_facts() {
    if [ "$ready" = ok ] || needs_login; then
        { try_endpoint "$kubeconfig" & try_endpoint "$kubelet_kubeconfig"; } | sort | fact endpoints
    fi
    fact processes connected_processes
    fact unelected unelected_controllers
}
api_facts() { # ADDRESS...
    [ -n "$port" ] || return 0
    { command -v curl || command -v openssl; } >/dev/null || return 0
    find_api "$port" "$@"
    if needs_login; then
        ready=$(log_in /run 2>/dev/null && readyz_with_login) || ready=Unauthorized
    fi
    if ! needs_login; then printf %s "$ready" | sed '/^\[+\]/d' | head -c 2000 | fact api_readiness; fi
    case $ready in
    '' | *'[-]etcd'*) ;; # Each request would only wait.
    *) side_by_side endpoint_facts login_facts ;;
    esac
    pem=$(kubeconfig_file client-certificate 2>/dev/null)
    if [ -n "$pem" ]; then fact login_certificate certificate "$kubeconfig" "$pem"; fi
}

control_plane_processes() { # Prints PID NAME.
    pids_named 'etcd$|kube-apiserver|kube-controller|kube-scheduler' | while read -r pid; do
        if [ "$(cat "/proc/$pid/comm")" = etcd ]; then name=etcd; else name=$(component_of "$pid"); fi
        if [ -n "$name" ]; then echo "$pid $name"; fi
    done 2>/dev/null
}

deleted_mounts() { # Prints NAME ROOT. A mounted file does not count, because editors replace a file by renaming.
    echo "$processes" | while read -r pid name; do
        grep -F '//deleted ' "/proc/$pid/mountinfo" | while read -r _ _ _ root mount_point _; do
            if [ -d "/proc/$pid/root$mount_point" ]; then echo "$name ${root%//deleted}"; fi
        done
    done 2>/dev/null
}

started_s() { # PID. Linux has 100 ticks a second.
    ticks=$(sed 's/.*) //' "/proc/$1/stat" | cut -d ' ' -f 20)
    boot_s=$(sed -n 's/^btime //p' /proc/stat)
    echo $((boot_s + ${ticks:-0} / 100))
}

# Prints NAME PID PATH for each CA or key that a process has read at its start, and that `put-back` has replaced since.
# The replaced file was written before that start, and renamed after it.
replaced_files() {
    echo "$processes" | while read -r pid name; do
        tr '\0' '\n' <"/proc/$pid/cmdline" |
            grep -E '^--([a-z-]*ca-?file|service-account-[a-z-]*key-file|encryption-provider-config)=/' |
            while IFS='=' read -r _ path; do
                for saved in "/proc/$pid/root${path%/*}"/.kr-*."${path##*/}"; do
                    [ -f "$saved" ] || continue
                    start_s=$(started_s "$pid")
                    written_s=$(stat -c %Y "$saved")
                    renamed_s=$(stat -c %Z "$saved")
                    if [ "$written_s" -le $((start_s + 1)) ] && [ "$start_s" -lt "$renamed_s" ]; then
                        echo "$name $pid $path"
                    fi
                done
            done
    done 2>/dev/null
}

processes=$(control_plane_processes)
if [ -n "$processes" ]; then
    fact deleted_mounts deleted_mounts
    fact replaced_files replaced_files
fi
side_by_side etcd_facts api_facts "$@"
