# Reads the file that the variable kubeconfig names. Secrets pass through builtins and pipes, never through an argv.
setting() { # NAME: its values, one a line
    sed -n "s/^[ -]*$1:[[:space:]]*//p" "$kubeconfig" | tr -d "\"'\r"
}
named_file() { # NAME: the content of the file that this setting names, relative to the kubeconfig
    path=$(setting "$1")
    case $path in '' | /*) ;; *) path=${kubeconfig%/*}/$path ;; esac
    cat -- "$path" 2>/dev/null
}
kubeconfig_file() { # NAME: the file that the kubeconfig has in base64, or names
    data=$(setting "$1-data")
    if [ -n "$data" ]; then printf '%s\n' "$data" | base64 -d 2>/dev/null; else named_file "$1"; fi
}
kubeconfig_token() {
    token=$(setting token)
    if [ -n "$token" ]; then printf '%s\n' "$token"; else named_file tokenFile; fi
}
why_unusable() { # why the kubeconfig gives no login; nothing if it gives one
    command -v curl >/dev/null || { echo "curl is not installed" && return; }
    [ -r "$kubeconfig" ] || { echo "there is no $kubeconfig" && return; }
    for one in user cluster; do
        [ "$(grep -cE "^[ -]*$one:[[:space:]]*\$" "$kubeconfig")" -le 1 ] ||
            { echo "$kubeconfig has more than one $one" && return; }
    done
    if [ "$(setting insecure-skip-tls-verify)" = true ]; then
        echo "$kubeconfig does not check who answers (insecure-skip-tls-verify)"
    elif [ -n "$(kubeconfig_file client-certificate)" ] && [ -n "$(kubeconfig_file client-key)" ]; then
        return 0
    elif [ -n "$(kubeconfig_token)" ]; then
        return 0
    elif grep -qE '^ *exec:' "$kubeconfig"; then
        echo "$kubeconfig gets its login from a program (exec), which is not run"
    else
        echo "$kubeconfig has neither a client certificate nor a token"
    fi
}
