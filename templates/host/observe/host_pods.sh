# Describes the pods that run on this host, and lists the log directories of the others. Changes nothing.
# values: [host_volumes]
{% include "host/lib/facts/facts.sh" %}
{% include "host/lib/kubernetes/pods.sh" %}
{% include "host/lib/services/inspect_container.sh" %}
{% include "host/lib/kubernetes/describe_pods.sh" %}
running=$(running_pods)
fact running describe_pods $running
begin_fact ended
for directory in /var/log/pods/*_*_*-*; do # NAMESPACE_NAME_UID
    case $running in *"${directory##*_}"*) continue ;; esac
    if [ -d "$directory" ]; then echo "${directory##*/}"; fi
done
end_fact
