{% include "host/lib/kubernetes/readyz.sh" %}
{% include "host/lib/kubernetes/api_client.sh" %}
# await_api SECONDS ADDRESS...: succeeds if the API server on this host is ready in time, and prints its last response.
# If /readyz requires credentials and this host's do not work, "Unauthorized" counts as ready. The final verification
# then reports the server as not checked. Polls slowly until the server responds, because it needs the CPU to start.
await_api() (
    deadline=$(($(date +%s) + $1))
    shift
    while :; do
        find_api "$port" "$@"
        if [ "$ready" = ok ] || needs_login || [ "$(date +%s)" -ge "$deadline" ]; then break; fi
        if [ -n "$ready" ]; then sleep 0.3; else sleep 0.7; fi
    done
    if needs_login && log_in "$private"; then
        response=$(readyz_with_login)
        code=$?
        case $response in
        *'"Unauthorized"'*) ;; # Rejected credentials say nothing about readiness.
        # Drop the passing checks, marked [+].
        *) is_tls_error "$code" || ready=$(printf %s "$response" | sed '/^\[+\]/d') ;;
        esac
    fi
    printf %s "$ready"
    [ "$ready" = ok ] || is_unauthorized
)
