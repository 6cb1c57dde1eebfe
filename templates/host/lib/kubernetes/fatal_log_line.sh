# fatal_log_line COMPONENT STEP_DIRECTORY: prints the last fatal error that a control plane component has logged since that
# step started, whether it runs as a pod, a Docker container or a unit. Prints nothing if etcd has served since.
fatal_log_line() {
    [ -e "$2" ] || return 0
    since=$(stat -c %Y "$2")
    # etcd's JSON log, a Go panic, etcd's older text log (` C | `), a Kubernetes component's last error, and bad flags.
    fatal_pattern='"level\\?":\\?"(fatal|panic)|(^| )panic: | C \| |command failed\\?" err='
    fatal_pattern="$fatal_pattern|flag provided but not defined|invalid .*value .* for (flag )?-|verify(ing)? flags"
    serving_pattern='ready to serve client requests'
    { # Each start of a container has its own log. The oldest comes first.
        find -L /var/log/pods/kube-system_*"$1"* -name '*.log' ! -path '*_etcd-events-*' -newer "$2" -exec ls -Ltr {} + |
            while IFS= read -r log_file; do tail -n 400 "$log_file"; done
        # shellcheck disable=SC2016 # sed reverses the lines, and `$` is its last line
        timeout 5 docker ps -aq --filter "name=k8s_$1_" | sed '1!G; h; $!d' | while read -r id; do
            timeout 5 docker logs --since "$since" --tail 400 "$id" 2>&1
        done
        timeout 5 journalctl -q -o cat -u "$1*" --since "@$since" -n 400
    } 2>/dev/null | grep -aE "$fatal_pattern|$serving_pattern" | tail -n 1 | grep -av "$serving_pattern" | cut -c 1-1000
}
