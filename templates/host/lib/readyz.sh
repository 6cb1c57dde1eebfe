# readyz PORT ADDRESS: what the API server there answers to /readyz, without the checks that pass; nothing if it does not
# answer.
readyz() {
    case $2 in *:*) set -- "$1" "[$2]" ;; esac # IPv6
    if command -v curl >/dev/null; then
        curl -q --noproxy '*' --silent --globoff --insecure --max-time 5 "https://$2:$1/readyz"
    else
        printf 'GET /readyz HTTP/1.0\r\n\r\n' |
            timeout 5 openssl s_client -quiet -connect "$2:$1" 2>/dev/null | sed "1,/^$(printf '\r')\$/d"
    fi | sed '/^\[+\]/d'
}
find_api() { # PORT ADDRESS...: sets `address` to one that is ready, or else answers, and `ready` to its answer
    port=$1 ready=
    shift
    for candidate; do
        answer=$(readyz "$port" "$candidate")
        [ -n "$ready" ] && [ "$answer" != ok ] || ready=$answer address=$candidate
        [ "$ready" != ok ] || break
    done
}
# Whether `ready` is a refusal. "Unauthorized" comes from --anonymous-auth=false. "Forbidden" may last or not: each API
# server says it until it has read its roles.
is_unauthorized() { case $ready in *'"Unauthorized"'* | Unauthorized) ;; *) false ;; esac; }
wants_login() { case $ready in *'"Forbidden"'*) ;; *) is_unauthorized ;; esac; }
