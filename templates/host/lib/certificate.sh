# certificate PATH: path, state, end and names of the certificate on standard input, on one line, separated by tabs.
certificate() (
    text=$(cat) state=
    export SSL_CERT_FILE=/dev/null # OpenSSL 3.0 takes six times as long if it loads the system's authorities
    shown=$(echo "$text" | openssl x509 -noout -enddate -checkend 2592000 -text 2>/dev/null) || state=soon
    case $shown in
    *notAfter=*)
        ends=${shown#*notAfter=} names=$(echo "$shown" | sed -n '/Subject Alternative Name/{n;p;}')
        [ -z "$state" ] || echo "$text" | openssl x509 -noout -checkend 0 >/dev/null 2>&1 || state=expired
        ;;
    *) state=unread ends= names= ;;
    esac
    printf '%s\t%s\t%s\t%s\n' "$1" "$state" "${ends%%
*}" "$names"
)
