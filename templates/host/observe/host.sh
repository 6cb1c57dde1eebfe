# Gathers facts about one host: the machine, and how etcd and the API server are installed on it. Changes nothing.
# values: state hosts [kubelet] [manifests] [agent] [etcd_unit] [api_unit] [urls] [etcd_user] units...
#   state, hosts          this tool's directory on the host, and the hosts file
#   kubelet               kubelet's unit
#   manifests             kubelet's manifest directory, if control plane components may be static pods
#   agent                 the vendor's binary that manages etcd, if there is one
#   etcd_unit, api_unit   the unit names, if etcd and the API server may be units
#   urls, etcd_user       the URLs and etcd's user in files that are yet to be installed
{% include "host/lib/facts/host_facts.sh" %}
{% include "host/lib/facts/kubelet_facts.sh" %}
{% include "host/lib/facts/node_facts.sh" %}
{% include "host/lib/facts/pod_facts.sh" %}
{% include "host/lib/facts/unit_facts.sh" %}
{% include "host/lib/facts/unit_version.sh" %}
{% include "host/lib/facts/archiver_facts.sh" %}
{% include "host/lib/facts/side_by_side.sh" %}
configuration_facts() {
    host_facts "$@"
    archiver_facts "$state"/wal-*.sh
    if [ -n "$kubelet" ]; then kubelet_facts "$kubelet"; fi
    if [ -n "$manifests" ]; then static_pod_facts; fi
    if [ -n "$api_unit" ]; then unit_facts api "$api_unit"; fi
    if [ -n "$etcd_unit" ]; then etcd_unit_facts; fi
    if [ -n "$etcd_user" ]; then owner_fact "$etcd_user"; fi
    # Resolve the host names in every file that may configure etcd.
    {
        echo "$urls"
        if [ -n "$manifests" ]; then
            cat "$manifests"/* "$manifests".kr-*/*
            for file in "$manifests"/*; do pod_configs "$file"; done
        fi
        if [ -n "$etcd_unit" ]; then echo "$unit_settings"; fi
        if [ -f "$config" ]; then cat "$config"; fi
    } 2>/dev/null | head -c 1000000 | peer_names
}
runtime_facts() {
    node_facts
    if [ -n "$kubelet" ]; then
        fact kubelet_version unit_version "$kubelet" kubelet
        # UNITS has only what a restore stops, and saved plans depend on its checksum.
        fact kubelet_state systemctl show --property=Id,LoadState,ActiveState,UnitFileState -- "$kubelet" 2>/dev/null
    fi
    if [ -n "$api_unit" ]; then fact api_program_version unit_version "$api_unit" kube-apiserver; fi
    if [ -n "$agent" ]; then
        fact seeders find_seeders
        agent_facts "$@"
    fi
}
side_by_side configuration_facts runtime_facts "$@"
