# Exits 0 if commit/manifests.sh has replaced all of these manifests.
# values: prefix aside [aborted] files...
{% include "host/lib/kubernetes/is_swapped.sh" %}
for file; do
    if ! is_swapped "$file"; then
        echo "$aside/$file differs from $prefix$file"
        exit 1
    fi
done
