# fatal_log_line COMPONENT STEP_DIRECTORY: prints the last fatal error that a control plane component has logged since that
# step started, whether it runs as a pod, a Docker container or a unit.
fatal_log_line() {
    [ -e "$2" ] || return 0
    since=$(stat -c %Y "$2")
    {
        find -L /var/log/pods/kube-system_*"$1"* -name '*.log' -newer "$2" -exec tail -q -n 200 {} +
        timeout 5 docker ps -aq --filter "name=k8s_$1_" | while read -r id; do
            timeout 5 docker logs --since "$since" --tail 200 "$id" 2>&1
        done
        timeout 5 journalctl -q -o cat -u "$1*" --since "@$since" -n 200
    # The pattern matches etcd's JSON log, a Go panic, etcd's older text log (` C | `) and a Kubernetes component's last
    # error.
    } 2>/dev/null | grep -aE '"level\\?":\\?"(fatal|panic)|(^| )panic: | C \| |command failed\\?" err=' | tail -n 1 | cut -c 1-1000
}
