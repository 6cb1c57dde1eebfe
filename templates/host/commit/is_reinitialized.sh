# Exits 0 if Kublr's etcd pod has carried out the command in DATA/command and written a new DATA/command-result that
# reports no failure. Until then, prints the last line that the pod has logged since the command was written, which
# shows its progress. Source: Kublr's page on etcd, "Restoring single etcd instance".
# values: state run data
before=$state/$run/result.before
[ -e "$before" ] || { echo "not scheduled yet"; exit 1; }
last_log_line() {
    # shellcheck disable=SC2012 # pod names contain no spaces
    log=$(ls -t /var/log/pods/kube-system_k8s-etcd-*/etcd/*.log 2>/dev/null | head -n 1)
    # A CRI runtime writes lines TIME STREAM TAG TEXT to this file. With Docker it is a link, so query Docker instead.
    if [ -n "$log" ] && [ ! -L "$log" ]; then
        if [ "$log" -nt "$before" ]; then tail -n 1 "$log" | cut -d ' ' -f 4-; fi
        return
    fi
    container=$(timeout 10 docker ps --all --quiet --filter name=k8s_etcd_k8s-etcd- 2>/dev/null | head -n 1)
    [ -n "$container" ] || return 0
    timeout 10 docker logs --since "$(stat -c %Y "$before")" --tail 1 "$container" 2>&1
}
not_yet() { # REASON: prints the reason and the pod's last log line, and exits the script.
    line=$(last_log_line | head -c 300)
    echo "$1${line:+; its log: $line}"
    exit 1
}
if [ -e "$data/command" ]; then
    not_yet "$data/command still exists: the pod has not read it, or is still executing it"
fi
result_stamp=$(stat -c '%i %s %y' "$data/command-result" 2>/dev/null)
if [ -z "$result_stamp" ] || [ "$result_stamp" = "$(cat "$before")" ]; then
    not_yet "the pod has not written a new $data/command-result"
fi
result=$(head -c 400 "$data/command-result" | tr '\n' ' ')
if echo "$result" | grep -qiE 'fail|error'; then
    echo "the pod reports: $result"
    exit 1
fi
