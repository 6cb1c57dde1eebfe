{% include "host/lib/etcd/fetch.sh" %}
# query_client METHOD PATH [BODY]: sends a request to the etcd member's client port, and prints the response.
# The global $client_cert is sometimes a server certificate that etcd rejects from a client. The fallback is the peer
# certificate, because every peer is both a server and a client.
query_client() {
    reply=$(fetch "$1" "$client_url$2" "$client_address" "$client_ca" "$client_cert" "$client_key" "${3-}" 2>/dev/null)
    code=$?
    # Another certificate would not help if nothing listens (7), or after a timeout (28).
    if [ -z "$reply" ] && [ "$code" != 7 ] && [ "$code" != 28 ]; then
        reply=$(fetch "$1" "$client_url$2" "$client_address" "$client_ca" "$peer_cert" "$peer_key" "${3-}" 2>/dev/null)
    fi
    if is_not_found "$reply"; then
        # Before etcd 3.4, the gateway has another prefix.
        case $2 in /v3/*) reply=$(query_client "$1" "/v3alpha/${2#/v3/}" "${3-}") ;; esac
    fi
    printf '%s\n' "$reply"
}

query_health() { # Reports whether the member has a quorum, regardless of alarms.
    health=$(query_client GET '/health?exclude=NOSPACE&exclude=CORRUPT')
    case $health in
    *'{"health":"false"}'*) # etcd before 3.4.16 cannot exclude alarms. A successful read also proves a quorum.
        # Read an arbitrary key (AA== is a zero byte in base64). fetch_s is the request's timeout in seconds.
        range=$(fetch_s=2 && query_client POST /v3/kv/range '{"key":"AA=="}')
        # A response with a header means that the read succeeded. Report it as a healthy /health response.
        case $range in *'"header"'*) health=$(printf 'HTTP/1.0 200 OK\r\n\r\n{"health":"true"}') ;; esac
        ;;
    esac
    printf '%s\n' "$health"
}

query_alarms() { # STATUS: lists the alarms if that response is from an etcd before 3.4, whose status omits them.
    case $1 in
    *'"version":"3.'[23].*) (fetch_s=2 && query_client POST /v3/maintenance/alarm '{"action":"GET"}') ;;
    esac
}

query_kube_system() { # PREFIX: reads the kube-system namespace from the member's local store.
    key=$(printf '%s/namespaces/kube-system' "$1" | base64 | tr -d '\n')
    query_client POST /v3/kv/range "{\"key\":\"$key\",\"serializable\":true}"
}

query_master_leases() { # PREFIX [SERIALIZABLE]: reads the key that each API server names after its address.
    from=$(printf '%s/masterleases/' "$1" | base64 | tr -d '\n')
    to=$(printf '%s/masterleases0' "$1" | base64 | tr -d '\n') # `0` follows `/` in ASCII, so this ends the range.
    # With `keys_only`, etcd 3.7 leaves out the lease.
    query_client POST /v3/kv/range "{\"key\":\"$from\",\"range_end\":\"$to\",\"serializable\":${2-false}}"
}
