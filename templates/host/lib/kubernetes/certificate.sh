# certificate PATH: describes the certificate on standard input as one tab-separated line: PATH, state, expiry and names.
# The state is empty, `soon` (expires within 30 days), `expired` or `unread`.
certificate() (
    text=$(cat) state=
    export SSL_CERT_FILE=/dev/null # OpenSSL 3.0 takes six times as long if it loads the system's CAs.
    details=$(echo "$text" | openssl x509 -noout -enddate -checkend 2592000 -text 2>/dev/null) || state=soon
    case $details in
    *notAfter=*)
        # `expiry` is the text from the date on; only its first line is printed. `names` is the line with the
        # alternative names.
        expiry=${details#*notAfter=} names=$(echo "$details" | sed -n '/Subject Alternative Name/{n;p;}')
        if [ "$state" = soon ]; then
            echo "$text" | openssl x509 -noout -checkend 0 >/dev/null 2>&1 || state=expired
        fi
        ;;
    *) state=unread expiry= names= ;;
    esac
    printf '%s\t%s\t%s\t%s\n' "$1" "$state" "${expiry%%
*}" "$names"
)
