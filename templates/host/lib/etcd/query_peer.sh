{% include "host/lib/etcd/fetch.sh" %}
# query_peer PATH [BODY]: prints the member's response on its peer port, or nothing. Exits with curl's exit code.
# etcd disconnects a peer whose certificate is not valid for its source address (etcd 3.5,
# client/pkg/transport/listener_tls.go, checkCertSAN). So if the member refuses a connection from loopback, it is
# queried again at the host in its peer URL.
query_peer() (
    path=$1 body=${2-}
    query_at() { fetch GET "$peer_url$path" "$1" "$peer_ca" "$peer_cert" "$peer_key" "$body" 2>/dev/null; }
    refused_loopback() {
        case $code in 7 | 28) return 1 ;; esac # Nothing listens, or the query timed out.
        case $peer_url in https://*) ;; *) return 1 ;; esac
        [ "$peer_address" = 127.0.0.1 ]
    }
    reply=$(query_at "$peer_address")
    code=$?
    if [ -z "$reply" ] && refused_loopback; then
        name=${peer_url#https://} # HOST:PORT
        name=${name%:*} # HOST
        name=${name#\[} # An IPv6 address is in brackets; this line and the next remove them.
        reply=$(query_at "${name%\]}")
        if [ -n "$reply" ]; then code=0; fi
    fi
    printf %s "$reply"
    exit "$code"
)
