{% include "host/lib/etcd/etcd_tools.sh" %}
# try_etcdctls ARGUMENT...: runs each working etcdctl against CLIENT_URL, until one succeeds. Fails if none does.
try_etcdctls() (
    call() {
        ETCDCTL_API=3 "$etcdctl" --endpoints "$client_url" \
            ${client_ca:+--cacert "$client_ca" --cert "$peer_cert" --key "$peer_key"} "$@" </dev/null
    }
    paths=$(find_etcdctls "$member")
    if [ -z "$paths" ]; then
        why_no_etcdctl "$member" >&2
        exit 1
    fi
    printf '%s\n' "$paths" | {
        while IFS= read -r etcdctl; do
            # `snapshot save` has no time limit, and tries to connect for ever. This request has one.
            case $(call --command-timeout 10s endpoint status 2>&1) in
            *'deadline exceeded'*)
                echo "etcdctl cannot connect to $client_url" >&2
                exit 1
                ;;
            esac
            if call "$@"; then exit 0; fi
        done
        exit 1
    }
)
