{% include "host/lib/services/containers.sh" %}
{% include "host/lib/kubernetes/pods.sh" %}
inspect_container() { # ID: prints what every running runtime knows about the container.
    if runtime_is_up dockerd docker /run/docker.sock; then
        timeout 5 docker inspect "$1"
    fi
    if runtime_is_up crio crictl /run/crio/crio.sock; then
        timeout 5 crictl -r unix:///run/crio/crio.sock inspect "$1"
    fi
    if runtime_is_up containerd ctr /run/containerd/containerd.sock; then
        # containerd reports the container's metadata in base64.
        timeout 5 ctr -n k8s.io containers info "$1" |
            sed -n 's/^ *"value": "\(.*\)".*/\1/p' | while read -r value; do echo "$value" | base64 -d; done
    fi
}
# stop_settings ID: prints the pod's grace period in seconds and the image's stop signal, or Kubernetes' defaults. Docker
# and containerd call the signal StopSignal; CRI-O has the annotation org.opencontainers.image.stopSignal.
stop_settings() {
    inspect_container "$1" 2>/dev/null |
        grep -aoE 'pod\.terminationGracePeriod"[: ]*"[0-9]+|("S|image\.s)topSignal"[: ]*"[A-Za-z0-9][A-Za-z0-9+-]*' | {
        grace='' signal=''
        while IFS= read -r setting; do
            case $setting in
            pod.*) grace=${grace:-${setting##*\"}} ;;
            *) signal=${signal:-${setting##*\"}} ;;
            esac
        done
        signal=${signal#[Ss][Ii][Gg]}
        echo "${grace:-30} ${signal:-TERM}"
    }
}
is_alive() { # PID START_TIME: succeeds if that process still runs, and is not a zombie.
    { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 1
    expected_start=$2
    set -- ${stat##*) } # the fields after `PID (NAME)`; the first is the state, and the 20th the start time
    [ "${20}" = "$expected_start" ] && [ "$1" != Z ]
}
wait_for_exit() { # TENTHS PID START: fails if the process is still alive after that many tenths of a second.
    tenths_left=$1
    while is_alive "$2" "$3"; do
        [ "$tenths_left" -gt 0 ] || return 1
        tenths_left=$((tenths_left - 2))
        sleep 0.2
    done
    return 0
}
stop_container() { # START PID POD ID: stops the container as kubelet would. kubelet then restarts it.
    start=$1 pid=$2 pod=$3 id=$4
    settings=$(stop_settings "$id")
    grace=${settings% *} signal=${settings#* }
    is_alive "$pid" "$start" || return 0 # The runtime may have taken seconds to respond.
    kill -s "$signal" "$pid" 2>/dev/null || kill -s TERM "$pid" 2>/dev/null || return 0
    if wait_for_exit 10 "$pid" "$start"; then return 0; fi
    echo "$(pod_name "$pod") has $grace s to end"
    if wait_for_exit $((10 * grace - 10)) "$pid" "$start"; then return 0; fi
    echo "$(pod_name "$pod") did not end within $grace s: SIGKILL"
    kill -s KILL "$pid" 2>/dev/null
}
stop_containers_older_than() { # TICKS: stops the pod containers that started before TICKS since boot, in parallel.
    containers_older_than "$1" | {
        while read -r start pid pod id; do stop_container "$start" "$pid" "$pod" "$id" & done
        wait
    }
}
