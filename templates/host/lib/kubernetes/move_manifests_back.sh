# Moves the manifests in "$@" from ASIDE back to kubelet's directory MANIFESTS, so that kubelet starts their pods.
{% include "host/lib/kubernetes/move_manifests.sh" %}
move_manifests "$aside" "$manifests" "$@"
rmdir "$aside" 2>/dev/null || :
