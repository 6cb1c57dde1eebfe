# Waits until kubelet has finished with at least one of the pods, for SECONDS at most. Prints each item that is gone, and
# then `end`. Changes nothing.
# values: seconds [steps] [node] [kubeconfig] [private] pods...
#   steps     the directory of the run's steps, which shows whether the run has restarted this host's kubelet
#   private   a directory that holds kubelet's key while the API server is queried
#   pods      each is UID, or UID=WORD,WORD with the words that name its volumes' staging mounts. `newer` stands for all
#             pods that the API server does not bind to this host.
{% include "host/lib/kubernetes/pods.sh" %}
{% include "host/lib/kubernetes/gone_pods.sh" %}
{% include "host/lib/kubernetes/as_kubelet.sh" %}
find_newer() { # Sets `newer` and `has_answer`, if the API server can be queried.
    present=$(present_pods) # This comes first, or a pod that is bound in between would look newer.
    bound=$(bound_uids "$private") || return 0
    newer=$(echo "$present" | except_pods "$bound")
    has_answer=yes
}
are_newer_gone() { [ "$has_answer" = yes ] && [ -z "$(remaining_pods "$steps" "$newer")" ]; }
read_hundredths() { # Sets `now` to the hundredths of a second since boot.
    read -r uptime _ </proc/uptime
    now=${uptime%.*}${uptime#*.}
}

[ -d "$private" ] || private=/run # No step may have run on this worker yet.
find_pod_directory
items=$(printf '%s\n' "$@" | grep -vx newer)
has_answer=no
read_hundredths
deadline=$((now + ${seconds%.*} * 100))
next_question=$now
while :; do
    gone=$(gone_pods "$steps" $items)
    case " $* " in
    *' newer '*)
        if [ "$now" -ge "$next_question" ]; then
            find_newer
            next_question=$((now + 500)) # Thousands of workers may be polling.
        fi
        if are_newer_gone; then gone="$gone newer"; fi
        ;;
    esac
    read_hundredths
    if [ -n "$gone" ] || [ "$now" -ge "$deadline" ]; then break; fi
    sleep 0.5
done
for item in $gone; do echo "$item"; done
echo end
