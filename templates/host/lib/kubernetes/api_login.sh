{% include "host/lib/kubernetes/kubeconfig.sh" %}
extract_file() { # KEY: saves a kubeconfig entry, such as client-key, in the private directory. Fails if it is empty.
    kubeconfig_file "$1" >"$folder/$1"
    [ -s "$folder/$1" ]
}
curl_credentials() { # Prints the credentials for curl's configuration file. Any user could read them in arguments.
    if extract_file client-certificate && extract_file client-key; then
        printf 'cert = "%s"\nkey = "%s"\n' "$folder/client-certificate" "$folder/client-key"
    else
        printf 'header = "Authorization: Bearer %s"\n' "$(kubeconfig_token | sed 's/["\\]/\\&/g')"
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
# log_in DIRECTORY: calls prepare_login, and succeeds if api_request can be used. The client's key stays below DIRECTORY
# until the script exits. Replaces the caller's umask and traps.
log_in() {
    umask 077
    folder=$1/api.$$
    trap 'rm -rf -- "$folder"' EXIT
    trap 'exit 1' HUP INT TERM
    [ -z "$(prepare_login)" ]
}
