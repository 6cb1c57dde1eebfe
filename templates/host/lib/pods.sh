# The containers of this host's pods, as kubelet's own groups of processes show them, whichever runtime runs them.

containers_of_pods() { # a line START PID POD ID for the first process of each container, without sandboxes
    last='' seen=''
    # A group's name has the pod's UID, then the container's id; conmon, which watches a container of CRI-O, has neither.
    grep -s kubepods /proc/[0-9]*/cgroup | sed -nE "s#^/proc/([0-9]+)/cgroup:.*[/-]pod([0-9a-f_-]{32,36})(\.slice)?[/:]((cri-containerd|crio|docker)[-:])?([0-9a-f]{64})(\.scope)?(/.*)?\$#\1 \2 \6#p" |
        tr _ - | sort -u | while read -r pid pod id; do
        { read -r stat <"/proc/$pid/stat"; } 2>/dev/null || continue # it has ended
        set -- ${stat##*) }
        echo "$pod ${20} $pid $id $2"
    done | sort -k 1,1 -k 2,2n | while read -r pod start pid id parent; do
        case $seen in *" $id "*) continue ;; esac
        seen="$seen $id "
        # The runtime of a cluster within a container has process ids of its own: those pods are another kubelet's.
        [ "/proc/$parent/ns/pid" -ef /proc/self/ns/pid ] || continue
        if [ "$pod" != "$last" ]; then # a pod's first container is its sandbox, but CRI-O makes none if it can
            last=$pod name=''
            { read -r name <"/proc/$pid/comm"; } 2>/dev/null
            [ "$name" != pause ] || continue
        fi
        echo "$start $pid $pod $id"
    done
}
older_than() { # TICKS: those that started before, in ticks since this boot; none if TICKS is empty
    containers_of_pods | while read -r start rest; do [ "$start" -ge "${1:-0}" ] || echo "$start $rest"; done
}
began_at() { # FILE...: when the acts with these markers began, in ticks since this boot, or 0 before it; the first one first
    for started; do
        [ -e "$started" ] && read -r boot _ ticks _ <"$started" || continue
        [ "$boot" = "$(cat /proc/sys/kernel/random/boot_id)" ] || ticks=0
        echo "$ticks"
    done | sort -n
}
restored_at() { # STATE: when a run has last started etcd or the API server on this host; empty if none has
    began_at "$1"/*/steps/start.lift/*/started "$1"/*/steps/api.lift/*/started | tail -n 1
}
name_of() { # POD: its namespace and name, which kubelet gives the folder of its logs
    for folder in /var/log/pods/*_"$1"; do
        [ -d "$folder" ] || continue
        folder=${folder##*/}
        pod=${folder#*_}
        echo "${folder%%_*}/${pod%_*}" && return
    done
    echo "pod $1"
}
