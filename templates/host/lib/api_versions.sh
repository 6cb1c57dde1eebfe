# versions_of GROUP: prints the path of each version of an API group, using the caller's `api_request PATH`. A kind may be
# in any version: Gateway API, Cilium and Prometheus have kinds that their preferred version lacks.
versions_of() {
    [ -n "$1" ] || { echo /api/v1; return; }
    api_request "/apis/$1" | tr -d ' \n' | grep -o '"groupVersion":"[a-z0-9./-]*"' | sed 's,.*:"\(.*\)",/apis/\1,' | grep . ||
        echo "/apis/$1/v1"
}
