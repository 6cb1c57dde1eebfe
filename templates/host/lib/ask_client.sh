{% include "host/lib/fetch.sh" %}
# ask_client METHOD PATH [BODY]: the member's answer on its client port. A server's certificate may not be valid for a
# client; the peers' certificate is, because each peer is both.
ask_client() {
    found=$(fetch "$1" "$client_url$2" "$client_address" "$client_ca" "$client_cert" "$client_key" "${3-}" 2>/dev/null)
    code=$?
    [ -n "$found" ] || [ "$code" = 28 ] || # it did not answer in time, and will not for another certificate
        found=$(fetch "$1" "$client_url$2" "$client_address" "$client_ca" "$peer_cert" "$peer_key" "${3-}" 2>/dev/null)
    printf '%s\n' "$found"
}
# whether a quorum answers through the member: an alarm says nothing about that
ask_health() {
    health=$(ask_client GET '/health?exclude=NOSPACE&exclude=CORRUPT')
    case $health in *'{"health":"false"}'*) # before 3.4.16 etcd excludes no alarm; a read needs a quorum, too
        case $(fetch_s=2 && ask_client POST /v3/kv/range '{"key":"AA=="}') in *'"header"'*)
            health=$(printf 'HTTP/1.0 200 OK\r\n\r\n{"health":"true"}') ;;
        esac ;;
    esac
    printf '%s\n' "$health"
}

ask_kube_system() { # PREFIX: the namespace as the member's own store has it
    key=$(printf '%s/namespaces/kube-system' "$1" | base64 | tr -d '\n')
    ask_client POST /v3/kv/range "{\"key\":\"$key\",\"serializable\":true}"
}
