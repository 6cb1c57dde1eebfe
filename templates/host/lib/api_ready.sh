{% include "host/lib/readyz.sh" %}
{% include "host/lib/api_client.sh" %}
# await_api SECONDS ADDRESS...: whether the API server on this host is ready within that time; prints its last answer.
# If it says so only after a login, and this host has none that works, its refusal must suffice. The proof then names it
# as not asked. Ask slowly: the API server needs the processor for its start.
await_api() (
    give_up=$(($(date +%s) + $1))
    shift
    until find_api "$port" "$@"; [ "$ready" = ok ] || wants_login || [ "$(date +%s)" -ge "$give_up" ]; do sleep 0.7; done
    if wants_login && log_in "$private"; then
        answer=$(ask /readyz)
        code=$?
        case $answer in
        *'"Unauthorized"'*) ;; # that says nothing about the server
        *) is_tls_error "$code" || ready=$(printf %s "$answer" | sed '/^\[+\]/d') ;;
        esac
    fi
    printf %s "$ready"
    [ "$ready" = ok ] || is_unauthorized
)
