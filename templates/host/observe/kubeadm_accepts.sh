# Reports what kubeadm objects to in a CONFIGURATION. Changes nothing.
# values: configuration
{% include "host/lib/facts/facts.sh" %}
file=$(mktemp) || exit 1
trap 'rm -f "$file"' EXIT
printf '%s\n' "$configuration" >"$file" || exit 1
# This validates as `kubeadm init` does. `kubeadm config validate` is missing in older versions.
if ! output=$(timeout 30 kubeadm config images list --config "$file" 2>&1); then
    printf '%s\n' "${output:-it did not respond}" | fact objection grep -v -e 'stack trace' -e '^W[0-9]'
fi
