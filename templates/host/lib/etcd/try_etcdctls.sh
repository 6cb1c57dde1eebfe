{% include "host/lib/etcd/etcd_tools.sh" %}
# try_etcdctls ARGUMENT...: runs each working etcdctl against CLIENT_URL, until one succeeds. Fails if none does.
try_etcdctls() (
    set -- --endpoints "$client_url" ${client_ca:+--cacert "$client_ca" --cert "$peer_cert" --key "$peer_key"} "$@"
    paths=$(find_etcdctls "$member")
    [ -n "$paths" ] || exit 1
    printf '%s\n' "$paths" | {
        while IFS= read -r etcdctl; do
            if ETCDCTL_API=3 "$etcdctl" "$@" </dev/null; then exit 0; fi
        done
        exit 1
    }
)
