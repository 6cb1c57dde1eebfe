{% include "host/lib/kubernetes/split_url.sh" %}
answers_tls() ( # URL: succeeds if a server there completes a handshake. Sends no credentials.
    split_url "$1"
    if command -v curl; then
        seconds=$(curl -q --noproxy '*' --silent --globoff --insecure --max-time 3 --output /dev/null \
            --write-out '%{time_appconnect}' "$1/")
        case $seconds in *[1-9]*) exit 0 ;; esac
        exit 1
    fi
    case $name in *:*) name="[$name]" ;; esac
    timeout 3 openssl s_client -connect "$name:$port" </dev/null
) >/dev/null 2>&1
