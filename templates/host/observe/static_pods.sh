# Prints each static pod that does not stay up within SECONDS, and why. Changes nothing.
# values: seconds [logs] pods...
#   logs   kubelet's directory for logs
#   pods   each is NAMESPACE/NAME=CONTAINERS
{% include "host/lib/kubernetes/pods.sh" %}
logs=${logs:-/var/log/pods}
names=$(printf '%s\n' "$@" | sed 's/=[0-9]*$//; s,/,_,')

log_directories() ( # POD: kubelet names them NAMESPACE_NAME-NODE_UID. A static pod's UID has no dashes.
    name=$(echo "${1%=*}" | tr / _)
    for directory in "$logs/$name"-*; do
        [ -d "$directory" ] || continue
        case ${directory##*_} in *-*) continue ;; esac
        for other in $names; do # haproxy-exporter's directory is not haproxy's.
            case $other in "$name"-*) ;; *) continue ;; esac
            case $directory in "$logs/$other"-*) continue 2 ;; esac
        done
        echo "$directory"
    done
)
stays_up() ( # POD: a container that keeps exiting is seen at one moment, but hardly at two.
    uids=$(log_directories "$1" | sed 's/.*_//')
    count=$(echo "$now" | grep -xF -- "${before:-none}" | only_pods "$uids" | wc -l)
    [ "$count" -ge "${1##*=}" ]
)
last_log_line() { # POD
    log_directories "$1" | while read -r directory; do
        find -L "$directory" -name '*.log' -size +0 -exec ls -Lt {} + | head -n 1
    done | tail -n 1 | xargs -r tail -n 1 | sed -E 's/^[^ ]+ std(out|err) [FP] //' | cut -c 1-300
}

deadline=$(($(date +%s) + seconds))
now=$(containers_of_pods)
while :; do
    sleep 2
    before=$now
    now=$(containers_of_pods)
    stopped=$(for pod; do stays_up "$pod" || echo "$pod"; done)
    if [ -z "$stopped" ] || [ "$(date +%s)" -ge "$deadline" ]; then break; fi
done
for pod in $stopped; do
    echo "${pod%=*} $(last_log_line "$pod")"
done
