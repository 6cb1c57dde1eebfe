{% include "host/lib/move_manifests.sh" %}
move_manifests "$aside" "$manifests" "$@"
rmdir "$aside" 2>/dev/null || :
