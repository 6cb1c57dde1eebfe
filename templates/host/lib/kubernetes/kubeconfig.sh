# Reads the file in the variable `kubeconfig`. Secrets pass only through builtins and pipes, never through arguments.
{% include "host/lib/kubernetes/kubeconfig_value.sh" %}
referenced_file() { # NAME: prints the content of the file whose path is the value of that key.
    path=$(kubeconfig_value "$1")
    case $path in '') return 1 ;; /*) ;; *) path=${kubeconfig%/*}/$path ;; esac # A relative path starts at the kubeconfig.
    cat -- "$path" 2>/dev/null
}
kubeconfig_file() { # NAME: prints a file that the kubeconfig embeds in base64, or refers to.
    data=$(kubeconfig_value "$1-data")
    if [ -n "$data" ]; then printf '%s\n' "$data" | base64 -d 2>/dev/null; else referenced_file "$1"; fi
}
kubeconfig_token() {
    token=$(kubeconfig_value token)
    if [ -n "$token" ]; then printf '%s\n' "$token"; else referenced_file tokenFile | tr -d '[:space:]'; fi
}
why_unusable() { # Prints why the kubeconfig cannot be used to log in, or nothing if it can.
    command -v curl >/dev/null || { echo "curl is not installed"; return; }
    [ -r "$kubeconfig" ] || { echo "there is no $kubeconfig"; return; }
    for section in user cluster; do
        [ "$(kubeconfig_value "$section" | grep -cxF '{}')" -le 1 ] ||
            { echo "$kubeconfig has more than one $section"; return; }
    done
    if kubeconfig_value insecure-skip-tls-verify | grep -qixE 'true|yes|y|on'; then
        echo "$kubeconfig does not verify the server (insecure-skip-tls-verify)"
    elif [ -n "$(kubeconfig_file client-certificate)" ] && [ -n "$(kubeconfig_file client-key)" ]; then
        return 0
    elif [ -n "$(kubeconfig_token)" ]; then
        return 0
    elif [ -n "$(kubeconfig_value exec)" ]; then
        echo "$kubeconfig gets its credentials from a program (exec), which is not run"
    else
        echo "$kubeconfig has neither a client certificate nor a token"
    fi
}
