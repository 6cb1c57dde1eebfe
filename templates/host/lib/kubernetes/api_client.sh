# Queries the API server on this host as the user of a kubeconfig. Needs the variables port, address, kubeconfig and
# folder. `folder` is a private directory for the client's key. prepare_login creates it, and the caller removes it.
# log_in chooses and removes the directory itself.
{% include "host/lib/kubernetes/kubeconfig.sh" %}
extract_file() { # KEY: saves a kubeconfig entry, such as client-key, in the private directory. Fails if it is empty.
    kubeconfig_file "$1" >"$folder/$1"
    [ -s "$folder/$1" ]
}
curl_credentials() { # Prints the credentials for curl's configuration file. Any user could read them in arguments.
    if extract_file client-certificate && extract_file client-key; then
        printf 'cert = "%s"\nkey = "%s"\n' "$folder/client-certificate" "$folder/client-key"
    else
        printf 'header = "Authorization: Bearer %s"\n' "$(kubeconfig_token)"
    fi
}
prepare_login() { # Writes the files that api_request needs. Prints the reason if it cannot, and nothing on success.
    unusable=$(why_unusable)
    [ -z "$unusable" ] || { echo "$unusable"; return; }
    mkdir -m 0700 -- "$folder" || { echo "cannot write to ${folder%/*}"; return; }
    kubeconfig_value server >"$folder/server"
    if extract_file certificate-authority; then # Otherwise trust the host's CAs, as kubectl does.
        printf 'cacert = "%s"\n' "$folder/certificate-authority" >"$folder/curl"
    fi
    curl_credentials >>"$folder/curl"
}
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
# log_in DIRECTORY: calls prepare_login, and succeeds if api_request can be used. The client's key stays below DIRECTORY
# until the script exits. Replaces the caller's umask and traps.
log_in() {
    umask 077
    folder=$1/api.$$
    trap 'rm -rf -- "$folder"' EXIT
    trap 'exit 1' HUP INT TERM
    [ -z "$(prepare_login)" ]
}
