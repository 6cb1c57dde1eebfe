# Reports the manifests in each directory whose path starts with DIRECTORIES. Changes nothing.
# values: directories
{% include "host/lib/facts/facts.sh" %}
print_with_path() { echo "$1" && cat "$1"; }
# The directories' names end in a date. Reverse the order, so that the limit drops the oldest files.
set --
for file in "$directories"*/*; do
    if [ -f "$file" ] && [ "$(wc -c <"$file")" -le 100000 ]; then set -- "$file" "$@"; fi
done
number=0
for file; do
    number=$((number + 1))
    [ "$number" -le 100 ] || break
    fact "static_pod_$number" print_with_path "$file"
done
