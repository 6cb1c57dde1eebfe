# kubeadm_join ARGUMENT...: runs `kubeadm join` with the run's configuration. After a failure, the last line is the cause.
kubeadm_join() {
    output=$(umask 022 && kubeadm join "$@" --config "$STATE/$RUN/credentials/kubeadm.json" 2>&1)
    code=$?
    output=$(printf '%s\n' "$output" | sed 's/\([a-z0-9]\{6\}\)\.[a-z0-9]\{16\}/\1.HIDDEN/g')
    printf '%s\n' "$output"
    if [ "$code" != 0 ]; then printf '%s\n' "$output" | grep -e '\[ERROR' -e '^error' | tr '\n\t' '  '; fi
    return "$code"
}
