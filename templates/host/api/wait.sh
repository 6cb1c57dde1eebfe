# Gives the API server on this host a head start on the controllers. Never fails, because the controllers should start
# in any case.
# values: port seconds [overlaps] [private] [kubeconfig] addresses...
#   overlaps   not empty to wait only for the server's first response, and not until it is ready
#   private    a directory that holds the client's key while this script runs
# Without an API server, a controller-manager may exit, and a scheduler retries at ever longer intervals.
{% include "host/lib/kubernetes/await_ready.sh" %}
await_response() { # SECONDS ADDRESS...
    deadline=$(($(date +%s) + $1))
    shift
    until find_api "$port" "$@" && [ -n "$ready" ]; do
        [ "$(date +%s)" -lt "$deadline" ] || return 1
        if api_keeps_exiting; then return 1; fi
        sleep 0.2
    done
}
if [ -n "$overlaps" ]; then await=await_response; else await=await_ready; fi
"$await" "$seconds" "$@" || echo "the API server is not ready after $seconds s: the controllers start anyway"
