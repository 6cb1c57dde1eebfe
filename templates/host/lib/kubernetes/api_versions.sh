# versions_of GROUP: prints the path of each version of an API group, using the caller's `api_request PATH`. All
# versions are needed, because Gateway API, Cilium and Prometheus have kinds that their preferred version lacks.
versions_of() {
    [ -n "$1" ] || { echo /api/v1; return; }
    # Turn each "groupVersion":"GROUP/VERSION" into /apis/GROUP/VERSION. If there is none, assume v1.
    api_request "/apis/$1" | tr -d ' \n' | grep -o '"groupVersion":"[a-z0-9./-]*"' | sed 's,.*:"\(.*\)",/apis/\1,' | grep . ||
        echo "/apis/$1/v1"
}
