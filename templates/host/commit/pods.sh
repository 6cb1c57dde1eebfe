# Moves manifests back to kubelet's directory, where old-files.sh looks for those that a run has installed.
# values: manifests aside files...
[ -d "$aside" ] || exit 0
{% include "host/lib/kubernetes/move_manifests_back.sh" %}
