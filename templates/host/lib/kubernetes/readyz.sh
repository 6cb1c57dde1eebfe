{% include "host/lib/kubernetes/get_anonymously.sh" %}
# readyz PORT ADDRESS: prints the API server's response to /readyz without the passing checks, which are marked [+].
# Prints nothing if the server does not respond.
readyz() {
    readiness=$(get_anonymously "$1" "$2" /readyz)
    if may_lack_readyz "$readiness" && is_kubernetes_before 16 "$(get_anonymously "$1" "$2" /version)"; then
        readiness=$(get_anonymously "$1" "$2" /healthz)
    fi
    printf %s "$readiness" | sed '/^\[+\]/d'
}
readyz_with_login() { # Needs api_client.sh, and exits with curl's exit code.
    readiness=$(api_request /readyz) || return
    if may_lack_readyz "$readiness" && is_kubernetes_before 16 "$(api_request /version)"; then
        api_request /healthz
    else
        printf %s "$readiness"
    fi
}
may_lack_readyz() { # RESPONSE: before Kubernetes 1.16, the server forbids the unknown path, or lists the known ones.
    case $1 in *'"Forbidden"'* | *'"paths"'* | *'"NotFound"'* | '404 '*) return 0 ;; esac
    return 1
}
is_kubernetes_before() { # MINOR RESPONSE: succeeds if that response to /version names a release before 1.MINOR.
    minor=$(printf '%s\n' "$2" | sed -n 's/.*"gitVersion": *"v1\.\([0-9]*\)\..*/\1/p')
    [ -n "$minor" ] && [ "$minor" -lt "$1" ]
}
# find_api PORT ADDRESS...: sets `address` to an address at which the API server is ready, or else to one at which it
# responds. Sets `ready` to the response.
find_api() {
    readyz_port=$1 ready=
    shift
    for candidate; do
        readiness=$(readyz "$readyz_port" "$candidate")
        if [ -z "$ready" ] || [ "$readiness" = ok ]; then ready=$readiness address=$candidate; fi
        if [ "$ready" = ok ]; then break; fi
    done
}
# The next two functions test whether the response in `ready` is a refusal. "Unauthorized" comes from
# --anonymous-auth=false. "Forbidden" may be temporary: every API server responds with it until it has loaded its roles.
is_unauthorized() {
    case $ready in *'"Unauthorized"'* | Unauthorized) return 0 ;; esac
    return 1
}
needs_login() {
    case $ready in *'"Forbidden"'*) return 0 ;; esac
    is_unauthorized
}
