# Asks the API server on this host as the user of a kubeconfig. Needs the variables port, address,
# kubeconfig and folder: a private one for the client's key, which `access` creates and the caller removes.
setting() { # NAME: its values in the kubeconfig, one a line
    sed -n "s/^[ -]*$1:[[:space:]]*//p" "$kubeconfig" | tr -d "\"'\r"
}
piece() { # NAME: the file that the kubeconfig names, or has in base64, as the file NAME. Builtins have no argv to read.
    data=$(setting "$1-data")
    path=$(setting "$1")
    case $path in '' | /*) ;; *) path=${kubeconfig%/*}/$path ;; esac
    if [ -n "$data" ]; then printf '%s\n' "$data" | base64 -d; else cat -- "$path"; fi 2>/dev/null >"$folder/$1"
    [ -s "$folder/$1" ]
}
login() { # how curl logs in, in its own configuration, because arguments can be read by everybody on this host
    if piece client-certificate && piece client-key; then
        printf 'cert = "%s"\nkey = "%s"\n' "$folder/client-certificate" "$folder/client-key"
    else
        token=$(setting token)
        path=$(setting tokenFile)
        case $path in '' | /*) ;; *) path=${kubeconfig%/*}/$path ;; esac
        [ -n "$token" ] || token=$(cat -- "$path" 2>/dev/null)
        [ -n "$token" ] && printf 'header = "Authorization: Bearer %s"\n' "$token"
    fi
}
access() { # what is missing to ask more; nothing if all is there
    command -v curl >/dev/null || { echo "curl is not installed" && return; }
    [ -r "$kubeconfig" ] || { echo "there is no $kubeconfig" && return; }
    for one in user cluster; do
        [ "$(grep -cE "^[ -]*$one:[[:space:]]*\$" "$kubeconfig")" -le 1 ] ||
            { echo "$kubeconfig has more than one $one" && return; }
    done
    [ "$(setting insecure-skip-tls-verify)" != true ] ||
        { echo "$kubeconfig does not check who answers (insecure-skip-tls-verify)" && return; }
    mkdir -m 0700 -- "$folder" || { echo "cannot write to ${folder%/*}" && return; }
    setting server >"$folder/server"
    # Without its own authority, kubectl too trusts those of the host.
    ! piece certificate-authority || printf 'cacert = "%s"\n' "$folder/certificate-authority" >"$folder/curl"
    login >>"$folder/curl" || if grep -qE '^ *exec:' "$kubeconfig"; then
        echo "$kubeconfig gets its login from a program (exec), which is not run"
    else
        echo "$kubeconfig has neither a client certificate nor a token"
    fi
}
ask() { # PATH [OPTION...]: its answer
    path=$1
    shift
    # The server's certificate is valid for the name in the kubeconfig; the connection goes to this host.
    read -r server <"$folder/server"
    server=${server#*://}
    case $server in \[*) server=${server%%]*}] ;; *) server=${server%%[:/]*} ;; esac
    case $address in *:*) there=[$address] ;; *) there=$address ;; esac # IPv6
    set -- --silent --globoff --noproxy '*' --user-agent orchestrator --max-time 10 --config "$folder/curl" "$@" \
        "https://$server:$port$path"
    curl -q --connect-to "::$there:$port" "$@"
    code=$?
    [ "$code" = 2 ] || return "$code" # 2: it has not asked, see fetch.sh
    curl -q --resolve "$server:$port:$address" "$@"
}
is_tls_error() { case $1 in 35 | 5[89] | 60 | 77) ;; *) false ;; esac; } # EXIT of `ask`: the certificates do not fit
log_in() { # PRIVATE: whether `ask` can be used. The client's key is below that folder until this script ends.
    umask 077
    folder=$1/api.$$
    trap 'rm -rf -- "$folder"' EXIT
    trap 'exit 1' HUP INT TERM
    [ -z "$(access)" ]
}
