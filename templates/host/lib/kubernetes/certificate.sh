# certificate PATH [PEM]: describes the certificate PEM, or else the one in the file PATH, as one tab-separated line:
# PATH, state, expiry, names, start and the host's time. The state is empty, `soon` (expires within 30 days), `expired`
# or `unread`.
certificate() (
    state='' start='' expiry='' names='' newline='
'
    details=$(x509 "$1" "${2-}" -dates -checkend 2592000 -text -certopt no_pubkey,no_sigdump) || state=soon
    case $details in
    *notAfter=*) expiry=${details#*notAfter=} ;;
    *) state=unread ;;
    esac
    case $details in *notBefore=*) start=${details#*notBefore=} ;; esac
    # A bundle may begin with a CA that is to take over later.
    case $details in *CA:TRUE*) [ "$(grep -c 'BEGIN CERTIFICATE' "$1")" -le 1 ] || start= ;; esac
    case $details in *'Subject Alternative Name'*) names=${details#*Subject Alternative Name*"$newline"} ;; esac
    if [ "$state" = soon ]; then x509 "$1" "${2-}" -checkend 0 >/dev/null || state=expired; fi
    # Of the text from a date on, and from the names on, only the first line counts.
    printf '%s\t%s\t%s\t%s\t' "$1" "$state" "${expiry%%"$newline"*}" "${names%%"$newline"*}"
    printf '%s\t%s\n' "${start%%"$newline"*}" "$(date +%s)"
)
x509() { # PATH PEM OPTION...: OpenSSL 3.0 takes six times as long if it loads the system's CAs.
    x509_path=$1 x509_text=$2
    shift 2
    if [ -n "$x509_text" ]; then
        echo "$x509_text" | SSL_CERT_FILE=/dev/null openssl x509 -noout "$@"
    else
        SSL_CERT_FILE=/dev/null openssl x509 -noout -inform PEM -in "$x509_path" "$@"
    fi 2>/dev/null
}
