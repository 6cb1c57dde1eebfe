# Asks the API server on this host as the user of a kubeconfig. Needs the variables port, address,
# kubeconfig and folder: a private one for the client's key, which `access` creates and the caller removes.
{% include "host/lib/kubeconfig.sh" %}
piece() { # NAME: writes that file of the kubeconfig to the private folder
    kubeconfig_file "$1" >"$folder/$1"
    [ -s "$folder/$1" ]
}
login() { # how curl logs in, in its own configuration, because arguments can be read by everybody on this host
    if piece client-certificate && piece client-key; then
        printf 'cert = "%s"\nkey = "%s"\n' "$folder/client-certificate" "$folder/client-key"
    else
        printf 'header = "Authorization: Bearer %s"\n' "$(kubeconfig_token)"
    fi
}
access() { # what is missing to ask more; nothing if all is there
    unusable=$(why_unusable)
    [ -z "$unusable" ] || { echo "$unusable" && return; }
    mkdir -m 0700 -- "$folder" || { echo "cannot write to ${folder%/*}" && return; }
    setting server >"$folder/server"
    # Without its own authority, kubectl too trusts those of the host.
    ! piece certificate-authority || printf 'cacert = "%s"\n' "$folder/certificate-authority" >"$folder/curl"
    login >>"$folder/curl"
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
# ask_for COLLECTION NAME: a list with that one object. The controller-manager's user may list everything, but get little.
ask_for() { ask "$1?fieldSelector=metadata.name%3D$2"; }
is_tls_error() { case $1 in 35 | 5[89] | 60 | 77) ;; *) false ;; esac; } # EXIT of `ask`: the certificates do not fit
log_in() { # PRIVATE: whether `ask` can be used. The client's key is below that folder until this script ends.
    umask 077
    folder=$1/api.$$
    trap 'rm -rf -- "$folder"' EXIT
    trap 'exit 1' HUP INT TERM
    [ -z "$(access)" ]
}
