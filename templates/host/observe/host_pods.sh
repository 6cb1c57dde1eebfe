# Describes the pods that run on this host and their disks, and lists the log directories of the others. Changes nothing.
# values: [host_volumes]
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/pods.sh" %}
{% include "host/lib/services/inspect_container.sh" %}
{% include "host/lib/kubernetes/describe_pods.sh" %}
{% include "host/lib/facts/disk_facts.sh" %}
# pod_addresses: prints POD_UID ADDRESS from the pods' network namespaces. Unlike the plugin's files, these cannot be stale.
pod_addresses() (
    with_sandboxes=yes # A pod keeps its address between the crashes of its container.
    containers_of_pods | sort -u -k 3,3 | while read -r _ pid pod _; do
        [ "/proc/$pid/ns/net" -ef /proc/self/ns/net ] || echo "$pod /proc/$pid/net"
    done | awk '{
        pod = $1; ipv4 = $2 "/fib_trie"; ipv6 = $2 "/if_inet6"
        while ((getline <ipv4) > 0) {
            if ($1 == "|--") address = $2
            if ($1 == "/32" && $3 == "LOCAL") print pod, address
        }
        while ((getline <ipv6) > 0) print pod, $1
        close(ipv4); close(ipv6)
    }' | grep -vE ' (127\.|169\.254\.|0000|fe80)' | sort -u
)
# unstarted_pods: prints the UID of each pod for which kubelet has not created any container yet. kubelet makes the
# directory `containers` for a container's termination message, and keeps it as long as the pod's object exists.
unstarted_pods() (
    find_pod_directory
    for directory in "$pod_directory"/*-*; do
        if [ -d "$directory/volumes" ] && [ ! -e "$directory/containers" ]; then echo "${directory##*/}"; fi
    done
)
running=$(running_pods)
disk_facts
fact pod_addresses pod_addresses
fact unstarted unstarted_pods
fact running describe_pods $running
begin_fact ended
for directory in /var/log/pods/*_*_*-*; do # NAMESPACE_NAME_UID
    case $running in *"${directory##*_}"*) continue ;; esac
    if [ -d "$directory" ]; then echo "${directory##*/}"; fi
done
end_fact
