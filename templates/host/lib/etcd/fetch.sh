fetch_s=8 # the timeout of a request, in seconds; callers may change it
# fetch METHOD URL ADDRESS CA CERT KEY [BODY]: sends a request to the server at ADDRESS, whose certificate must match the
# name in URL, and prints the status line, headers and body. The host makes the request, with curl or else with openssl,
# because a key never leaves its host. As with curl, a BODY of @FILE is read from that file, and a timeout exits 28.
fetch() (
    method=$1 url=$2 address=$3 ca=$4 cert=$5 key=$6 body=${7-}
    rest=${url#*://} # HOST:PORT/PATH
    host=${rest%%/*} # HOST:PORT
    path=/${rest#*/} # /PATH
    port=${host##*:} # PORT
    host=${host%:*} # HOST
    case $address in *:*) address=[$address] ;; esac # An IPv6 address needs brackets.
    if command -v curl >/dev/null; then
        case $url in
        https:*) set -- --connect-to "$host:$port:$address:$port" --no-alpn --cacert "$ca" --cert "$cert" --key "$key" "$url" ;;
        *) set -- --header "Host: $host:$port" "http://$address:$port$path" ;;
        esac
        if [ -n "$body" ]; then set -- --data "$body" "$@"; fi
        curl -q --noproxy '*' --silent --show-error --globoff --include --http1.0 --max-time "$fetch_s" --request "$method" "$@"
        code=$?
        [ "$code" = 2 ] || exit "$code" # 2 is an unknown option: --connect-to needs curl 7.49, and Red Hat 7 has 7.29.
    fi
    case $body in @*) body=$(cat "${body#@}") ;; esac
    # Without a usable curl, use openssl. First choose how it verifies the server's certificate.
    case $host in
    \[*) host=${host#?}; set -- -verify_ip "${host%?}" ;; # an IPv6 address; both brackets are cut off
    *[!0-9.]*) set -- -servername "$host" -verify_hostname "$host" ;; # a host name
    *) set -- -verify_ip "$host" ;; # only digits and dots: an address
    esac
    printf '%s %s HTTP/1.0\r\nHost: %s\r\nContent-Length: %s\r\n\r\n%s' \
        "$method" "$path" "$host" "$(printf %s "$body" | wc -c)" "$body" | {
        timeout "$fetch_s" sh -c 'echo $$ && exec openssl s_client -quiet "$@"' s_client -connect "$address:$port" "$@" \
            -verify_return_error -CAfile "$ca" -cert "$cert" -key "$key"
        case $? in 124 | 143) echo timed-out ;; esac # the exit codes of GNU's and BusyBox's timeout
    } 2>/dev/null | print_response
)

is_not_found() { # RESPONSE
    case $1 in HTTP/1.?' 404 '*) return 0 ;; esac
    return 1
}

# Reads openssl's pid and then an HTTP response, prints the response, and kills openssl. The server may take 5 s to
# disconnect: etcd's peer port restarts its read timeout before it closes a connection (rafthttp.ConnReadTimeout, etcd 3.5).
print_response() {
    read -r pid
    length=
    while IFS= read -r line; do
        if [ "$line" = timed-out ]; then return 28; fi
        printf '%s\n' "$line"
        case $line in
        [Cc]ontent-[Ll]ength:*) length=${line#*:} length=${length%?} ;; # the value without the carriage return
        ?) break ;; # a carriage return alone ends the headers
        esac
    done
    if [ -n "$length" ]; then head -c "$((length))"; else cat; fi
    kill "$pid" 2>/dev/null
}
