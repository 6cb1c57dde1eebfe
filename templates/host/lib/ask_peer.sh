{% include "host/lib/fetch.sh" %}
# ask_peer PATH [BODY]: the member's answer on its peer port; nothing if it gives none
# etcd hangs up on a peer whose certificate is not valid for the address that it comes from (etcd 3.5,
# client/pkg/transport/listener_tls.go, checkCertSAN). So a member that refuses loopback is asked at its peer URL.
ask_peer() (
    path=$1 body=${2-}
    ask_at() { fetch GET "$peer_url$path" "$1" "$peer_ca" "$peer_cert" "$peer_key" "$body" 2>/dev/null; }
    said=$(ask_at "$peer_address")
    code=$?
    [ -n "$said" ] || case $code/$peer_address/$peer_url in
    7/* | 28/*) ;; # nobody listens, or it is silent
    */127.0.0.1/https://*)
        name=${peer_url#https://} && name=${name%:*} && name=${name#\[}
        said=$(ask_at "${name%\]}")
        [ -z "$said" ] || code=0
        ;;
    esac
    printf %s "$said"
    exit "$code"
)
