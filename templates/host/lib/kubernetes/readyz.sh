# readyz PORT ADDRESS: prints the API server's response to /readyz without the passing checks, which are marked [+].
# Prints nothing if the server does not respond.
readyz() {
    case $2 in *:*) set -- "$1" "[$2]" ;; esac # An IPv6 address needs brackets.
    if command -v curl >/dev/null; then
        curl -q --noproxy '*' --silent --globoff --insecure --max-time 5 "https://$2:$1/readyz"
    else
        # The sed script drops the HTTP headers.
        printf 'GET /readyz HTTP/1.0\r\n\r\n' |
            timeout 5 openssl s_client -quiet -connect "$2:$1" 2>/dev/null | sed "1,/^$(printf '\r')\$/d"
    fi | sed '/^\[+\]/d'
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
