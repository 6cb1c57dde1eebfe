# Moves the manifests in "$@" from kubelet's directory MANIFESTS to ASIDE, so that kubelet stops their pods.
{% include "host/lib/run/act.sh" %}
{% include "host/lib/kubernetes/move_manifests.sh" %}
refuse_unless_held
mkdir -p -m 700 "$aside" || exit 1
sync "${aside%/*}" || exit 1
# An abandoned run may have left manifests in its own directory, MANIFESTS.kr-RUN. Collect them in ASIDE too.
for file; do
    for abandoned in "$manifests".kr-*/"$file"; do
        if exists "$manifests/$file" && ! is_copy "$abandoned" "$manifests/$file"; then continue; fi
        if exists "$abandoned" && ! exists "$aside/$file"; then
            mv "$abandoned" "$aside/$file" && rmdir "${abandoned%/*}" 2>/dev/null
        fi
    done
done
move_manifests "$manifests" "$aside" "$@"
