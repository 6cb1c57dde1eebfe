split_url() { # URL: sets `name` and `port`.
    target=${1#https://}
    target=${target%%/*}
    case ${target##*]} in *:*) ;; *) target=$target:443 ;; esac
    name=$(echo "${target%:*}" | tr -d '[]')
    port=${target##*:}
}
