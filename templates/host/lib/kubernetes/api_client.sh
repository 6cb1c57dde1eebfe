# Queries the API server on this host as the user of a kubeconfig. Needs the variables port, address, kubeconfig and
# folder. `folder` is a private directory for the client's key. prepare_login creates it, and the caller removes it.
# log_in chooses and removes the directory itself.
{% include "host/lib/kubernetes/api_login.sh" %}
locate_api() { # Sets `server` to the name for URLs, and `target` to the address to connect to.
    # The server's certificate is valid for the name in the kubeconfig, but the connection goes to this host.
    read -r server <"$folder/server"
    server=${server#*://} # HOST[:PORT][/PATH]
    # only HOST; an IPv6 address keeps its brackets
    case $server in \[*) server=${server%%]*}] ;; *) server=${server%%[:/]*} ;; esac
    case $address in *:*) target=[$address] ;; *) target=$address ;; esac # An IPv6 address needs brackets.
}
api_request() { # PATH [CURL_OPTION...]: prints the response.
    path=$1
    shift
    locate_api
    set -- --silent --globoff --noproxy '*' --user-agent orchestrator --max-time 10 --config "$folder/curl" "$@" \
        "https://$server:$port$path"
    curl -q --connect-to "::$target:$port" "$@"
    code=$?
    [ "$code" = 2 ] || return "$code" # 2 means that this curl lacks --connect-to; see fetch.sh.
    curl -q --resolve "$server:$port:$address" "$@"
}
# list_by_name COLLECTION NAME: prints a list with that one object. The kubeconfig is often the controller-manager's,
# which has the RBAC verb `list` on all resources, but `get` on only a few.
list_by_name() { api_request "$1?fieldSelector=metadata.name%3D$2"; }
is_tls_error() { # CURL_EXIT_CODE
    case $1 in 35 | 51 | 58 | 59 | 60 | 77) return 0 ;; esac # TLS handshake, certificate and CA errors; see curl(1)
    return 1
}
