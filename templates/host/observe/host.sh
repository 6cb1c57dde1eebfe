# Looks at one host: the machine, and how etcd and the API server are installed there. Changes nothing.
# values: state hosts [kubelet] [manifests] [agent] [etcd_unit] [api_unit] units...
#   kubelet               kubelet's unit
#   manifests             kubelet's folder, if parts of the control plane may be static pods
#   agent                 the vendor's agent in etcd's pod, if there is one
#   etcd_unit, api_unit   their names, if they may be units
{% include "host/lib/host_facts.sh" %}
{% include "host/lib/kubelet_facts.sh" %}
{% include "host/lib/node_facts.sh" %}
{% include "host/lib/pod_facts.sh" %}
{% include "host/lib/unit_facts.sh" %}
host_facts "$@"
node_facts
[ -z "$kubelet" ] || (kubelet_facts "$kubelet")
[ -z "$manifests" ] || static_pods
[ -z "$agent" ] || agent_facts "$@"
[ -z "$api_unit" ] || unit_facts api "$api_unit"
[ -z "$etcd_unit" ] || etcd_unit
{
    [ -z "$manifests" ] || cat "$manifests"/* "$manifests".kr-*/*
    [ -z "$manifests" ] || for file in "$manifests"/*; do pod_configs "$file"; done
    [ -z "$etcd_unit" ] || echo "$texts"
    [ ! -f "$config" ] || cat "$config"
} 2>/dev/null | head -c 1000000 | peer_names
